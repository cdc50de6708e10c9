import KVCore
import KVHTTP
import KVLinux

/// Downloads a value from a node and verifies the received bytes against the stored checksum.
struct Download {
  let key: Key
  var connection: NodeConnection
  let progress: ProgressBar
  /// The version to download, or nil for the key's current value.
  var version: VersionName?
  /// Called with the number of bytes in each piece that arrives.
  var onBytesReceived: (Int) -> Void = { _ in }

  /// The result of verifying the downloaded bytes. A mismatch is thrown as an error.
  enum Verdict: Equatable {
    case verified
    /// The node has no checksum of the value to compare with.
    case unverified
  }

  /// Downloads the whole value and passes it to `write` as it arrives. A checksum mismatch is detected only at the end.
  func run(to write: (RawSpan) throws(CommandError) -> Void) async throws(CommandError) -> Verdict {
    let answer = try await connection.sendRequest(.readRequest(.get, key, version))
    guard answer.status == 200 else { throw try await connection.failure(answer, method: "GET") }
    let checksum = Checksum()
    try await receive(answer, checksum, to: write)
    return try verdict(ValueDescription(answer).entityTag, checksum)
  }

  /// Downloads the bytes that the partial file lacks, or the whole value if it has changed since the file was started.
  func run(into partial: inout PartialFile) async throws(CommandError) -> Verdict {
    let checksum = Checksum()
    let resumed = try partial.resume(updating: checksum, progress)
    return try await finish(&partial, of: resumed, checksum)
  }

  /// Downloads into the partial file from several hosts in parallel, if the value is stored in parts, or is large and
  /// has several copies. If the parallel download cannot finish, a single connection takes over, which receives a
  /// consistent value however often the key is overwritten.
  func run(into partial: inout PartialFile, from nodes: Nodes) async throws(CommandError) -> Verdict {
    // Only current values can be read from each host that has a copy or a part.
    guard version == nil, nodes.all.count > 1, !nodes.configuration.hasCache else {
      return try await run(into: &partial)
    }
    let answer = try await connection.sendRequest(HTTPRequestHead(method: "HEAD", target: HTTPTarget(key: key.bytes)))
    let value = ValueDescription(answer)
    if let entityTag = value.entityTag, value.byteCount ?? 0 > PartSize.splitBytesMin,
      let map = await PartMap.find(key, nodes), map.list.byteCount == value.byteCount
    {
      let download = PartsDownload(key: key, map: map, entityTag: entityTag, nodes: nodes, progress: progress)
      if try await download.run(into: &partial) { return .verified }
      try partial.restart(entityTag: nil)
      return try await reconnected(nodes).finish(&partial, of: nil, Checksum())
    }
    guard answer.status == 200, let read = await ParallelRead.prepare(key, value, at: connection.endpoint, nodes) else {
      let download = connection.isReusable ? self : try await reconnected(nodes)
      return try await download.run(into: &partial)
    }
    return try await run(read, into: &partial, nodes)
  }

  private func run(
    _ read: ParallelRead, into partial: inout PartialFile, _ nodes: Nodes
  ) async throws(CommandError) -> Verdict {
    var checksum = Checksum()
    if try partial.resume(updating: checksum, progress) != read.entityTag || partial.byteCount > read.byteCount {
      try partial.restart(entityTag: read.entityTag)
      checksum = Checksum()
    }
    progress.begin("GET \(key)", totalBytes: read.byteCount, doneBytes: partial.byteCount)
    try await read.run(from: partial.byteCount) { bytes throws(CommandError) in
      checksum.update(bytes)
      try partial.append(bytes)
      progress.addTransferredBytes(bytes.byteCount)
    }
    guard partial.byteCount == read.byteCount else {
      return try await reconnected(nodes).finish(&partial, of: read.entityTag, checksum)
    }
    if read.entityTag.matches(checksum.value) { return .verified }
    Process.writeError(
      "kvctl: GET \(key): warning: wrong checksum, trying one host alone; kvctl check finds damaged copies\n")
    try partial.restart(entityTag: nil)
    return try await reconnected(nodes).finish(&partial, of: nil, Checksum())
  }

  private func reconnected(_ nodes: Nodes) async throws(CommandError) -> Download {
    var download = self
    download.connection = try await NodeConnection.open(
      nodes.candidates(for: key), nodes.configuration.limits, subject: connection.subject)
    return download
  }

  /// Downloads the rest of the partial file. Its existing bytes must belong to the value with the tag `resumed`, and
  /// must already be included in `checksum`.
  private func finish(
    _ partial: inout PartialFile, of resumed: EntityTag?, _ checksum: consuming Checksum
  ) async throws(CommandError) -> Verdict {
    progress.begin("GET \(key)", doneBytes: partial.byteCount)
    var head = HTTPRequestHead.readRequest(.get, key, version)
    if let resumed {
      head.fields.append("Range", "bytes=\(partial.byteCount)-")
      head.fields.append("If-Range", resumed.field)
    }
    let answer = try await connection.sendRequest(head)
    let value = ValueDescription(answer)
    switch answer.status {
    case 206 where resumed != nil && value.entityTag == resumed:
      guard let range = answer.fields["Content-Range"].flatMap(ContentRange.parse),
        range.range.lowerBound == partial.byteCount
      else {
        throw CommandError(.failure, "GET \(key): \(connection.endpoint) sent another range than the one requested")
      }
    case 416 where answer.fields["Content-Range"].flatMap(ContentRange.parseUnsatisfied) == partial.byteCount:
      // The file is complete and only needs to be verified. If-Range matched, or the status would have been 200.
      _ = try await connection.failure(answer, method: "GET")
      return try verdict(resumed, checksum)
    case 416 where resumed != nil:
      // Something else has made the file longer than the value, so start again.
      _ = try await connection.failure(answer, method: "GET")
      try partial.restart(entityTag: nil)
      return try await run(into: &partial)
    case 200:
      try partial.restart(entityTag: value.entityTag)
      progress.begin("GET \(key)")
      checksum = Checksum()
    default: throw try await connection.failure(answer, method: "GET")
    }
    try await receive(answer, checksum) { bytes throws(CommandError) in try partial.append(bytes) }
    return try verdict(value.entityTag, checksum)
  }

  private func receive(
    _ answer: HTTPResponseHead, _ checksum: borrowing Checksum, to write: (RawSpan) throws(CommandError) -> Void
  ) async throws(CommandError) {
    progress.totalBytes = ValueDescription(answer).byteCount
    try await connection.receiveBody(answer) { bytes throws(CommandError) in
      checksum.update(bytes)
      try write(bytes)
      progress.addTransferredBytes(bytes.byteCount)
      onBytesReceived(bytes.byteCount)
    }
  }

  func verdict(_ stored: EntityTag?, _ checksum: borrowing Checksum) throws(CommandError) -> Verdict {
    guard let stored else { return .unverified }
    let received = checksum.value
    guard stored.matches(received) else {
      throw CommandError(
        .checksumMismatch,
        "GET \(key): the value stored has the checksum \(stored.digits), the bytes received \(received)")
    }
    return .verified
  }
}

/// The metadata of a value, as stated in the head of a node's response.
struct ValueDescription: Equatable, Sendable {
  /// The size of the whole value, or nil if the response does not state it.
  let byteCount: Int?
  /// The entity tag, which contains the checksum, or nil if the node has recorded no checksum.
  let entityTag: EntityTag?
  /// The time at which the value was stored, in the form `2026-11-28T20:22:58Z`.
  let modified: String?
  let contentType: String?

  /// Reads the header fields of a response to GET, HEAD or PUT.
  init(_ head: HTTPResponseHead) {
    let range = head.fields["Content-Range"].flatMap(ContentRange.parse)
    byteCount = range?.byteCount ?? (try? head.fields.contentLength()) ?? nil
    entityTag = head.fields["ETag"].flatMap(EntityTag.init)
    modified = head.fields["Last-Modified"].flatMap(TimeText.init)?.description
    contentType = head.fields["Content-Type"]
  }
}
