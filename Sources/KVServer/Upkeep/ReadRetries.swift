import KVReplica
import KVStore

/// The worker that reads files again after read errors. `QuarantineWatch` starts the repair of those that it moves to quarantine.
struct ReadRetries: Worker {
  let store: Store
  let pace = ReadFailures.retryPause

  func step() async { await store.retryFailedReads() }
}
