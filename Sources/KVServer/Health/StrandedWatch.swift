import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging
import Synchronization

/// A worker that counts stranded values: local values that no GET finds, because the layout or the peer list assigns
/// them to other nodes. It counts at startup and whenever the layout or the peer list has changed.
struct StrandedWatch: Worker {
  private let store: Store
  private let current: CurrentCluster
  private let sweeps: SweepQueue
  /// Signalled when the layout changes and when a sweep ends.
  let events: [Event]
  private let stranded: StrandedValues
  private let logger: Logger
  private var countedFor: String?
  private var repeatedError = ErrorLogThrottle()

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
    // During a move, a value on a host that does not own it is in transit, and every GET still finds it.
    guard topology.layout?.next == nil, sweeps.isEmpty else {
      (countedFor, stranded.last) = (nil, nil)
      return
    }
    let version =
      topology.layout.map { "layout \($0.version)" } ?? (topology.isStandalone ? "alone" : topology.fingerprint)
    let list = "\(topology.nodeName) \(version) \(stranded.generation)"
    guard list != countedFor else { return }
    // A standalone node owns every key.
    if current.value.configuration.peers.isEmpty || topology.isStandalone {
      (countedFor, stranded.last) = (list, nil)
      return
    }
    var count = StrandedValueCounts()
    for shard in ValuePath.shards.indices {
      if Task.isCancelled { return }
      do throws(SystemError) {
        try await count.add(shard: shard, of: store.indexer, otherOwner: topology.otherOwner(of:))
      } catch {
        let text = "the stranded values cannot be counted: \(error)"
        if repeatedError.note(text, at: .now) { logger.warning("\(text)") }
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
