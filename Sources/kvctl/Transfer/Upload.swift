import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// Uploads a value to a node and verifies that the stored checksum matches the bytes that were read.
struct Upload {
  /// The content type and the conditions with which a value is stored.
  struct WriteOptions: Equatable, Sendable {
    var contentType: String?
    /// If set, the upload succeeds only if the key's current value has this entity tag.
    var entityTag: EntityTag?
    /// Whether the upload succeeds only if the key has no value.
    var isNew = false
    /// Lets the node recognise a retry of the same upload.
    var idempotencyKey: IdempotencyKey?

    func append(to fields: inout HTTPFields) {
      if let contentType { fields.append("Content-Type", contentType) }
      if let entityTag { fields.append("If-Match", entityTag.field) }
      if isNew { fields.append("If-None-Match", "*") }
      if let idempotencyKey { fields.append(IdempotencyKey.fieldName, idempotencyKey.field) }
    }
  }

  /// How much is read and sent at a time.
  private static let bufferBytes = 256 * 1024

  let key: Key
  let writeOptions: WriteOptions
  let connection: NodeConnection
  let progress: ProgressBar

  /// Sends the value and returns its checksum. If `byteCount` is known, it is declared in advance, and a shorter source
  /// is an error.
  ///
  /// `read` fills the buffer with at most the given number of bytes, and returns the number read, or 0 at the end.
  func run(
    byteCount: Int?, from read: (inout MutableRawSpan, Int) throws(CommandError) -> Int
  ) async throws(CommandError) -> ValueChecksum {
    if let byteCount, byteCount <= Self.bufferBytes {
      return try await runWithInlineBody(byteCount: byteCount, from: read)
    }
    let checksum = Checksum()
    var answer = try await connection.sendRequest(head(byteCount: byteCount))
    var isWhole = byteCount == 0
    if answer.status == 100 {
      isWhole = try await send(byteCount: byteCount, checksum, from: read)
      answer = try await connection.receiveHead()
    }
    return try await receiveAndVerifyResponse(answer, isWhole: isWhole, sent: checksum.value)
  }

  /// Sends a value that fits into one buffer together with the head, which saves the round trip of
  /// `Expect: 100-continue`.
  private func runWithInlineBody(
    byteCount: Int, from read: (inout MutableRawSpan, Int) throws(CommandError) -> Int
  ) async throws(CommandError) -> ValueChecksum {
    let checksum = Checksum()
    var value = [UInt8](repeating: 0, count: byteCount)
    var filled = 0
    while filled < byteCount {
      let count = try value.withMutableBytes { bytes throws(CommandError) in
        var rest = bytes._mutatingExtracting(filled..<byteCount)
        return try read(&rest, byteCount - filled)
      }
      guard count > 0 else { throw truncatedSourceError }
      filled += count
    }
    value.withBytes { checksum.update($0) }
    let answer = try await connection.sendRequest(head(byteCount: byteCount, awaitsConsent: false), value)
    progress.addTransferredBytes(byteCount)
    return try await receiveAndVerifyResponse(answer, isWhole: true, sent: checksum.value)
  }

  /// Reads the response and verifies that the node has stored the bytes that were sent.
  private func receiveAndVerifyResponse(
    _ answer: HTTPResponseHead, isWhole: Bool, sent: ValueChecksum
  ) async throws(CommandError) -> ValueChecksum {
    guard (200...299).contains(answer.status) else { throw try await connection.failure(answer, method: "PUT") }
    _ = try await connection.receiveText(answer, method: "PUT", bytesMax: PeerProtocol.errorTextBytesMax)
    guard isWhole else {
      throw CommandError(.failure, "PUT \(key): \(connection.endpoint) answered before it had the value")
    }
    return try Self.verifiedChecksum(answer, sent: sent, key, at: connection.endpoint)
  }

  /// Returns `sent` if the response reports the same checksum for the stored value, and throws otherwise.
  static func verifiedChecksum(
    _ answer: HTTPResponseHead, sent: ValueChecksum, _ key: Key, at endpoint: Endpoint
  ) throws(CommandError) -> ValueChecksum {
    guard let stored = ValueDescription(answer).entityTag else {
      throw CommandError(.failure, "PUT \(key): \(endpoint) does not tell the checksum of what it stored")
    }
    guard stored.matches(sent) else {
      throw CommandError(
        .checksumMismatch, "PUT \(key): the value stored has the checksum \(stored.digits), the value sent \(sent)")
    }
    return sent
  }

  private var truncatedSourceError: CommandError {
    CommandError(.failure, "PUT \(key): the file became shorter while it was read")
  }

  private func head(byteCount: Int?, awaitsConsent: Bool = true) -> HTTPRequestHead {
    var fields: HTTPFields = [:]
    if let byteCount {
      fields.append("Content-Length", "\(byteCount)")
    } else {
      fields.append("Transfer-Encoding", "chunked")
    }
    writeOptions.append(to: &fields)
    if awaitsConsent { fields.append("Expect", "100-continue") }
    return HTTPRequestHead(method: "PUT", target: HTTPTarget(key: key.bytes), fields: fields)
  }

  /// Sends the body. Returns false if the node responded before the end of the body.
  private func send(
    byteCount: Int?, _ checksum: borrowing Checksum, from read: (inout MutableRawSpan, Int) throws(CommandError) -> Int
  ) async throws(CommandError) -> Bool {
    var buffer = [UInt8](repeating: 0, count: Self.bufferBytes)
    var sent = 0
    while sent != byteCount {
      let count = try Self.fill(&buffer, bytesMax: byteCount.map { $0 - sent } ?? .max, checksum, from: read)
      if connection.hasPendingInput { return false }
      guard count > 0 else {
        guard byteCount == nil else { throw truncatedSourceError }
        try await connection.send(ChunkHead.lastChunk[...])
        return true
      }
      do throws(CommandError) {
        try await send(buffer, count, inChunk: byteCount == nil)
      } catch {
        // A node that refuses the rest of a value responds and closes the connection. Its response explains more than
        // the reset.
        if connection.hasPendingInput { return false }
        throw error
      }
      sent += count
      progress.addTransferredBytes(count)
    }
    return true
  }

  private static func fill(
    _ buffer: inout [UInt8], bytesMax: Int, _ checksum: borrowing Checksum,
    from read: (inout MutableRawSpan, Int) throws(CommandError) -> Int
  ) throws(CommandError) -> Int {
    try buffer.withMutableBytes { bytes throws(CommandError) in
      let count = try read(&bytes, bytesMax)
      checksum.update(bytes.bytes.extracting(first: count))
      return count
    }
  }

  private func send(_ buffer: [UInt8], _ count: Int, inChunk: Bool) async throws(CommandError) {
    guard inChunk else { return try await connection.send(buffer[..<count]) }
    let head = ChunkHead.encoded(byteCount: count)
    try await connection.send(head[...], more: true)
    try await connection.send(buffer[..<count], more: true)
    try await connection.send(ChunkHead.chunkEnd[...])
  }
}
