import KVCore
import KVHTTP

/// One statement of a session policy, without its effect.
struct SessionStatement: Sendable {
  /// Matches a text that fits one of the patterns or, if negated, none of them.
  private struct Matcher {
    let patterns: [PolicyPattern]
    let isNegated: Bool

    func matches(_ text: [UInt8]) -> Bool { patterns.contains { $0.matches(text) } != isNegated }
  }

  private struct Condition {
    let key: PolicyRequest.ConditionKey
    let values: Matcher
    /// Whether the condition holds for a request that does not have the key.
    let holdsIfAbsent: Bool
  }

  private static let memberNames: Set<String> = [
    "Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition",
  ]
  private static let operators: [String: (hasWildcards: Bool, isNegated: Bool)] = [
    "StringEquals": (false, false), "StringNotEquals": (false, true), "StringLike": (true, false),
    "StringNotLike": (true, true),
  ]

  private let actions: Matcher
  private let resources: Matcher
  private let conditions: [Condition]

  init(_ members: [String: PolicyValue], hasVariables: Bool) throws(UnsupportedPolicy) {
    if let other = members.keys.filter({ !Self.memberNames.contains($0) }).min() {
      throw UnsupportedPolicy("it has \(other.quoted)")
    }
    // AWS has no Principal in a session policy, but Lakekeeper can add this one for other stores.
    guard members["Principal"].map({ $0.texts == ["*"] }) != false else {
      throw UnsupportedPolicy("it has a Principal")
    }
    actions = try Self.matcher("Action", in: members, Self.action)
    resources = try Self.matcher("Resource", in: members) { text throws(UnsupportedPolicy) in
      try Self.resource(text, hasVariables: hasVariables)
    }
    conditions = try Self.conditions(members["Condition"] ?? .object([:]), hasVariables: hasVariables)
  }

  func applies(to request: PolicyRequest) -> Bool {
    actions.matches(request.actionName) && resources.matches(request.resource)
      && conditions.allSatisfy { request.context[$0.key].map($0.values.matches) ?? $0.holdsIfAbsent }
  }

  /// Reads the member `name` or its negation. `pattern` returns nil for a text that can match no S3 request.
  private static func matcher(
    _ name: String, in members: [String: PolicyValue], _ pattern: (String) throws(UnsupportedPolicy) -> PolicyPattern?
  ) throws(UnsupportedPolicy) -> Matcher {
    let (plain, negated) = (members[name], members["Not\(name)"])
    guard plain == nil || negated == nil, let texts = (plain ?? negated)?.texts else {
      throw UnsupportedPolicy("it needs either \(name) or Not\(name)")
    }
    return Matcher(patterns: try texts.map(pattern).compactMap(\.self), isNegated: plain == nil)
  }

  private static func action(_ text: String) throws(UnsupportedPolicy) -> PolicyPattern? {
    let service = text.utf8.prefix { $0.isASCIILetter || $0.isASCIIDigit || $0 == UInt8(ascii: "-") }
    let hasService = !service.isEmpty && text.utf8.dropFirst(service.count).first == HTTPByte.colon
    guard text == "*" || hasService, text.utf8.allSatisfy(HTTPByte.isVisible) else {
      throw UnsupportedPolicy("the Action \(text.quoted) is not of the form s3:Name")
    }
    return try PolicyPattern(ArraySlice(text.lowercased().utf8), hasVariables: false)
  }

  /// Parses `arn:PARTITION:s3:::PATTERN` into a pattern for `bucket` and `bucket/key`. Any partition is accepted,
  /// because catalogs derive it from the role's ARN.
  private static func resource(_ text: String, hasVariables: Bool) throws(UnsupportedPolicy) -> PolicyPattern? {
    let bytes = ArraySlice(text.utf8)
    if bytes.equals("*") { return try PolicyPattern(bytes, hasVariables: false) }
    let fields = bytes.split(separator: HTTPByte.colon, maxSplits: 5, omittingEmptySubsequences: false)
    let unsupported = UnsupportedPolicy("the Resource \(text.quoted) is not of the form arn:aws:s3:::bucket/key")
    guard fields.count == 6, fields[0].equals("arn"), !fields[1].isEmpty else { throw unsupported }
    guard fields[2].equalsIgnoringCase("s3") else {
      // The resources of other services, such as a KMS key, are understood and never match.
      guard !fields[2].isEmpty, !fields[2].contains(where: "*?$".utf8.contains) else { throw unsupported }
      return nil
    }
    guard fields[2].equals("s3"), fields[3...4].allSatisfy({ $0.isEmpty || $0.equals("*") }) else { throw unsupported }
    return try PolicyPattern(fields[5], hasVariables: hasVariables)
  }

  private static func conditions(_ value: PolicyValue, hasVariables: Bool) throws(UnsupportedPolicy) -> [Condition] {
    guard let tests = value.members else { throw UnsupportedPolicy("its Condition is not an object") }
    var conditions: [Condition] = []
    for (name, test) in tests.sorted(by: { $0.key < $1.key }) {
      let isOptional = name.hasSuffix("IfExists")
      guard let kind = operators[isOptional ? String(name.dropLast("IfExists".count)) : name] else {
        throw UnsupportedPolicy("its Condition has the operator \(name.quoted)")
      }
      guard let keys = test.members, !keys.isEmpty else { throw UnsupportedPolicy("its \(name) tests no key") }
      for (keyName, values) in keys.sorted(by: { $0.key < $1.key }) {
        guard let key = PolicyRequest.ConditionKey(rawValue: keyName.lowercased()) else {
          throw UnsupportedPolicy("its Condition tests \(keyName.quoted), not s3:prefix or s3:delimiter")
        }
        guard let texts = values.texts else { throw UnsupportedPolicy("its Condition has no text for \(key.rawValue)") }
        let patterns = try texts.map { text throws(UnsupportedPolicy) in
          try PolicyPattern(ArraySlice(text.utf8), hasVariables: hasVariables, hasWildcards: kind.hasWildcards)
        }
        let matcher = Matcher(patterns: patterns, isNegated: kind.isNegated)
        conditions.append(Condition(key: key, values: matcher, holdsIfAbsent: isOptional || kind.isNegated))
      }
    }
    return conditions
  }
}
