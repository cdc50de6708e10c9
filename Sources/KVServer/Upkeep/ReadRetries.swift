import KVReplica
import KVStore

/// The worker that reads files again after read errors. `QuarantineWatch` starts the repair of those that it moves to quarantine.
struct ReadRetries: Worker {
  let store: Store
  let health: Health
  let pace = ReadFailures.retryPause

  func step() async {
    // While the whole disk fails, an error says nothing about one file.
    guard health.verdict.error == nil || store.isOpenedReadOnly else { return }
    await store.verifier.retryFailedReads()
  }
}
