import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// The start of a value of unknown length that has outgrown one file. Nothing is stored yet, and the rest of the body
/// is unread.
struct FirstFile: Sendable {
  let file: Handoff<StoredValue>
  /// A multiple of `partBytes`.
  let byteCount: Int
  let partBytes: Int
}

/// The result of a request to store or read one file.
enum FileOutcome: Sendable {
  case done(Answer)
  /// The value is too large for one file. Only `putFirstFile` returns this case.
  case outgrown(FirstFile)
}

extension ValueService {
  /// Carries out a PUT of unknown length, for a caller that can continue in parts.
  func putFirstFile(
    _ request: ValueRequest, splitAboveBytes: Int, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    if !request.key.isPart { body.splitAboveBytes = splitAboveBytes }
    defer { body.splitAboveBytes = nil }
    let cluster = current.value
    return try await outcome(of: request, cluster.route(request), cluster, &body)
  }
}

extension LocalValues {
  /// Makes the body pause at the size limit of one file, if the caller can store the rest in parts. Returns the part
  /// size, or nil if no limit was set.
  func limitToOneFile(_ body: inout RequestBody) -> Int? {
    guard let splitAboveBytes = body.splitAboveBytes, let space = try? store.reserve.space() else { return nil }
    let (bytes, partBytes) = PartSize.initialFileSizes(
      splitAboveBytes: splitAboveBytes, roomBytes: store.reserve.availableBytes(in: space), diskBytes: space.totalBytes)
    body.reader.pause(after: bytes)
    return partBytes
  }

  /// Takes the bytes that were received before the pause out of the staging area.
  func takeFirstFile(
    _ received: ReceivedValue, of request: ValueRequest, partBytes: Int?
  ) async throws(ExchangeError) -> FirstFile {
    guard let file = try? await store.blobs.openAndUnlinkUpload(received.registerValue.blob, of: request.key),
      let partBytes
    else {
      throw .refused(
        Failure(
          .storeFailed, "\(request.subject): it cannot go on in parts; nothing was done", outcome: WriteOutcome.none))
    }
    return FirstFile(file: file, byteCount: received.registerValue.valueBytes, partBytes: partBytes)
  }
}
