import KVCore
import KVHTTP

/// The rules of one bucket: those whose prefix begins with its name and a slash, whether S3 or kvctl has set them.
package struct S3BucketRules: Sendable {
  /// How the IDs begin under which rules of kvctl are shown. Such an ID stands for what S3's document cannot say.
  static let kvctlMark = "kvctl:"

  package let bucket: String
  /// The bucket's name and a slash.
  package let prefix: [UInt8]

  package init(of bucket: String) { (self.bucket, prefix) = (bucket, Array("\(bucket)/".utf8)) }

  package func contains(_ rule: PrefixRule) -> Bool { rule.prefix.starts(with: prefix) }

  /// The bucket's rules, in their order.
  package func all(in settings: SharedSettings) -> [PrefixRule] { settings.rules.filter(contains) }

  /// Whether a rule goes before its bucket does. Versioning goes after it. A rule to keep values stays: otherwise a client could
  /// empty the bucket, delete it, and have what was kept expire. A size stays too, or that client could lift its own.
  package func goesWithBucket(_ rule: PrefixRule) -> Bool {
    contains(rule) && rule.keepSeconds == nil && rule.versioning == nil && rule.size == nil
  }

  package func removeAll(from settings: inout SharedSettings) { settings.replaceRules(where: goesWithBucket, by: []) }

  /// The rules that open keys of the bucket to all clients. That includes rules whose prefix is shorter than the bucket's.
  package func openings(in settings: SharedSettings) -> [PublicAccess] {
    settings.rules.filter { $0.overlaps(prefix) }.compactMap(\.publicAccess)
  }

  /// The prefix of a rule as S3 names it: without the bucket, and as far as XML can hold it.
  func shownPrefix(of rule: PrefixRule) -> String {
    let scalars = String(decoding: rule.prefix.dropFirst(prefix.count), as: UTF8.self).unicodeScalars
    return String(
      String.UnicodeScalarView(scalars.map { ControlCharacters.isAbsentFromXML($0.value) ? "\u{FFFD}" : $0 }))
  }

  /// The prefix of a rule for the keys of the bucket that begin so.
  func prefix(_ rest: String) throws(S3Error) -> [UInt8] {
    guard prefix.count + rest.utf8.count <= Key.bytesMax else {
      throw S3Error(
        .invalidArgument, "the bucket's name and a prefix have more than \(Key.bytesMax - 1) bytes together")
    }
    return prefix + rest.utf8
  }

  /// The ID of a rule of kvctl: what is special about it, and its prefix, which is shortened if it does not fit.
  func kvctlID(of rule: PrefixRule, saying words: [String] = []) -> String {
    let id =
      Array((Self.kvctlMark + words.map { "\($0):" }.joined()).utf8)
      + PercentCoding.encode(Array(rule.prefix.dropFirst(prefix.count)))
    guard id.count > PrefixRule.nameBytesMax else { return String(decoding: id, as: UTF8.self) }
    // It only tells the rules of one bucket apart.
    let hash = FNV1a.hash(id)
    return "\(String(decoding: id.prefix(PrefixRule.nameBytesMax - 17), as: UTF8.self)):\(String(hash, radix: 16))"
  }

  /// The ID that a client has given a rule; nil if it has given none.
  static func name(_ text: String?) throws(S3Error) -> String? {
    guard let text, !text.isEmpty else { return nil }
    guard text.utf8.count <= PrefixRule.nameBytesMax else {
      throw S3Error(argument: "ID", text, "the ID of a rule has more than \(PrefixRule.nameBytesMax) bytes")
    }
    return text
  }

  /// Why a rule cannot be taken whose ID is that of a rule of kvctl.
  static func staleID(_ id: String) -> S3Error {
    S3Error(
      argument: "ID", id,
      "the ID \(id.quoted) stands for a rule of kvctl that this bucket does not have; "
        + "get the configuration again, or choose an ID that does not begin with \(kvctlMark)")
  }
}

extension String {
  /// A client's text for the message of an error.
  var quoted: String { HTTPSyntaxError.quote(Array(utf8).span) }
}

/// Strict reading, for documents in which an element that is overlooked would delete or open more than was meant.
extension XMLElement {
  /// Fails unless the element holds nothing but these, and the first kind at most once each.
  func check(holdsOnly single: [String], repeated: [String] = []) throws(S3Error) {
    guard word.isEmpty else { throw S3Error(.malformedXML, "\(name) must hold elements, not text") }
    if let other = children.first(where: { !single.contains($0.name) && !repeated.contains($0.name) }) {
      throw S3Error(.malformedXML, "\(name) cannot hold \(other.name.quoted)")
    }
    if let twice = single.first(where: { all($0).count > 1 }) {
      throw S3Error(.malformedXML, "\(name) has more than one \(twice)")
    }
  }

  /// The same for a whole document, whose root has one of those names.
  func check(isNamed names: [String], holdsOnly single: [String]) throws(S3Error) {
    guard names.contains(name) else { throw S3Error(.malformedXML, "the document is not a \(names[0])") }
    try check(holdsOnly: single)
  }

  /// What the word in an element stands for; nil if there is no such element.
  func choice<Meaning>(_ name: String, _ meanings: [String: Meaning]) throws(S3Error) -> Meaning? {
    guard let word = try leaf(name)?.word else { return nil }
    guard let meaning = meanings[word] else {
      throw S3Error(.malformedXML, "\(name) must be \(meanings.keys.sorted().joined(separator: " or "))")
    }
    return meaning
  }

  /// Those of that name, which must hold text alone.
  func leaves(_ name: String) throws(S3Error) -> [XMLElement] {
    let found = all(name)
    guard found.allSatisfy(\.children.isEmpty) else { throw S3Error(.malformedXML, "\(name) must hold text alone") }
    return found
  }

  func leaf(_ name: String) throws(S3Error) -> XMLElement? { try leaves(name).first }

  func number(_ name: String, in range: ClosedRange<Int>) throws(S3Error) -> Int? {
    guard let text = try leaf(name)?.word else { return nil }
    return try S3Query.number(text, name, in: range)
  }

  func truth(_ name: String) throws(S3Error) -> Bool? {
    guard let text = try leaf(name)?.word else { return nil }
    guard let truth = Bool(text) else { throw S3Error(.malformedXML, "\(name) is neither true nor false") }
    return truth
  }
}
