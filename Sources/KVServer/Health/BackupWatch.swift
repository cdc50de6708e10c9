import KVCore
import KVLinux
import KVReplica
import KVStore

/// A worker that records the traces that kvctl's backups and snapshots leave in a store, so that status requests need
/// not read the disk.
struct BackupWatch: Worker {
  let store: Store
  let path: String
  let record: BackupRecord
  let pace: Duration

  func begin() async { await step() }

  func step() async {
    let start = Instant.now
    // The self-check reports a disk that cannot be read.
    guard let traces = try? BackupEvidence(in: store.dataDirectory.root) else { return }
    record.record(traces, in: path, lookedAt: start)
  }
}
