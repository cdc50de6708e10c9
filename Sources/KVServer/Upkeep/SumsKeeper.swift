import KVLinux
import KVReplica
import KVStore

/// The worker that gives a store a sum for each prefix with a size: after a start, a new rule or a new index.
struct SumsKeeper: Worker {
  let sums: PrefixSums
  let settings: SettingsCopy

  var pace: Duration { Self.idlePace }
  var events: [Event] { [settings.changes] }

  func begin() async { await step() }

  func step() async {
    var unfilled = settings.current.value.sizes.map(\.prefix)
    sums.keep(unfilled)
    // In turns, so that a small prefix does not wait for a large one.
    while !unfilled.isEmpty, !Task.isCancelled {
      let prefix = unfilled.removeFirst()
      if sums.fill(prefix) { unfilled.append(prefix) }
      if IOExecutor.turnIsOver { await IOExecutor.pause() }
    }
  }
}
