import KVCore
import KVHTTP
import KVLinux

/// A client for S3's bucket requests. Any host can answer them, and they are authenticated by a bearer token instead of
/// a signature.
struct BucketClient: Sendable {
  private static let pageCountMax = 1000

  /// The header fields that make a node treat a request as an S3 request.
  static let s3Fields: HTTPFields = ["x-amz-content-sha256": "UNSIGNED-PAYLOAD"]

  let nodes: Nodes

  /// Returns the buckets that the client may list and whose names start with `prefix`.
  func list(prefix: [UInt8] = []) async throws(CommandError) -> [(name: String, created: String)] {
    var (buckets, next) = ([(name: String, created: String)](), String?.none)
    for _ in 0..<Self.pageCountMax {
      let parameters =
        [("max-buckets", Array("1000".utf8)), ("prefix", prefix)]
        + (next.map { [("continuation-token", Array($0.utf8))] } ?? [])
      let query = parameters.map { Array("\($0)=".utf8) + PercentCoding.encode(component: $1) }.joined(
        separator: "&".utf8)
      let text = try await sendRequest("GET", HTTPTarget(key: [], query: Array(query)), subject: "BUCKETS")
      guard let page = try? XMLDocument.parse(text), let found = page["Buckets"] else {
        throw CommandError(.failure, "BUCKETS: the answer is not a list of buckets; upgrade the hosts")
      }
      buckets += found.children.map { (Self.printableText($0["Name"]), Self.printableText($0["CreationDate"])) }
      next = page["ContinuationToken"]?.text
      if next == nil { return buckets }
    }
    throw CommandError(.failure, "BUCKETS: the list does not end after \(Self.pageCountMax) pages")
  }

  /// Returns true only if the bucket is known not to exist. Any other failure yields false.
  func isKnownAbsent(_ name: String) async -> Bool {
    do throws(CommandError) {
      _ = try await sendRequest("HEAD", HTTPTarget(key: Array(name.utf8)), subject: name)
    } catch {
      return error.status == .noSuchKey
    }
    return false
  }

  /// Creates a bucket. An existing bucket is left unchanged.
  func create(_ name: String) async throws(CommandError) {
    _ = try await sendRequest("PUT", HTTPTarget(key: Array(name.utf8)), subject: "BUCKET \(name)")
  }

  func remove(_ name: String) async throws(CommandError) {
    _ = try await sendRequest("DELETE", HTTPTarget(key: Array(name.utf8)), subject: "BUCKET \(name)")
  }

  /// Parses a bucket name, with an optional `s3://` and trailing slash. Any other slash is rejected, because it would
  /// name an object.
  static func name(parsing text: String) throws(CommandError) -> String {
    let bare = text.hasPrefix("s3://") ? text.dropFirst("s3://".count) : text[...]
    guard let name = try? NodeName.parse(String(bare.hasSuffix("/") ? bare.dropLast() : bare)) else {
      throw CommandError(.usage, "'\(PrintableText.escape(Array(text.utf8)))': expected a bucket's name such as photos")
    }
    return name
  }

  /// Sends an S3 request whose body and response are small documents, and returns the response body.
  func sendRequest(
    _ method: String, _ target: HTTPTarget, _ fields: HTTPFields = [:], _ body: [UInt8] = [], subject: String
  )
    async throws(CommandError) -> [UInt8]
  {
    var head = HTTPRequestHead(method: method, target: target, fields: Self.s3Fields)
    head.fields.append(contentsOf: fields)
    if method == "PUT" { head.fields.append("Content-Length", "\(body.count)") }
    if !body.isEmpty { head.fields.append("Content-MD5", Base64.encode(MD5.digest(body))) }
    let connection = try await NodeConnection.open(nodes.candidates, nodes.configuration.limits, subject: subject)
    return try await Self.sendRequest(head, body, over: connection, bytesMax: XMLDocument.bytesMax)
  }

  static func sendRequest(_ head: HTTPRequestHead, _ body: [UInt8] = [], over connection: NodeConnection, bytesMax: Int)
    async throws(CommandError) -> [UInt8]
  {
    let answer = try await connection.sendRequest(head, body)
    let text = try await connection.receiveText(answer, method: head.method, bytesMax: bytesMax)
    guard !(200..<300).contains(answer.status) else { return text }
    let reason =
      (try? XMLDocument.parse(text))?["Message"].map(Self.printableText) ?? HTTPStatus.reasonPhrase(answer.status)
    throw CommandError(httpStatus: answer.status, "\(connection.subject): \(reason)")
  }

  private static func printableText(_ element: XMLElement?) -> String {
    PrintableText.sanitize((element?.text ?? "").utf8)
  }
}
