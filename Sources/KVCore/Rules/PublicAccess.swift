import KVHTTP

/// The rule that grants permissions for a prefix to every client, without an access key.
package struct PublicAccess: Hashable, Sendable {
  /// The permissions that can be granted to every client.
  package static let grantablePermissions: Set<Permission> = [.read, .create, .write, .delete, .list]

  /// A non-empty subset of `grantablePermissions`.
  package var permissions: Set<Permission>
  /// Whether the rule comes from a bucket's canned ACL, which S3 sets and resets independently of the bucket's policy.
  package var isFromCannedACL: Bool
  /// The pattern that the rest of a key must match; nil for all keys. A rule that allows listing has no pattern.
  package var pattern: KeyPattern?
  /// Whether the rule applies to reading or listing the old versions that S3 shows, instead of to current values.
  package var appliesToOldVersions = false

  /// Whether the rule fits the shorter stored form.
  var isPlain: Bool { pattern == nil && !appliesToOldVersions }

  package init(_ permissions: Set<Permission>, isFromCannedACL: Bool = false) {
    (self.permissions, self.isFromCannedACL) = (permissions, isFromCannedACL)
  }
}

extension PrefixRule {
  package var publicAccess: PublicAccess? { if case .publicAccess(let access) = effect { access } else { nil } }
  /// Whether the rule is part of a bucket's policy, as S3 clients see it.
  package var isFromBucketPolicy: Bool { (publicAccess ?? denial)?.isFromCannedACL == false }
}

extension PublicAccess: RuleDefinition {
  private static let plainCode: UInt8 = 2
  private static let patternCode: UInt8 = 7
  static let codes = [plainCode, patternCode]

  var code: UInt8 { isPlain ? Self.plainCode : Self.patternCode }
  var effect: PrefixRule.Effect { .publicAccess(self) }

  func write(to writer: inout ByteWriter) { write(to: &writer, isPlain: isPlain) }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    try self.init(reading: &reader, isPlain: code == Self.plainCode)
  }

  var text: String { "public: \(scopeText)" }

  func addFields(to object: inout JSONObject) {
    object.add("permissions", names.joined(separator: ","))
    if let pattern { object.add("pattern", pattern.text) }
  }
}

extension PublicAccess: SettableRule {
  static let usage = "public"

  init?(parameter name: String, value: String) {
    guard name == "public", value.isEmpty else { return nil }
    self.init([.read])
  }

  var parameter: (name: String, value: String?) { ("public", nil) }
}

/// The coding and the text that `PublicDenial` shares.
extension PublicAccess {
  func write(to writer: inout ByteWriter, isPlain: Bool) {
    writer.write(names) { $0.write($1) }
    writer.write(isFromCannedACL)
    guard !isPlain else { return }
    writer.write(pattern) { $1.write(to: &$0) }
    writer.write(appliesToOldVersions)
  }

  init(reading reader: inout ByteReader, isPlain: Bool) throws(ByteReader.Malformed) {
    let names = try reader.words()
    let permissions = Set(names.compactMap(Permission.init)).intersection(PublicAccess.grantablePermissions)
    guard !names.isEmpty, permissions.count == names.count else {
      throw ByteReader.Malformed("permissions that cannot be public")
    }
    self.init(permissions, isFromCannedACL: try reader.bool())
    guard !isPlain else { return }
    (pattern, appliesToOldVersions) = (try reader.optional(KeyPattern.init(reading:)), try reader.bool())
  }

  /// The names of the permissions, in their usual order.
  private var names: [String] { Permission.allCases.filter(permissions.contains).map(\.rawValue) }

  /// Describes the permissions and the keys to which they apply.
  var scopeText: String {
    let keys = pattern.map { $0 == .emptySuffix ? ", only this key" : ", if followed by \($0.text)" }
    return names.joined(separator: ", ") + (appliesToOldVersions ? " old versions" : "") + (keys ?? "")
  }
}
