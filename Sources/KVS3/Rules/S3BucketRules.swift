import KVCore
import KVHTTP

/// The rules of one bucket: those whose prefix begins with its name and a slash, whether S3 or kvctl has set them.
package struct S3BucketRules: Sendable {
  /// The prefix of the IDs under which kvctl's rules are shown. Such an ID encodes what S3's document cannot express.
  package static let kvctlIDPrefix = "kvctl:"

  package let bucket: String
  /// The bucket's name and a slash.
  package let prefix: [UInt8]

  package init(of bucket: String) { (self.bucket, prefix) = (bucket, Array("\(bucket)/".utf8)) }

  package func contains(_ rule: PrefixRule) -> Bool { rule.prefix.starts(with: prefix) }

  /// Returns the bucket's rules, in their stored order.
  package func all(in settings: SharedSettings) -> [PrefixRule] { settings.rules.filter(contains) }

  /// Returns whether a rule is removed before its bucket is deleted. Versioning is removed afterwards. A keep rule
  /// stays: otherwise a client could empty the bucket, delete it, and so let the kept versions expire. A quota also
  /// stays, or that client could lift its own quota.
  package func isRemovedWithBucket(_ rule: PrefixRule) -> Bool {
    contains(rule) && !rule.holdsOldVersions && rule.versioning == nil && rule.quota == nil
  }

  package func removeAll(from settings: inout SharedSettings) {
    settings.replaceRules(where: isRemovedWithBucket, by: [])
  }

  /// The rules that open keys of the bucket to all clients. That includes rules whose prefix is shorter than the
  /// bucket's.
  package func publicAccessRules(in settings: SharedSettings) -> [PublicAccess] {
    settings.rules.filter { $0.overlaps(prefix) }.compactMap(\.publicAccess)
  }

  /// Returns a rule's prefix as shown to S3 clients: without the bucket, and with U+FFFD for characters that XML
  /// forbids.
  func shownPrefix(of rule: PrefixRule) -> String {
    let scalars = String(decoding: rule.prefix.dropFirst(prefix.count), as: UTF8.self).unicodeScalars
    return String(
      String.UnicodeScalarView(scalars.map { ControlCharacters.isAbsentFromXML($0.value) ? "\u{FFFD}" : $0 }))
  }

  /// Returns the rule prefix for the bucket's keys that start with `rest`.
  func prefix(_ rest: String) throws(S3Error) -> [UInt8] {
    guard prefix.count + rest.utf8.count <= Key.bytesMax else {
      throw S3Error(
        .invalidArgument, "the bucket's name and a prefix have more than \(Key.bytesMax - 1) bytes together")
    }
    return prefix + rest.utf8
  }

  /// Returns the ID for a rule set by kvctl, made of `words` and the rule's prefix. An ID that is too long is shortened
  /// with a hash.
  func kvctlID(of rule: PrefixRule, saying words: [String] = []) -> String {
    let id =
      Array((Self.kvctlIDPrefix + words.map { "\($0):" }.joined()).utf8)
      + PercentCoding.encode(Array(rule.prefix.dropFirst(prefix.count)))
    guard id.count > PrefixRule.nameBytesMax else { return String(decoding: id, as: UTF8.self) }
    // The hash only has to distinguish the rules of one bucket.
    let hash = FNV1a.hash(id)
    return "\(String(decoding: id.prefix(PrefixRule.nameBytesMax - 17), as: UTF8.self)):\(String(hash, radix: 16))"
  }

  /// Returns the rule prefix that an ID of `kvctlID` encodes after its `words`.
  func prefix(inKvctlID id: String, after words: [String] = []) -> [UInt8]? {
    let start = Self.kvctlIDPrefix + words.map { "\($0):" }.joined()
    let encoded = Array(id.utf8.dropFirst(start.utf8.count))
    return id.hasPrefix(start) ? (try? PercentCoding.decode(encoded.span)).map { prefix + $0 } : nil
  }

  /// Validates the ID that a client gave a rule. Returns nil if it is absent or empty.
  static func validatedRuleID(_ text: String?) throws(S3Error) -> String? {
    guard let text, !text.isEmpty else { return nil }
    guard text.utf8.count <= PrefixRule.nameBytesMax else {
      throw S3Error(argument: "ID", text, "the ID of a rule has more than \(PrefixRule.nameBytesMax) bytes")
    }
    return text
  }

  /// Returns the error for an ID that refers to a kvctl rule that the bucket does not have.
  static func staleID(_ id: String) -> S3Error {
    S3Error(
      argument: "ID", id,
      "the ID \(id.quoted) stands for a rule of kvctl that this bucket does not have; "
        + "get the configuration again, or choose an ID that does not begin with \(kvctlIDPrefix)")
  }
}

extension String {
  /// The client's text, quoted for an error message.
  var quoted: String { HTTPSyntaxError.quote(Array(utf8).span) }
}

/// Strict parsing, for documents in which an overlooked element would delete or expose more than was intended.
extension XMLElement {
  /// Throws unless all children are named in `single` or `repeated`, and those in `single` occur at most once.
  func check(holdsOnly single: [String], repeated: [String] = []) throws(S3Error) {
    guard trimmedText.isEmpty else { throw S3Error(.malformedXML, "\(name) must hold elements, not text") }
    if let other = children.first(where: { !single.contains($0.name) && !repeated.contains($0.name) }) {
      throw S3Error(.malformedXML, "\(name) cannot hold \(other.name.quoted)")
    }
    if let twice = single.first(where: { all($0).count > 1 }) {
      throw S3Error(.malformedXML, "\(name) has more than one \(twice)")
    }
  }

  /// Checks a document's root: its name must be one of `names`, and it may hold only the children in `single`, once
  /// each.
  func check(isNamed names: [String], holdsOnly single: [String]) throws(S3Error) {
    guard names.contains(name) else { throw S3Error(.malformedXML, "the document is not a \(names[0])") }
    try check(holdsOnly: single)
  }

  /// Returns the meaning of the named child's text, or nil if there is no such child.
  func choice<Meaning>(_ name: String, _ meanings: [String: Meaning]) throws(S3Error) -> Meaning? {
    guard let word = try leaf(name)?.trimmedText else { return nil }
    guard let meaning = meanings[word] else {
      throw S3Error(.malformedXML, "\(name) must be \(meanings.keys.sorted().joined(separator: " or "))")
    }
    return meaning
  }

  /// Returns the children with the given name. Throws if any of them has children of its own.
  func leaves(_ name: String) throws(S3Error) -> [XMLElement] {
    let found = all(name)
    guard found.allSatisfy(\.children.isEmpty) else { throw S3Error(.malformedXML, "\(name) must hold text alone") }
    return found
  }

  func leaf(_ name: String) throws(S3Error) -> XMLElement? { try leaves(name).first }

  func number(_ name: String, in range: ClosedRange<Int>) throws(S3Error) -> Int? {
    guard let text = try leaf(name)?.trimmedText else { return nil }
    return try S3Query.number(text, name, in: range)
  }

  func boolean(_ name: String) throws(S3Error) -> Bool? {
    guard let text = try leaf(name)?.trimmedText else { return nil }
    guard let truth = Bool(text) else { throw S3Error(.malformedXML, "\(name) is neither true nor false") }
    return truth
  }
}
