import KVCore
import KVHTTP
import KVLinux
import KVWire

/// A client that streams one value through one host at a given pace. Like a client that reads from a pipe, it never
/// repeats a request. Each method throws a `Violation` with the reason if the transfer fails.
struct SlowClient: Sendable {
  private static let timeout = Duration.seconds(40)

  let client: SimulatedClient
  let host: Int
  let key: String
  let pace = TransferPace()

  func upload(_ bytes: [UInt8], in dialect: SlowTransfer.Dialect) async throws {
    switch dialect {
    case .nc:
      let response = try await exchangeLine("PUT \(key)", bytes[...])
      guard response.elementsEqual("\(key)\n".utf8) else { throw Violation(Self.excerpt(response)) }
    case .http, .split, .cached: try await send("PUT", key, [], bytes[...])
    case .chunked, .splitStream: try await send("PUT", key, [SimulatedClient.chunked], bytes[...])
    case .s3: try await send("PUT", key, [SimulatedClient.s3], bytes[...])
    case .multipart: try await uploadInParts(bytes)
    case .resumable: try await uploadResumably(bytes)
    }
  }

  func download(_ expected: [UInt8], in dialect: SlowTransfer.Dialect) async throws {
    let bytes =
      dialect == .nc
      ? try await exchangeLine("GET \(key)", nil)
      : try await send("GET", key, dialect == .s3 ? [SimulatedClient.s3] : []).body
    guard bytes.count == expected.count else { throw Violation("\(bytes.count) of \(expected.count) bytes arrive") }
    guard Values.checksum(of: bytes) == Values.checksum(of: expected) else { throw Violation("wrong bytes arrive") }
  }

  private func uploadInParts(_ bytes: [UInt8]) async throws {
    let s3 = [SimulatedClient.s3]
    let creation = try Self.checked(await client.send("POST", "\(key)?uploads", s3, to: host))
    let target = "\(key)?uploadId=\(try required(creation.element("UploadId")))"
    var list = ""
    for (number, part) in zip(1..., Self.halves(of: bytes)) {
      let tag = try required(await send("PUT", "\(target)&partNumber=\(number)", s3, part).fields["ETag"])
      list += "<Part><PartNumber>\(number)</PartNumber><ETag>\(tag)</ETag></Part>"
    }
    let document = Array("<CompleteMultipartUpload>\(list)</CompleteMultipartUpload>".utf8)
    _ = try Self.checked(await client.send("POST", target, s3, document, to: host))
  }

  private func uploadResumably(_ bytes: [UInt8]) async throws {
    let halves = Self.halves(of: bytes)
    let creation = try await send("PUT", key, ["Upload-Complete: ?0", "Upload-Length: \(bytes.count)"], halves[0])
    let target = key + (try required(creation.fields["Location"]))
    try await send("PATCH", target, ["Upload-Offset: \(halves[0].count)", "Upload-Complete: ?1"], halves[1])
  }

  /// Sends an HTTP request. The pace applies to its body, or to the response if it has no body.
  @discardableResult
  private func send(_ method: String, _ target: String, _ headers: [String], _ body: ArraySlice<UInt8>? = nil)
    async throws -> Reply
  {
    var stream = try await client.network.connect(.client, to: host, within: Self.timeout, idleTimeout: Self.timeout)
    try await stream.send(client.requestHead(method, target, headers, bodyBytes: body?.count ?? 0))
    await send(body ?? [], isChunked: headers.contains(SimulatedClient.chunked), to: stream)
    guard let head = try await HeadReader().response(from: &stream, within: .whole(Self.timeout))?.get() else {
      throw Violation("the connection ends without a response")
    }
    let bytes = try await receive(head.bodyFraming(requestMethod: method), isPaced: body == nil, from: &stream)
    return try Self.checked(Reply(wasSent: true, status: head.status, fields: head.fields, body: bytes))
  }

  /// Sends a request in the classic dialect, as `nc -N` does, and returns the response.
  private func exchangeLine(_ line: String, _ body: ArraySlice<UInt8>?) async throws -> [UInt8] {
    var stream = try await client.network.connect(.client, to: host, within: Self.timeout, idleTimeout: Self.timeout)
    try await stream.send(Array("\(client.accessKey.map { "AUTH \($0)\n" } ?? "")\(line)\n".utf8))
    await send(body ?? [], isChunked: false, to: stream)
    try? stream.shutdownSending()
    return try await receive(.untilEnd, isPaced: body == nil, from: &stream)
  }

  /// Ignores a failure to send, because the response or its absence shows the reason.
  private func send(_ body: ArraySlice<UInt8>, isChunked: Bool, to stream: borrowing Stream) async {
    var rest = body
    while !rest.isEmpty, !stream.hasPendingInput {
      let piece = Array(rest.prefix(await pace.nextByteCount()))
      let framed = isChunked ? ChunkHead.encoded(byteCount: piece.count) + piece + ChunkHead.chunkEnd : piece
      do { try await stream.send(framed) } catch { return }
      pace.record(piece.count)
      rest = rest.dropFirst(piece.count)
    }
    if isChunked, rest.isEmpty { try? await stream.send(ChunkHead.lastChunk) }
  }

  private func receive(_ framing: BodyFraming, isPaced: Bool, from stream: inout Stream) async throws -> [UInt8] {
    var reader = BodyReader(framing)
    var bytes: [UInt8] = []
    while !reader.isComplete {
      let bytesMax = isPaced ? await pace.nextByteCount() : Int.max
      guard
        let count = try reader.consumeAvailable(from: &stream, bytesMax: bytesMax, to: { bytes.append(copying: $0) })
      else {
        try await stream.wait(.readable)
        continue
      }
      if isPaced { pace.record(count) }
    }
    return bytes
  }

  private static func checked(_ reply: Reply) throws -> Reply {
    // `outcome` would search a whole value for an S3 error.
    if reply.status == 200 && reply.body.count > 10_000 || reply.outcome == .done { return reply }
    throw Violation("\(reply.status.map { "\($0)" } ?? "no response") \(excerpt(reply.body))")
  }

  private static func excerpt(_ bytes: [UInt8]) -> String {
    String(decoding: bytes.prefix(400), as: UTF8.self).filter { $0 != "\n" }
  }

  private static func halves(of bytes: [UInt8]) -> [ArraySlice<UInt8>] {
    [bytes[..<(bytes.count / 2)], bytes[(bytes.count / 2)...]]
  }
}
