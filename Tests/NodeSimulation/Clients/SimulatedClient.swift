import KVCore
import KVHTTP
import KVLinux
import KVWire
import SimulationSupport

/// Sends one request to a node over HTTP, and says what it was told.
struct SimulatedClient: Sendable {
  /// How long it waits for an answer.
  private static let patience = Duration.seconds(40)
  /// Every other value is so large that its bytes go to its owners by themselves.
  private static let largeBytes = 70_000

  let network: SimulatedNetwork
  /// Whether every other large value is sent as a resumable upload, and completed by a second request.
  let resumesUploads: Bool

  /// Carries out an operation at a host.
  func result(of operation: ClientOperation, at host: Int) async -> ClientOperation.Result {
    do {
      return try await ask(operation, host)
    } catch is Torn {
      // No order of operations explains a value that was never written.
      return .found(-1)
    } catch {
      return .unknown
    }
  }

  /// What a node tells of itself; nil if it does not.
  func status(of host: Int) async -> NodeStatus? {
    guard var stream = await connect(to: host), let head = try? await send("GET /?status HTTP/1.1\r\n", [], &stream)
    else { return nil }
    return try? NodeStatus(parsing: try await receive(head, &stream))
  }

  private func connect(to host: Int) async -> Stream? {
    try? await network.connect(.client, to: host, within: Self.patience, idleTimeout: Self.patience)
  }

  /// Sends a request, and returns the head of its answer.
  private func send(_ line: String, _ body: [UInt8], _ stream: inout Stream) async throws -> HTTPResponseHead? {
    try await stream.send(
      Array("\(line)Host: simulated\r\nConnection: close\r\nContent-Length: \(body.count)\r\n\r\n".utf8) + body)
    return try await Messages().response(from: &stream, within: .whole(Self.patience))?.get()
  }

  private func ask(_ operation: ClientOperation, _ host: Int) async throws -> ClientOperation.Result {
    var (line, body) = request(operation)
    if line.hasPrefix("PUT"), Self.md5(of: operation.value) != nil { line += "Want-Repr-Digest: md5=1\r\n" }
    if resumesUploads, line.hasPrefix("PUT"), operation.value % 4 == 0 {
      guard var stream = await connect(to: host),
        let head = try? await send("\(line)Upload-Complete: ?0\r\nUpload-Length: \(body.count)\r\n", body, &stream)
      else { return .nothing }
      guard head.status == 201, let location = head.fields["Location"] else {
        return head.status == 412 ? .refused : .nothing
      }
      line = "PATCH /\(Self.name(ofKey: operation.key))\(location) HTTP/1.1\r\n"
      (line, body) = ("\(line)Upload-Offset: \(body.count)\r\nUpload-Complete: ?1\r\n", [])
    }
    guard var stream = await connect(to: host) else { return .nothing }
    guard let head = try await send(line, body, &stream) else { return .unknown }
    let isRead = if case .get = operation.kind { true } else { false }
    switch head.status {
    case 200 where isRead:
      let value = try Self.value(of: try await receive(head, &stream))
      guard try ValueFields(ofStored: head.fields).md5 == Self.md5(of: value) else { throw Torn() }
      return .found(value)
    case 404 where isRead: return .found(nil)
    case 200, 201, 204: return .done
    case 412: return .refused
    default: return isRead || head.fields["Kvnode-Outcome"] == "none" ? .nothing : .unknown
    }
  }

  private func receive(_ head: HTTPResponseHead, _ stream: inout Stream) async throws -> [UInt8] {
    var body = BodyReader(try head.bodyFraming(requestMethod: "GET"))
    var bytes: [UInt8] = []
    while !body.isComplete {
      if try body.pass(from: &stream, to: { bytes.append(copying: $0) }) == nil { try await stream.wait(.readable) }
    }
    return bytes
  }

  /// The request's line with its conditions, and its body.
  private func request(_ operation: ClientOperation) -> (String, [UInt8]) {
    let target = "/\(Self.name(ofKey: operation.key)) HTTP/1.1\r\n"
    let bytes = Self.bytes(of: operation.value)
    switch operation.kind {
    case .get: return ("GET \(target)", [])
    case .delete: return ("DELETE \(target)", [])
    case .put, .loss: return ("PUT \(target)", bytes)
    case .create, .exchange(expected: nil): return ("PUT \(target)If-None-Match: *\r\n", bytes)
    case .exchange(let expected?): return ("PUT \(target)If-Match: \"\(Self.tag(of: expected))\"\r\n", bytes)
    }
  }

  static func isLarge(_ value: Int) -> Bool { value % 2 == 0 }

  static func name(ofKey key: Int) -> String { "key\(key)" }

  /// Half of the large values are stored with their MD5, which one owner computes for all.
  private static func md5(of value: Int) -> [UInt8]? { value % 4 == 2 ? MD5.digest(bytes(of: value)) : nil }

  private static func tag(of value: Int) -> String {
    let checksum = Checksum()
    bytes(of: value).withBytes { checksum.update($0) }
    return checksum.value.entityTag
  }

  private static func bytes(of value: Int) -> [UInt8] {
    let text = Array("\(value) ".utf8)
    return isLarge(value) ? text + [UInt8](repeating: UInt8(truncatingIfNeeded: value), count: largeBytes) : text
  }

  /// What was stored, which must be one of the values, whole.
  private static func value(of bytes: [UInt8]) throws -> Int {
    let text = String(decoding: bytes.prefix { $0 != UInt8(ascii: " ") }, as: UTF8.self)
    guard let value = Int(text), Self.bytes(of: value) == bytes else { throw Torn() }
    return value
  }

  /// Bytes that no client has stored so.
  struct Torn: Error {}
}
