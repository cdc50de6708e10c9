import KVHTTP

/// A setting that applies to all keys with a prefix, on every host and in every dialect.
///
/// This file contains what all kinds of rules have in common. `RuleDefinition` describes what each kind provides.
package struct PrefixRule: Equatable, Sendable {
  /// The maximum length of a name, as in S3.
  package static let nameBytesMax = 255

  /// The prefix is never empty. For a bucket's rule, it begins with the bucket's name and a slash.
  package var prefix: [UInt8]
  /// The ID that an S3 client gave the rule; nil for a rule from `kvctl rule set`.
  package var name: String?
  package var effect: Effect

  package init(prefix: [UInt8], name: String? = nil, _ effect: Effect) {
    (self.prefix, self.name, self.effect) = (prefix, name, effect)
  }

  /// Returns whether the rule applies to some keys that begin with `other`.
  package func overlaps(_ other: [UInt8]) -> Bool { prefix.overlaps(prefix: other) }
}

/// How rules are shown.
extension PrefixRule {
  /// Describes the effect for people, in characters that are safe for a terminal.
  package var text: String { PrintableText.escape(Array(effect.definition.text.utf8)) }

  /// Describes the effect for JSON responses and the stored history, in characters that are safe for a terminal.
  var recordedText: String { PrintableText.escape(Array(effect.definition.recordedText.utf8)) }

  /// Returns the rule's entry in the response to `GET /?rules`. `use` is the current usage if the rule is a quota.
  package func json(with use: QuotaUsage? = nil) -> JSONObject {
    var object = JSONObject()
    object.add("prefix", String(decoding: PercentCoding.encode(prefix), as: UTF8.self))
    object.add("kind", kind.rawValue)
    object.add("text", recordedText + (use?.ruleTextSuffix ?? ""))
    if let name { object.add("name", name) }
    effect.definition.addFields(to: &object)
    use?.addFields(to: &object)
    return object
  }
}

/// How rules are stored. docs/internals/formats.md specifies the format.
extension PrefixRule {
  func write(to writer: inout ByteWriter) {
    let definition = effect.definition
    writer.write(prefix)
    writer.write(name) { $0.write($1) }
    writer.write(definition.code)
    definition.write(to: &writer)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    try self.init(reading: &reader, ofKinds: Kind.allCases)
  }

  init(reading reader: inout ByteReader, ofKinds kinds: [Kind]) throws(ByteReader.Malformed) {
    prefix = try reader.bytes(max: Key.bytesMax)
    guard !prefix.isEmpty, !Key.isReserved(prefix) else {
      throw ByteReader.Malformed("a rule for all keys, or for those of the nodes")
    }
    name = try reader.optional { reader throws(ByteReader.Malformed) in try reader.word() }
    let code = try reader.byte()
    guard let kind = kinds.first(where: { $0.definition.codes.contains(code) }) else {
      throw ByteReader.Malformed("a rule of kind \(code)")
    }
    effect = try kind.definition.init(reading: &reader, code: code).effect
  }
}

extension PrefixRule.Kind {
  /// The kinds that `kvctl rule` sets and removes. Only S3 sets the others.
  package static let removable = Set(allCases.filter { $0.definition is any SettableRule.Type })
}

/// How rules are set by query parameters.
extension PrefixRule.Effect {
  private static var settableKinds: [any SettableRule.Type] {
    PrefixRule.Kind.allCases.compactMap { $0.definition as? any SettableRule.Type }
  }

  /// The query parameters that set rules, as error messages show them.
  package static var usages: [String] { settableKinds.map { $0.usage } }

  /// Parses a query parameter of `PUT /?rules`. Returns nil if no kind of rule has such a parameter.
  package init?(parameter name: String, value: String) throws(SettingError) {
    for kind in Self.settableKinds {
      guard let rule = try kind.init(parameter: name, value: value) else { continue }
      self = rule.effect
      return
    }
    return nil
  }

  /// The query parameter that sets this effect, before percent-encoding. The kind must be one of `Kind.removable`.
  package var parameter: (name: String, value: String?) {
    guard let rule = definition as? any SettableRule else { preconditionFailure("only S3 sets this kind of rule") }
    return rule.parameter
  }
}

extension [UInt8] {
  /// Returns whether some key begins with both this prefix and `other`.
  package func overlaps(prefix other: [UInt8]) -> Bool { starts(with: other) || other.starts(with: self) }
}
