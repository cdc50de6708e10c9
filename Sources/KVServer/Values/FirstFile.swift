import KVCore
import KVLinux
import KVReplica
import KVStore

/// How a value of unknown length begins as one file, and is handed back if it turns out too large for one.
extension LocalValues {
  /// Pauses the body behind as many bytes as one file may have here, if the caller can store the rest in parts. On the disk threads.
  func limitToOneFile(_ body: inout RequestBody) {
    guard case .allowed(let splitAboveBytes)? = body.overflow, let space = try? store.space() else { return }
    let (bytes, partBytes) = PartSize.firstFile(
      splitAboveBytes: splitAboveBytes, roomBytes: store.room(in: space), diskBytes: space.totalBytes)
    body.reader.pause(after: bytes)
    body.overflow = .limited(partBytes: partBytes)
  }

  /// Leaves what was received before the pause with the body, and returns the error that leads back to the caller. On the disk threads.
  func handBack(_ received: ReceivedValue, of request: ValueRequest, to body: inout RequestBody) -> ExchangeError {
    let descriptor = received.descriptor
    // What is open stays readable.
    defer { store.dropUpload(descriptor.upload, of: request.key) }
    if case .limited(let partBytes)? = body.overflow, let value = try? store.open(descriptor.upload, of: request.key) {
      body.overflow = .begun(Handoff(value), byteCount: descriptor.valueBytes, partBytes: partBytes)
    }
    return .refused(
      Failure(
        .storeFailed, "\(request.subject): it cannot go on in parts; nothing was done", outcome: WriteOutcome.none))
  }
}
