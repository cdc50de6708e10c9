import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// Copies a value to another key through this process, a buffer at a time.
///
/// The final chunk is sent only after the received bytes have matched the stored checksum, so a damaged or truncated
/// value is never stored under the target key.
struct ValueCopy {
  private static let pieceBytes = 256 * 1024

  let source: Key
  let target: Key
  /// Whether the target must have no value.
  let requiresAbsentTarget: Bool
  let nodes: Nodes
  let progress: ProgressBar

  /// Copies the value and returns the source's entity tag, if it has one.
  func run() async throws(CommandError) -> EntityTag? {
    let limits = nodes.configuration.limits
    let from = try await NodeConnection.open(nodes.candidates(for: source), limits, subject: "GET \(source)")
    let found = try await from.sendRequest(HTTPRequestHead(method: "GET", target: HTTPTarget(key: source.bytes)))
    guard found.status == 200 else { throw try await from.failure(found, method: "GET") }
    let value = ValueDescription(found)
    let to = try await NodeConnection.open(nodes.candidates(for: target), limits, subject: "PUT \(target)")
    let consent = try await to.sendRequest(head(try storedFields(of: found, at: from), found.fields))
    guard consent.status == 100 else {
      throw (200...299).contains(consent.status)
        ? CommandError(.failure, "PUT \(target): \(to.endpoint) answered before it had the value")
        : try await to.failure(consent, method: "PUT")
    }
    progress.totalBytes = value.byteCount
    let checksum = Checksum()
    var body = try from.body(of: found)
    while let piece = try await from.receive(&body, bytesMax: Self.pieceBytes) {
      piece.withBytes { checksum.update($0) }
      try await send(ChunkHead.encoded(byteCount: piece.count), to, more: true)
      try await send(piece, to, more: true)
      try await send(ChunkHead.chunkEnd, to)
      progress.addTransferredBytes(piece.count)
    }
    if let tag = value.entityTag, !tag.matches(checksum.value) {
      throw CommandError(
        .checksumMismatch,
        "GET \(source): the value stored has the checksum \(tag.digits), the bytes received \(checksum.value)")
    }
    try await send(ChunkHead.lastChunk, to)
    let answer = try await to.receiveHead()
    guard (200...299).contains(answer.status) else { throw try await to.failure(answer, method: "PUT") }
    guard ValueDescription(answer).entityTag?.matches(checksum.value) == true else {
      throw CommandError(.checksumMismatch, "PUT \(target): what was stored is not what was sent")
    }
    return value.entityTag
  }

  private func send(_ bytes: [UInt8], _ connection: NodeConnection, more: Bool = false) async throws(CommandError) {
    try await connection.send(bytes[...], more: more)
  }

  /// Returns the header fields that are stored with the source value, so that the target gets them too.
  private func storedFields(
    of head: HTTPResponseHead, at connection: NodeConnection
  ) throws(CommandError) -> ValueFields {
    do throws(HTTPSyntaxError) {
      return try ValueFields(head.fields)
    } catch {
      throw CommandError(.failure, "GET \(source): \(connection.endpoint): \(error.reason)")
    }
  }

  private func head(_ kept: ValueFields, _ found: HTTPFields) -> HTTPRequestHead {
    var fields: HTTPFields = ["Transfer-Encoding": "chunked"]
    kept.append(to: &fields)
    // The source's digests are copied too.
    let digests = (try? StatedDigest.parse(found)) ?? []
    StatedDigest.append(digests, to: &fields)
    StatedDigest.append(wanted: digests.map(\.algorithm), to: &fields)
    if requiresAbsentTarget { fields.append("If-None-Match", "*") }
    fields.append("Expect", "100-continue")
    return HTTPRequestHead(method: "PUT", target: HTTPTarget(key: target.bytes), fields: fields)
  }
}
