import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Coordinates a PUT whose bytes are streamed to several owners. The node that does so need not be one of them.
extension ReplicatedValues {
  /// Streams the value to the owners, and then asks them to vote on it.
  func putStreamed(_ request: ValueRequest, as blob: BlobID, to view: View, _ body: inout RequestBody)
    async throws(ExchangeError) -> FileOutcome
  {
    let size = ValueSizeCheck(of: request, limits: current.value.limits)
    try mappingFailures { () throws(Failure) in try size.checkDeclaredSize() }
    let push = push(as: blob)
    let lease = StagingLease(blob, in: local.store)
    var transfer: BlobTransfer?
    defer { withExtendedLifetime(lease) { transfer?.close() } }
    defer { body.reader.resume() }
    do throws(ExchangeError) {
      let (started, upload) = try await relay.lanes.runTransfer(request.valueBytes) { () async throws(ExchangeError) in
        let started = BlobTransfer(push, request, view)
        transfer = started
        return (started, try await receive(by: started, size, &body))
      }
      guard body.reader.isPaused, let partBytes = upload.partBytes else {
        return .done(try await decide(upload.value, upload.fields, by: started, telling: body))
      }
      let staged = StagedBlob(value: upload.value, holders: started.holders, lease: lease) { push.discard(request) }
      return .outgrown(FirstFile(source: .staged(staged), byteCount: upload.value.valueBytes, partBytes: partBytes))
    } catch {
      push.discard(request, after: error)
      throw error
    }
  }

  /// Receives the value, or as much of it as fits into one file, and waits until the owners have staged it.
  private func receive(by transfer: BlobTransfer, _ size: ValueSizeCheck, _ body: inout RequestBody)
    async throws(ExchangeError) -> (value: RegisterValue, fields: ValueFields, partBytes: Int?)
  {
    let request = transfer.request
    try await transfer.start()
    let partBytes = body.limitToOneFile(in: transfer.quorumSpace)
    let (byteCount, checksum, fields) = try await transfer.receive(&body, size, windows, local.digestThreads)
    let value = RegisterValue(
      blob: transfer.push.blob, kind: .value, valueBytes: byteCount,
      committedAtNanoseconds: request.options.storedAtNanoseconds ?? local.store.clock.nanoseconds, checksum: checksum,
      request: request.token)
    try await awaitCopies(of: transfer, telling: body)
    return (value, fields, partBytes)
  }

  private func awaitCopies(of transfer: BlobTransfer, telling body: borrowing RequestBody) async throws(ExchangeError) {
    var progress = InterimProgress(every: current.value.limits.idleTimeout / 3)
    try await transfer.awaitCopies {
      // The value is stored even if the client has disconnected, as with any other PUT.
      if transfer.request.relayMark != nil { try? await progress.reportIfDue(body) }
    }
  }

  private func decide(
    _ value: RegisterValue, _ fields: ValueFields, by transfer: BlobTransfer, telling body: borrowing RequestBody
  ) async throws(ExchangeError) -> Answer {
    let request = transfer.request
    let bytes = value.valueBytes <= SmallContent.bytesMax ? transfer.read(\.window.allBytes) : nil
    let holders = voters(among: transfer.holders, of: request.key)
    var view = transfer.read(\.view)
    let content = bytes.map { SmallContent(bytes: $0, fields: fields) }
    let written = try await write(value, content, request, heldBy: holders) { cluster in
      // Owners that the key has gained since then get the bytes now, because a fetch during the round would delay it.
      guard let next = cluster.topology.layout?.view(of: request.key.slot), next != exchange(&view, with: next) else {
        return
      }
      try? await awaitCopies(of: transfer, telling: body)
    }
    if !written.isNew { transfer.push.discard(request) }
    return written.answer(to: request, ReceivedValue(registerValue: value, digests: fields.digests))
  }
}

/// Makes the owners keep a staged blob for as long as this object lives. Their `UploadSweeper` asks for such leases.
final class StagingLease: Sendable {
  private let blob: BlobID
  private let staging: StagingArea

  init(_ blob: BlobID, in store: Store) {
    (self.blob, staging) = (blob, store.staging)
    staging.begin(blob)
  }

  deinit { staging.end(blob) }
}
