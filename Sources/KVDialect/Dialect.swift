import KVCore
import KVHTTP

/// The protocol that a client uses. Both dialects are served on the same port.
package enum Dialect: Equatable, Sendable {
  /// One line, then the value: what `nc` sends.
  case classic
  /// HTTP/1.0 or HTTP/1.1.
  case http

  /// Detects the dialect from the first line, given without its LF. An HTTP line ends in ` HTTP/` and a version.
  package init(firstLine: ArraySlice<UInt8>) {
    let line = firstLine.last == UInt8(ascii: "\r") ? firstLine.dropLast() : firstLine
    let version = line.suffix(9)
    let isHTTP =
      version.count == 9 && version.starts(with: " HTTP/".utf8)
      && version.dropFirst(6).elementsEqual([
        version[version.endIndex - 3], UInt8(ascii: "."), version[version.endIndex - 1],
      ])
    self = isHTTP ? .http : .classic
  }

  /// Returns whether an unterminated line begins like an HTTP request: a word, a space and a slash. A classic line can
  /// begin like that too, but a line that exceeds the length limit is an error in either dialect.
  package static func beginsAsHTTP(_ bytes: ArraySlice<UInt8>) -> Bool {
    guard let space = bytes.firstIndex(of: UInt8(ascii: " ")), space > bytes.startIndex else { return false }
    return bytes.dropFirst(space - bytes.startIndex + 1).first == UInt8(ascii: "/")
  }
}

extension ListRequest {
  /// Parses a listing request. Returns nil if the head is another kind of request.
  package init?(_ head: HTTPRequestHead, _ query: HTTPQuery) throws(Failure) {
    guard head.method == "GET", query.parameters.contains(where: { $0.name == "list" }) else { return nil }
    do throws(HTTPSyntaxError) { self.init(prefix: try head.target.keyBytes()) } catch { throw Failure(error) }
    for parameter in query.parameters { try read(parameter) }
    guard prefix.count <= Key.bytesMax, from.count <= Key.bytesMax else {
      throw Failure(.badRequest, "LIST: no key is longer than \(Key.bytesMax) bytes")
    }
    relayMark = try PeerProtocol.mark(head.fields)
  }

  private mutating func read(_ parameter: HTTPQuery.Parameter) throws(Failure) {
    let text = PrintableText.escape(parameter.value)
    switch parameter.name {
    case "list": break
    case "start":
      guard let key = parameter.value.isEmpty ? [] : ListToken.decode(parameter.value) else {
        throw Failure(.badRequest, "start= is not a page's next; use from= to start at a key")
      }
      from = key
    case "from": from = parameter.value
    case "limit":
      guard let limit = Int(decimalDigits: text), (1...Self.entriesMax).contains(limit) else {
        throw Failure(.badRequest, "limit= is not a number from 1 to \(Self.entriesMax)")
      }
      self.limit = limit
    case "delimiter":
      guard (1...Self.delimiterBytesMax).contains(parameter.value.count) else {
        throw Failure(.badRequest, "delimiter= is not 1 to \(Self.delimiterBytesMax) bytes")
      }
      delimiter = parameter.value
    case "format":
      guard let format = Format(rawValue: text) else {
        throw Failure(.badRequest, "format= is neither json, keys nor lines")
      }
      self.format = format
    case "partial":
      isPartial = try Self.parseBoolean(parameter.name, text)
    case "stranded":
      listsStrandedValues = try Self.parseBoolean(parameter.name, text)
    case "scope":
      guard ["cluster", "node"].contains(text) else {
        throw Failure(.badRequest, "scope= is neither cluster nor node")
      }
      listsLocalValuesOnly = text == "node"
    default:
      let name = HTTPSyntaxError.quote(Array(parameter.name.utf8).span)
      throw Failure(.badRequest, "LIST: the query \(name) has no meaning here")
    }
  }

  private static func parseBoolean(_ name: String, _ text: String) throws(Failure) -> Bool {
    guard ["yes", "no"].contains(text) else { throw Failure(.badRequest, "\(name)= is neither yes nor no") }
    return text == "yes"
  }

  /// Returns the request head with which a node asks a peer for its share of the listing.
  package func head(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    var request = self
    (request.format, request.isPartial) = (.lines, false)
    var head = request.head()
    head.fields = PeerProtocol.fields(to: peer, mark: mark)
    return head
  }

  /// Returns the request head that a client sends, without header fields.
  package func head() -> HTTPRequestHead {
    var query = "list&limit=\(limit)"
    // A token can carry any key's bytes in a query.
    if !from.isEmpty { query += "&start=\(ListToken.encode(from))" }
    if !delimiter.isEmpty { query += "&delimiter=\(String(decoding: PercentCoding.encode(delimiter), as: UTF8.self))" }
    if format != .json { query += "&format=\(format.rawValue)" }
    if isPartial { query += "&partial=yes" }
    if listsStrandedValues { query += "&stranded=yes" }
    if listsLocalValuesOnly { query += "&scope=node" }
    return HTTPRequestHead(method: "GET", target: HTTPTarget(key: prefix, query: Array(query.utf8)))
  }
}

/// Parses node requests. Most of them use the path `/`, which names no key. The others ask about a key, such as its
/// owners, or come from a browser that opens the web page.
extension NodeRequest {
  /// Creates `.page` if a browser opens a path that ends in a slash. Returns nil otherwise, and for most requests with
  /// a query.
  package init?(page head: HTTPRequestHead) {
    guard Self.isForPage(head), Self.acceptsHTML(head) else { return nil }
    self = .page
  }

  /// Returns the path with a slash appended, which is the folder that a browser probably meant if the path has no
  /// value. Returns nil for other requests.
  package static func folder(meantBy head: HTTPRequestHead) -> String? {
    guard head.method == "GET", head.target.query == nil, acceptsHTML(head) else { return nil }
    let path = String(decoding: head.target.path, as: UTF8.self)
    // A path that begins with two slashes would lead to another site.
    guard path.hasPrefix("/"), !path.hasPrefix("//"), !path.hasSuffix("/") else { return nil }
    return path + "/"
  }

  /// Returns whether the request is a browser's navigation. Programs and the page's own script do not ask for HTML.
  private static func acceptsHTML(_ head: HTTPRequestHead) -> Bool {
    head.fields.all("Accept").contains { $0.lowercased().contains("text/html") }
  }

  /// Returns whether the request is answered with the web page if it accepts HTML.
  static func isForPage(_ head: HTTPRequestHead) -> Bool {
    (head.method == "GET" || head.method == "HEAD") && head.target.hasOnlyTrackingParameters
      && (try? head.target.keyBytes()).map { $0.isEmpty || $0.last == HTTPByte.slash } == true
  }

  /// Parses a node request. Returns nil if the head is another kind of request.
  package init?(_ head: HTTPRequestHead, _ query: HTTPQuery) {
    let isAsterisk = head.target.path == [HTTPByte.asterisk] && head.method == "OPTIONS"
    let isAboutNode = head.target.path == [HTTPByte.slash] || isAsterisk
    switch (head.method, isAboutNode, query.parameters.map(\.name)) {
    case ("GET", true, ["status"]), ("HEAD", true, ["status"]): self = .status
    case ("GET", true, ["cluster"]), ("HEAD", true, ["cluster"]): self = .cluster
    case ("GET", true, ["bundle"]): self = .bundle
    case ("GET", true, [SlotsRequest.parameter, "prefix"]):
      guard let request = SlotsRequest(query.parameters[0].value, prefix: query.parameters[1].value) else { return nil }
      self = .slots(request)
    case ("GET", true, ["history"]), ("HEAD", true, ["history"]): self = .history(of: nil)
    case ("GET", true, ["history", "node"]):
      self = .history(of: String(decoding: query.parameters[1].value, as: UTF8.self))
    case ("GET", false, ["owners"]):
      guard let bytes = try? head.target.keyBytes(), let key = try? Key(bytes) else { return nil }
      self = .owners(of: key)
    case ("GET", false, ["parts"]) where query.parameters[0].value.isEmpty:
      guard let bytes = try? head.target.keyBytes(), let key = try? Key(bytes) else { return nil }
      self = .parts(of: key)
    case ("GET", false, [ReadPass.parameter]) where query.parameters[0].value.isEmpty:
      guard let bytes = try? head.target.keyBytes(), let key = try? Key(bytes) else { return nil }
      self = .pass(to: key)
    case ("GET", false, [ReadPass.parameter, "seconds"]) where query.parameters[0].value.isEmpty:
      guard let bytes = try? head.target.keyBytes(), let key = try? Key(bytes),
        let seconds = Int(decimalDigits: String(decoding: query.parameters[1].value, as: UTF8.self)), seconds > 0
      else { return nil }
      self = .pass(to: key, seconds: min(seconds, ReadPass.lifetimeSecondsMax))
    case ("GET", true, ["layout"]), ("HEAD", true, ["layout"]): self = .layout(isBinary: false)
    case ("GET", true, ["layout", "format"]) where query.parameters[1].value == Array("binary".utf8):
      self = .layout(isBinary: true)
    case ("GET", true, ["health"]), ("HEAD", true, ["health"]):
      self = query.parameters[0].value == Array("serve".utf8) ? .reach(.serve) : .health
    case ("GET", true, []), ("HEAD", true, []): self = .welcome
    case ("OPTIONS", true, _): self = .methodsOfNode
    case ("OPTIONS", false, _): self = .methods
    default: return nil
    }
  }
}

extension SlotsRequest {
  /// Returns the request head with which a node asks a peer for its share of the digests and keys.
  package func head(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    let query = Array("\(Self.parameter)=\(text)&prefix=".utf8) + PercentCoding.encode(component: prefix)
    return HTTPRequestHead(
      method: "GET", target: HTTPTarget(key: [], query: query), fields: PeerProtocol.fields(to: peer, mark: mark))
  }
}

/// Builds the request for the layout: `GET /?layout`.
package enum LayoutRequest {
  /// Returns the request head for the binary format, which kvnode's own programs use.
  package static func head(to address: PeerAddress) -> HTTPRequestHead {
    HTTPRequestHead(
      method: "GET", target: HTTPTarget(key: [], query: Array("layout&format=binary".utf8)),
      fields: ["Host": "\(address)"])
  }
}

/// Builds the requests for a node's status (`GET /?status`) and its recent metrics.
package enum StatusRequest {
  /// Returns the head of a client's status request.
  package static func head(to address: PeerAddress) -> HTTPRequestHead { head(["Host": "\(address)"]) }

  /// Returns the head of a node's status request. Peers answer it even if they disagree about the peer list.
  package static func head(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    head(PeerProtocol.fields(to: peer, mark: mark))
  }

  /// Returns the head of a node's request for a peer's metrics of the last hour.
  package static func historyHead(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    head(PeerProtocol.fields(to: peer, mark: mark), "history")
  }

  private static func head(_ fields: HTTPFields, _ request: String = "status") -> HTTPRequestHead {
    HTTPRequestHead(method: "GET", target: HTTPTarget(key: [], query: Array(request.utf8)), fields: fields)
  }
}
