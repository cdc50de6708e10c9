import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging
import Synchronization

/// Counts the values that no GET finds, because the layout or the peer list gives them to other nodes: after the start and
/// whenever one of these has changed.
struct StrandedWatch: Worker {
  private let store: Store
  private let current: CurrentCluster
  private let sweeps: SweepQueue
  /// Signalled when the layout changes and when a sweep ends.
  let events: [Event]
  private let stranded: StrandedValues
  private let logger: Logger
  private var countedFor: String?
  private var trouble = RepeatedError()

  init(
    store: Store, current: CurrentCluster, sweeps: SweepQueue, stranded: StrandedValues, logger: Logger, events: [Event]
  ) {
    (self.store, self.current, self.sweeps) = (store, current, sweeps)
    (self.stranded, self.logger, self.events) = (stranded, logger, events)
  }

  var pace: Duration { countedFor == nil ? .seconds(1) : Self.idlePace }
  var delay: Duration { .milliseconds(250) }

  mutating func begin() async { await step() }

  mutating func step() async {
    let topology = current.value.topology
    // While values move, what lies where it does not belong is on its way, and every GET finds it.
    guard topology.layout?.next == nil, sweeps.isEmpty else {
      (countedFor, stranded.last) = (nil, nil)
      return
    }
    let version = topology.layout.map { "layout \($0.version)" } ?? (topology.isAlone ? "alone" : topology.fingerprint)
    let list = "\(topology.nodeName) \(version) \(stranded.generation)"
    guard list != countedFor else { return }
    // A node on its own owns all there is.
    if current.value.configuration.peers.isEmpty || topology.isAlone {
      (countedFor, stranded.last) = (list, nil)
      return
    }
    var count = Stranded()
    for shard in ValuePath.shards.indices {
      if Task.isCancelled { return }
      do throws(SystemError) {
        try await count.add(shard: shard, of: store.indexer, otherOwner: topology.otherOwner(of:))
      } catch {
        let text = "the stranded values cannot be counted: \(error)"
        if trouble.note(text, at: .now) { logger.warning("\(text)") }
        return
      }
      await IOExecutor.pause()
    }
    countedFor = list
    stranded.last = count
    if count.total > 0 {
      logger.warning(
        "\(Counted(count.total, "stranded value")), which no GET finds: other nodes answer for the keys",
        metadata: ["owners": "\(count.description)"])
    }
  }
}
