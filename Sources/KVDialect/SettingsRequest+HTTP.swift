import KVCore
import KVHTTP

/// The HTTP form of settings requests: `/?tokens`, `/?rules`, `/?changes` and `/?client`.
extension SettingsRequest {
  /// The maximum size of a request body, which is the line of one access key.
  package static let bodyBytesMax = 256 << 10
  private static let keepACLParameter = "keep-acl"

  /// Parses the request. Returns nil if the head is another kind of request.
  init?(_ head: HTTPRequestHead, _ query: HTTPQuery) throws(Failure) {
    guard head.target.path == [HTTPByte.slash], let topic = query.parameters.first?.name,
      ["tokens", "rules"].contains(topic) || Self.isAboutChanges(head.method, query)
        || topic == "client" && head.method == "GET",
      ["GET", "PUT", "DELETE"].contains(head.method)
    else { return nil }
    let parameters = Array(query.parameters.dropFirst())
    do throws(SettingError) {
      switch (topic, head.method, parameters.first?.name) {
      case ("tokens", "GET", nil): self = .listTokens
      case ("tokens", "PUT", nil): self = .addToken
      case ("tokens", "DELETE", "name") where parameters.count == 1:
        self = .revokeToken(name: try AccessKeyName.parse(parameters[0].text))
      case ("changes", "GET", _): self = .listChanges
      case ("changes", _, _): self = .discardUnreadableHistory
      case ("client", _, _): self = .describeClient(host: try Self.host(parameters))
      case ("rules", "GET", nil): self = .listRules
      case ("rules", "PUT", "resume") where parameters.count == 1 && parameters[0].value.isEmpty: self = .resumeExpiry
      case ("rules", "GET", "follower") where parameters.count == 1:
        self = .readReport(prefix: try Self.prefix(parameters[0].value))
      case ("rules", "PUT", "follower") where parameters.map(\.name) == ["follower", "report"]:
        guard let report = Hexadecimal.bytes(parameters[1].value[...]).flatMap({ try? FollowerReport($0) }) else {
          throw SettingError(expected: "a report as kvctl writes it")
        }
        self = .report(prefix: try Self.prefix(parameters[0].value), report)
      case ("rules", "PUT", "prefix") where parameters.count > 1:
        self = .setRules(prefix: try Self.prefix(parameters[0].value), try parameters.dropFirst().map(Self.effect))
      case ("rules", "DELETE", "prefix"):
        self = try Self.removal(of: parameters[0].value, parameters.dropFirst())
      default:
        let rules = Self.alternatives(PrefixRule.Effect.usages)
        throw SettingError(
          expected: topic == "tokens"
            ? "GET or PUT /?tokens, or DELETE /?tokens&name=NAME"
            : "GET /?rules, PUT /?rules&prefix=PREFIX with \(rules), or DELETE /?rules&prefix=PREFIX")
      }
    } catch {
      throw Failure(.badRequest, "\(topic.uppercased()): \(error); nothing was done")
    }
  }

  private static func isAboutChanges(_ method: String, _ query: HTTPQuery) -> Bool {
    let names = query.parameters.map(\.name)
    return method == "GET" && names == ["changes"] || method == "DELETE" && names == ["changes", "unreadable"]
  }

  private static func removal(of prefix: [UInt8], _ options: ArraySlice<HTTPQuery.Parameter>) throws(SettingError)
    -> SettingsRequest
  {
    let others = options.filter { $0.name != keepACLParameter || !$0.value.isEmpty }
    let kinds = Set(try others.map(kind))
    return .removeRules(
      prefix: try Self.prefix(prefix), kinds.isEmpty ? PrefixRule.Kind.removable : kinds,
      keepsACL: others.count < options.count)
  }

  /// Validates a rule's prefix. An empty prefix is rejected, so that an unset shell variable cannot expire or publish
  /// all keys.
  package static func prefix(_ bytes: [UInt8]) throws(SettingError) -> [UInt8] {
    guard (1...Key.bytesMax).contains(bytes.count), !Key.isReserved(bytes) else {
      throw SettingError(expected: "a prefix of 1 to \(Key.bytesMax) bytes, such as photos/")
    }
    return bytes
  }

  private static func host(_ parameters: [HTTPQuery.Parameter]) throws(SettingError) -> PeerAddress.Host? {
    guard let first = parameters.first else { return nil }
    guard parameters.count == 1, first.name == "host" else { throw SettingError(expected: "GET /?client&host=HOST") }
    return try PeerAddress(parsing: first.text).host
  }

  private static func effect(_ parameter: HTTPQuery.Parameter) throws(SettingError) -> PrefixRule.Effect {
    guard let effect = try PrefixRule.Effect(parameter: parameter.name, value: parameter.text) else {
      throw SettingError(expected: "\(alternatives(PrefixRule.Effect.usages)) after the prefix")
    }
    return effect
  }

  private static func kind(_ parameter: HTTPQuery.Parameter) throws(SettingError) -> PrefixRule.Kind {
    guard parameter.name == "kind", let kind = PrefixRule.Kind(rawValue: parameter.text),
      PrefixRule.Kind.removable.contains(kind)
    else {
      let kinds = PrefixRule.Kind.allCases.filter(PrefixRule.Kind.removable.contains)
      throw SettingError(expected: "\(alternatives(kinds.map { "kind=\($0.rawValue)" })) after the prefix")
    }
    return kind
  }

  /// Joins two or more choices as `a, b or c`.
  private static func alternatives(_ choices: [String]) -> String {
    "\(choices.dropLast().joined(separator: ", ")) or \(choices.last ?? "")"
  }

  /// The request head that a client sends, without header fields.
  package var head: HTTPRequestHead {
    let (method, query): (String, [String]) =
      switch self {
      case .listTokens: ("GET", ["tokens"])
      case .addToken: ("PUT", ["tokens"])
      case .revokeToken(let name): ("DELETE", ["tokens", "name=\(Self.encoded(name.utf8))"])
      case .listRules: ("GET", ["rules"])
      case .listChanges: ("GET", ["changes"])
      case .discardUnreadableHistory: ("DELETE", ["changes", "unreadable"])
      case .describeClient(nil): ("GET", ["client"])
      case .describeClient(let host?): ("GET", ["client", "host=\(Self.encoded("\(PeerAddress(host: host))".utf8))"])
      case .readReport(let prefix): ("GET", ["rules", "follower=\(Self.encoded(prefix))"])
      case .report(let prefix, let report):
        ("PUT", ["rules", "follower=\(Self.encoded(prefix))", "report=\(Hexadecimal.digits(report.bytes))"])
      case .resumeExpiry: ("PUT", ["rules", "resume"])
      case .setRules(let prefix, let effects):
        ("PUT", ["rules", "prefix=\(Self.encoded(prefix))"] + effects.map(Self.parameter))
      case .removeRules(let prefix, let kinds, let keepsACL):
        ("DELETE", ["rules", "prefix=\(Self.encoded(prefix))"] + Self.removalOptions(kinds, keepsACL: keepsACL))
      }
    return HTTPRequestHead(method: method, target: HTTPTarget(key: [], query: Array(query.joined(separator: "&").utf8)))
  }

  private static func removalOptions(_ kinds: Set<PrefixRule.Kind>, keepsACL: Bool) -> [String] {
    kinds.map { "kind=\($0.rawValue)" }.sorted() + (keepsACL ? [keepACLParameter] : [])
  }

  private static func parameter(_ effect: PrefixRule.Effect) -> String {
    let (name, value) = effect.parameter
    return value.map { "\(name)=\(encoded($0.utf8))" } ?? name
  }

  private static func encoded(_ bytes: some Sequence<UInt8>) -> String {
    String(decoding: PercentCoding.encode(component: bytes), as: UTF8.self)
  }
}

extension HTTPQuery.Parameter {
  fileprivate var text: String { String(decoding: value, as: UTF8.self) }
}
