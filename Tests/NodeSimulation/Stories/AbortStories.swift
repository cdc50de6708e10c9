import KVCore
import SimulationSupport

extension Story {
  /// Once an abort has succeeded, the upload's value was stored before or never will be.
  static let ofAborts = [
    Story("abort-during-completion") { try await $0.withBothKindsOfUpload($0.abortDuringCompletion) },
    Story("abort-after-killed-completion") { try await $0.withBothKindsOfUpload($0.abortAfterKilledCompletion) },
    Story("expiry-after-killed-completion") { try await $0.withBothKindsOfUpload($0.expireAfterKilledCompletion) },
  ]
}

extension NodeWorld {
  /// node1 has composed the value and waits for the other owners, while node2 is asked to abort the upload.
  fileprivate func abortDuringCompletion(_ upload: ReadyUpload) async throws {
    let trap = holdCompositions()
    async let completed = upload.completion()
    try await awaitComposition(trap, by: 0)
    if await !abort(upload) {
      trap.release()
      try await reach("the abort succeeds") { await abort(upload) }
    }
    try await ask("DELETE", upload.key, at: 1, on: [204, 404])
    trap.release()
    _ = await completed
    try await checkNeverAppears(upload)
  }

  /// node1 dies during the completion. While it is down, it might as well be stalled, and continue its write later.
  fileprivate func abortAfterKilledCompletion(_ upload: ReadyUpload) async throws {
    try await killCompletion(of: upload)
    guard await !comesTrue(withinSeconds: 100, { await abort(upload) }) else {
      throw Violation("an abort succeeds although an owner may still store the value")
    }
    try await hosts[0].start()
    guard await upload.completion().outcome != .done else { throw Violation("an upload is completed during its abort") }
    try await reach("the abort succeeds") { await abort(upload) }
    try await checkNeverAppears(upload)
  }

  /// No client returns to the upload. The check at rest fails unless its record and its parts are removed.
  fileprivate func expireAfterKilledCompletion(_ upload: ReadyUpload) async throws {
    try await killCompletion(of: upload)
    try await hosts[0].start()
    _ = try await awaitRest()
    try await checkNeverAppears(upload)
  }

  private func killCompletion(of upload: ReadyUpload) async throws {
    let trap = holdCompositions()
    async let completed = upload.completion()
    try await awaitComposition(trap, by: 0)
    hosts[0].kill()
    trap.lose()
    try reach("the completion is interrupted", if: await completed.status == nil)
  }

  /// Returns whether node2 reports that the upload has ended.
  private func abort(_ upload: ReadyUpload) async -> Bool {
    [204, 404].contains(await client.send("DELETE", upload.target, upload.headers, to: 1).status)
  }

  private func checkNeverAppears(_ upload: ReadyUpload) async throws {
    await pause(60)
    guard try await ask("GET", upload.key, at: 2, on: [200, 404]).status == 404 else {
      throw Violation("an aborted upload has appeared")
    }
  }
}
