import KVCore
import KVLinux
import KVReplica
import KVStore

/// Remembers how much of the disk is in use, a few times a day.
struct GrowthKeeper: Worker {
  let store: Store
  let record: GrowthRecord
  let pace = Duration.seconds(600)

  mutating func begin() async {
    // What cannot be read is learned anew.
    if let growth = store.recordedGrowth() { record.value = growth }
    await step()
  }

  mutating func step() async {
    guard let space = try? store.reserve.space() else { return }
    var growth = record.value
    let seconds = Int(Instant.wallNanoseconds / 1_000_000_000)
    guard growth.take(usedBytes: space.totalBytes - space.freeBytes, at: seconds) else { return }
    record.value = growth
    // A sample that a full disk does not take is of no use after a restart either.
    store.record(growth)
  }
}
