import KVCore
import KVHTTP

/// How a client speaks on the one port.
package enum Dialect: Equatable, Sendable {
  /// One line, then the value: what `nc` sends.
  case classic
  /// HTTP/1.0 or HTTP/1.1.
  case http

  /// Tells from the first line, its LF excluded: HTTP is what ends in ` HTTP/` and a version.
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

  /// Whether bytes that no LF has ended yet begin as an HTTP request does: a word, a space and a slash. A classic
  /// line may begin so too, but one that goes on past its limit is in error either way.
  package static func beginsAsHTTP(_ bytes: ArraySlice<UInt8>) -> Bool {
    guard let space = bytes.firstIndex(of: UInt8(ascii: " ")), space > bytes.startIndex else { return false }
    return bytes.dropFirst(space - bytes.startIndex + 1).first == UInt8(ascii: "/")
  }
}

extension ListRequest {
  /// The listing that a head asks for, or nil if it asks for something else.
  package init?(_ head: HTTPRequestHead, _ query: HTTPQuery) throws(Failure) {
    guard head.method == "GET", query.parameters.contains(where: { $0.name == "list" }) else { return nil }
    do throws(HTTPSyntaxError) { self.init(prefix: try head.target.keyBytes()) } catch { throw Failure(error) }
    for parameter in query.parameters { try read(parameter) }
    guard prefix.count <= Key.bytesMax, from.count <= Key.bytesMax else {
      throw Failure(.badRequest, "LIST: no key is longer than \(Key.bytesMax) bytes")
    }
    relayed = try PeerProtocol.mark(head.fields)
    if format == .json, EarlierClient.isAsking(head.fields) { format = .keysAlone }
  }

  private mutating func read(_ parameter: HTTPQuery.Parameter) throws(Failure) {
    let text = PrintableText.escape(parameter.value)
    switch parameter.name {
    case "list": break
    case "start":
      // Clients of earlier releases give a key.
      from = ListToken.decode(parameter.value) ?? parameter.value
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
      isPartial = try Self.truth(parameter.name, text)
    case "stranded":
      isStranded = try Self.truth(parameter.name, text)
    case "scope":
      guard ["cluster", "node"].contains(text) else {
        throw Failure(.badRequest, "scope= is neither cluster nor node")
      }
      isOwnOnly = text == "node"
    default:
      let name = HTTPSyntaxError.quote(Array(parameter.name.utf8).span)
      throw Failure(.badRequest, "LIST: the query \(name) has no meaning here")
    }
  }

  private static func truth(_ name: String, _ text: String) throws(Failure) -> Bool {
    guard ["yes", "no"].contains(text) else { throw Failure(.badRequest, "\(name)= is neither yes nor no") }
    return text == "yes"
  }

  /// The head by which one node asks another for its part.
  package func head(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    var request = self
    (request.format, request.isPartial) = (.lines, false)
    var head = request.head()
    head.fields = PeerProtocol.fields(to: peer, mark: mark)
    return head
  }

  /// The head by which a client asks, without any field.
  package func head() -> HTTPRequestHead {
    var query = "list&limit=\(limit)"
    // The form that any key's bytes have in a query.
    if !from.isEmpty { query += "&start=\(ListToken.encode(from))" }
    if !delimiter.isEmpty { query += "&delimiter=\(String(decoding: PercentCoding.encode(delimiter), as: UTF8.self))" }
    if format != .json { query += "&format=\(format.rawValue)" }
    if isPartial { query += "&partial=yes" }
    if isStranded { query += "&stranded=yes" }
    if isOwnOnly { query += "&scope=node" }
    return HTTPRequestHead(method: "GET", target: HTTPTarget(key: prefix, query: Array(query.utf8)))
  }
}

/// How a node is asked about itself: by the path `/` alone, which names no key; and, beside the owners of a key, by
/// browsers.
extension NodeRequest {
  /// The page, if a browser opens a path that ends in a slash. Most queries say that something else is meant.
  package init?(page head: HTTPRequestHead) {
    guard Self.isForPage(head), Self.acceptsHTML(head) else { return nil }
    self = .page
  }

  /// The folder that is probably meant if a browser opens a path under which there is no value: the path with a slash behind
  /// it. Nil for other requests.
  package static func folder(meantBy head: HTTPRequestHead) -> String? {
    guard head.method == "GET", head.target.query == nil, acceptsHTML(head) else { return nil }
    let path = String(decoding: head.target.path, as: UTF8.self)
    // A path that begins with two slashes would lead to another site.
    guard path.hasPrefix("/"), !path.hasPrefix("//"), !path.hasSuffix("/") else { return nil }
    return path + "/"
  }

  /// Whether a browser opens an address. Programs, and the page's own script, do not ask for HTML.
  private static func acceptsHTML(_ head: HTTPRequestHead) -> Bool {
    head.fields.all("Accept").contains { $0.lowercased().contains("text/html") }
  }

  /// Whether a head is answered with the page if it accepts one.
  static func isForPage(_ head: HTTPRequestHead) -> Bool {
    (head.method == "GET" || head.method == "HEAD") && head.target.hasOnlyTracking
      && (try? head.target.keyBytes()).map { $0.isEmpty || $0.last == HTTPByte.slash } == true
  }

  /// The question in a head, or nil if it is about something else.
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
  /// The head by which one node asks another for its part.
  package func head(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    let query = Array("\(Self.parameter)=\(text)&prefix=".utf8) + PercentCoding.encode(component: prefix)
    return HTTPRequestHead(
      method: "GET", target: HTTPTarget(key: [], query: query), fields: PeerProtocol.fields(to: peer, mark: mark))
  }
}

/// How a layout is asked for: `GET /?layout`.
package enum LayoutRequest {
  /// The head by which a program of this source tree asks.
  package static func head(to address: PeerAddress) -> HTTPRequestHead {
    HTTPRequestHead(
      method: "GET", target: HTTPTarget(key: [], query: Array("layout&format=binary".utf8)),
      fields: ["Host": "\(address)"])
  }
}

/// How one node asks another what it is and how it does: `GET /?status`.
package enum StatusRequest {
  /// The head by which a client asks.
  package static func head(to address: PeerAddress) -> HTTPRequestHead { head(["Host": "\(address)"]) }

  /// The head by which another node asks. Those that disagree about the peer list answer it too.
  package static func head(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    head(PeerProtocol.fields(to: peer, mark: mark))
  }

  /// The head by which another node asks for the last hour.
  package static func historyHead(to peer: Peer, mark: RelayMark) -> HTTPRequestHead {
    head(PeerProtocol.fields(to: peer, mark: mark), "history")
  }

  private static func head(_ fields: HTTPFields, _ question: String = "status") -> HTTPRequestHead {
    HTTPRequestHead(method: "GET", target: HTTPTarget(key: [], query: Array(question.utf8)), fields: fields)
  }
}
