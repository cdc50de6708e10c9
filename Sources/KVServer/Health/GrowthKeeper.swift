import KVCore
import KVLinux
import KVReplica
import KVStore

/// A worker that records the disk's used space a few times a day.
struct GrowthKeeper: Worker {
  let store: Store
  let record: GrowthRecord
  let pace = Duration.seconds(600)

  mutating func begin() async {
    // If the recorded samples cannot be read, sampling starts from scratch.
    if let growth = store.recordedGrowth() { record.value = growth }
    await step()
  }

  mutating func step() async {
    guard let space = try? store.reserve.space() else { return }
    var growth = record.value
    let seconds = Int(Instant.wallNanoseconds / 1_000_000_000)
    guard growth.addSample(usedBytes: space.totalBytes - space.freeBytes, at: seconds) else { return }
    record.value = growth
    // A failed write is ignored: a sample that a full disk rejects would be of no use after a restart either.
    store.record(growth)
  }
}
