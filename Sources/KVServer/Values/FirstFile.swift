import KVCore
import KVLinux
import KVReplica
import KVStore

/// How a value of unknown length begins as one file, and is handed back if it turns out too large for one.
extension LocalValues {
  /// Pauses the body behind as many bytes as one file may have here, if the caller can store the rest in parts.
  func limitToOneFile(_ body: inout RequestBody) {
    guard case .allowed(let splitAboveBytes)? = body.overflow, let space = try? store.space() else { return }
    let (bytes, partBytes) = PartSize.firstFile(
      splitAboveBytes: splitAboveBytes, roomBytes: store.room(in: space), diskBytes: space.totalBytes)
    body.reader.pause(after: bytes)
    body.overflow = .limited(partBytes: partBytes)
  }

  /// Leaves what was received before the pause with the body, and returns the error that leads back to the caller.
  func handBack(_ received: ReceivedValue, of request: ValueRequest, to body: inout RequestBody) async -> ExchangeError
  {
    let descriptor = received.descriptor
    let file = try? await store.takeUpload(descriptor.upload, of: request.key)
    if case .limited(let partBytes)? = body.overflow, let file {
      body.overflow = .begun(file, byteCount: descriptor.valueBytes, partBytes: partBytes)
    }
    return .refused(
      Failure(
        .storeFailed, "\(request.subject): it cannot go on in parts; nothing was done", outcome: WriteOutcome.none))
  }
}
