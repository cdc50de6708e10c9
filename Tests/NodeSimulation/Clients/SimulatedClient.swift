import KVCore
import KVHTTP
import KVLinux
import KVWire
import SimulationSupport

/// What came of a request.
struct Reply: Sendable {
  var wasSent = false
  /// Nil if no complete response has come.
  var status: Int?
  var fields: HTTPFields = [:]
  var body: [UInt8] = []

  var text: String { String(decoding: body, as: UTF8.self) }

  /// The text of the first XML element of that name.
  func element(_ name: String) -> String? {
    let opening = "\(name)>".utf8
    let found = body.split(separator: UInt8(ascii: "<")).first { $0.starts(with: opening) }
    return found.map { String(decoding: $0.dropFirst(opening.count), as: UTF8.self) }
  }

  /// What it says of a write. S3 reports a late error after the status 200.
  var outcome: ClientOperation.Result {
    switch status {
    case 200, 201, 204: element("Code") == nil ? .done : .unknown
    case 412: .refused
    default: !wasSent || fields["Kvnode-Outcome"] == "none" ? .nothing : .unknown
    }
  }

  /// The entity tags in a listing, by key; nil if it has failed. That of a key which is marked as damaged or undecided is empty.
  var listedTags: [String: String]? {
    let lines = text.split(separator: "\n").map { $0.split(separator: "\t") }
    guard status == 200, lines.last == ["end"] else { return nil }
    return Dictionary(
      uniqueKeysWithValues: lines.dropLast().map {
        (String($0[1]), $0[4] == "-" || $0.last == "undecided" ? "" : String($0[4]))
      })
  }
}

/// A client of HTTP that makes a connection for each request.
struct SimulatedClient: Sendable {
  /// The header that makes a request one of S3.
  static let s3 = "x-amz-content-sha256: UNSIGNED-PAYLOAD"
  /// The header that has a body sent without its length.
  static let chunked = "Transfer-Encoding: chunked"
  /// How long it waits for an answer.
  private static let patience = Duration.seconds(40)

  let network: SimulatedNetwork
  let driver: Driver
  /// Sent with each request; nil in a cluster that needs none.
  let accessKey: String?

  /// The client of an administrator on the host, whose key does not depend on the cluster.
  var asRoot: SimulatedClient { accessKey == nil ? self : using(Credentials.root) }

  func using(_ accessKey: String) -> SimulatedClient {
    SimulatedClient(network: network, driver: driver, accessKey: accessKey)
  }

  /// With `holdingBytes`, so many of the last bytes follow only after two seconds.
  func send(
    _ method: String, _ target: String, _ headers: [String] = [], _ body: [UInt8] = [], to host: Int,
    holdingBytes: Int = 0
  ) async
    -> Reply
  {
    var reply = Reply()
    let isChunked = headers.contains(Self.chunked)
    let request = requestHead(method, target, headers, bodyBytes: body.count)
    let body =
      isChunked ? ChunkHead.encoded(byteCount: body.count) + body + ChunkHead.chunkEnd + ChunkHead.lastChunk : body
    do {
      var stream = try await network.connect(.client, to: host, within: Self.patience, idleTimeout: Self.patience)
      reply.wasSent = true
      try await stream.send(request + body.dropLast(holdingBytes))
      if holdingBytes > 0, await pause(2) { try await stream.send(Array(body.suffix(holdingBytes))) }
      guard let head = try await HeadReader().response(from: &stream, within: .whole(Self.patience))?.get() else {
        return reply
      }
      var reader = BodyReader(try head.bodyFraming(requestMethod: method))
      while !reader.isComplete {
        if try reader.consumeAvailable(from: &stream, to: { reply.body.append(copying: $0) }) == nil {
          try await stream.wait(.readable)
        }
      }
      (reply.status, reply.fields) = (head.status, head.fields)
      driver.tell(
        "\(method) /\(target) at node\(host + 1): \(head.status) \(head.status >= 400 ? reply.text.filter { $0 != "\n" } : "")"
      )
    } catch {
      driver.tell("\(method) /\(target) at node\(host + 1): \(error)")
    }
    return reply
  }

  /// Returns the encoded head of a request, with this client's access key.
  func requestHead(_ method: String, _ target: String, _ headers: [String], bodyBytes: Int) -> [UInt8] {
    var lines = ["\(method) /\(target) HTTP/1.1", "Host: localhost", "Connection: close"]
    if !headers.contains(Self.chunked) { lines.append("Content-Length: \(bodyBytes)") }
    lines += headers + (accessKey.map { ["Authorization: Bearer \($0)"] } ?? [])
    return Array((lines + ["", ""]).joined(separator: "\r\n").utf8)
  }

  /// Sends a document of S3, with the digest that some of them need.
  func putS3(_ target: String, _ document: String, to host: Int) async -> Reply {
    let body = Array(document.utf8)
    return await send("PUT", target, [Self.s3, "Content-MD5: \(Base64.encode(MD5.digest(body)))"], body, to: host)
  }

  /// What a node reports of itself; nil if it does not.
  func status(of host: Int) async -> NodeStatus? {
    try? NodeStatus(parsing: await asRoot.send("GET", "?status", to: host).body)
  }

  /// The values of the cluster, or those on one node.
  func list(scope: String = "cluster", at host: Int) async -> [String: String]? {
    await send("GET", "?list&format=lines&scope=\(scope)", to: host).listedTags
  }
}
