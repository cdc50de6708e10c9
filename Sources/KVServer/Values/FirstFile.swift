import KVCluster
import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVStore

/// The start of a value of unknown length that has outgrown one file. Nothing is stored yet, and the rest of the body
/// is unread.
struct FirstFile: Sendable {
  enum Source: Sendable {
    /// An open file of this node, which is the key's only owner.
    case file(Handoff<StoredValue>)
    case staged(StagedBlob)
  }

  let source: Source
  /// A multiple of `partBytes`.
  let byteCount: Int
  let partBytes: Int
}

/// A blob that several owners have staged, and on which they will not vote.
struct StagedBlob: Sendable {
  let value: RegisterValue
  let holders: [Peer]
  let lease: StagingLease
  /// Asks the owners to remove the blob.
  let discard: @Sendable () -> Void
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

  /// Calls `use` with a body that consists of the verified bytes of the first file, and then removes that file.
  func withBody(
    of first: FirstFile, _ request: ValueRequest, _ use: (inout RequestBody) async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) {
    let subject = "\(request.subject): what was received"
    let bytes: VerifiedBytes
    defer { if case .staged(let staged) = first.source { staged.discard() } }
    switch first.source {
    case .file(let file): bytes = VerifiedBytes(of: file.take(), about: subject, local.store)
    case .staged(let staged):
      var read = ValueRequest(.read, blob: staged.value.blob, of: request.key)
      var body = RequestBody(of: [])
      read.options.isInternal = true
      let answer = try? await replicated.ask(staged.holders, read, current.value, &body)
      guard let answer, case .value(let head) = answer.response, head.checksum == staged.value.checksum else {
        throw .refused(Failure(.unavailable, "\(subject) is no longer available; nothing was done").withNothingWritten)
      }
      bytes = VerifiedBytes(of: answer.value, head, about: subject, local.store)
    }
    try await bytes.closeAfter { () async throws(ExchangeError) in
      try await RequestBody.supplied(by: bytes.next, to: use)
    }
  }

  /// Removes a first file without reading it.
  func discard(_ first: FirstFile) async {
    switch first.source {
    case .file(let file): await local.store.close(file)
    case .staged(let staged): staged.discard()
    }
  }
}

extension RequestBody {
  /// Makes the body pause at the size limit of one file, if the caller can store the rest in parts. Returns the part
  /// size, or nil if no limit was set.
  mutating func limitToOneFile(in space: @autoclosure () -> DiskSpaceReport?) -> Int? {
    guard let splitAboveBytes, let space = space() else { return nil }
    let (bytes, partBytes) = PartSize.initialFileSizes(
      splitAboveBytes: splitAboveBytes, roomBytes: space.availableBytes, diskBytes: space.totalBytes)
    reader.pause(after: bytes)
    return partBytes
  }
}

extension LocalValues {
  /// The space on this disk, or nil if the disk fails to report it.
  var space: DiskSpaceReport? {
    (try? store.reserve.space()).map {
      DiskSpaceReport(availableBytes: store.reserve.availableBytes(in: $0), totalBytes: $0.totalBytes)
    }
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
    return FirstFile(source: .file(file), byteCount: received.registerValue.valueBytes, partBytes: partBytes)
  }
}
