import KVLinux
import KVReplica
import KVStore

/// The worker that computes a store's usage sum for each prefix that has a quota: at startup, and after a new rule or a
/// rebuild of the index.
struct SumsKeeper: Worker {
  let sums: PrefixSums
  let settings: SettingsCopy

  var pace: Duration { Self.idlePace }
  var events: [Event] { [settings.changes] }

  func begin() async { await step() }

  func step() async {
    var (kept, unfilled) = (Cluster?.none, [[UInt8]]())
    // The prefixes are filled round-robin, so that a small prefix does not wait for a large one, even if its rule is
    // added later.
    while !Task.isCancelled {
      if case let cluster = settings.current.value, cluster !== kept {
        (kept, unfilled) = (cluster, cluster.prefixQuotas.map(\.prefix))
        sums.setTrackedPrefixes(unfilled)
      }
      guard let prefix = unfilled.popLast() else { return }
      if sums.sumNextBatch(prefix) { unfilled.insert(prefix, at: 0) }
      if IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
    }
  }
}
