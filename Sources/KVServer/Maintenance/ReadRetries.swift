import KVReplica
import KVStore

/// The worker that reads files again after read errors. `QuarantineWatch` starts the repair of the files that this
/// worker moves to quarantine.
struct ReadRetries: Worker {
  let store: Store
  let health: Health
  let pace = ReadFailures.retryPause

  func step() async {
    // While the whole disk is failing, a read error says nothing about an individual file.
    guard health.verdict.error == nil || store.isOpenedReadOnly else { return }
    await store.verifier.retryFailedReads()
  }
}
