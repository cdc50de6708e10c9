import KVCore

/// A canned ACL that a bucket can have. Objects have no ACLs of their own, so it holds for all of them.
package enum S3BucketACL: String, CaseIterable, Sendable {
  case `private`
  case publicRead = "public-read"
  case publicReadWrite = "public-read-write"

  /// Nil for an ACL that rules cannot express.
  package init?(canned name: String) {
    self.init(rawValue: ["", "bucket-owner-read", "bucket-owner-full-control"].contains(name) ? "private" : name)
  }

  fileprivate var permissions: Set<Permission> {
    switch self {
    case .private: []
    case .publicRead: [.read, .list]
    case .publicReadWrite: [.read, .list, .write, .delete]
    }
  }
}

extension S3BucketRules {
  package func acl(in settings: SharedSettings) -> S3BucketACL {
    guard let access = all(in: settings).compactMap(\.publicAccess).first(where: \.isFromCannedACL) else {
      return .private
    }
    return access.permissions.contains(.write) ? .publicReadWrite : .publicRead
  }

  package func setACL(_ acl: S3BucketACL, in settings: inout SharedSettings) {
    let rule = PrefixRule(prefix: prefix, .publicAccess(PublicAccess(acl.permissions, isFromCannedACL: true)))
    settings.replaceRules(
      where: { contains($0) && $0.publicAccess?.isFromCannedACL == true }, by: acl == .private ? [] : [rule])
  }
}

/// The mechanisms through which a bucket is public, or is blocked from being made public.
package struct S3PublicAccessMechanisms: OptionSet, Sendable {
  package static let byACL = S3PublicAccessMechanisms(rawValue: 1)
  package static let byPolicy = S3PublicAccessMechanisms(rawValue: 2)

  package let rawValue: Int

  package init(rawValue: Int) { self.rawValue = rawValue }

  /// Determines how a bucket is public. Access through `Anonymous=` or an open cluster counts as both mechanisms.
  package init(of bucket: S3BucketRules, _ settings: SharedSettings, configured: Grants) {
    let isOpen = PublicAccess.grantablePermissions.contains { configured.permitAny($0, below: bucket.prefix) }
    self.init(
      isOpen
        ? [.byACL, .byPolicy]
        : bucket.publicAccessRules(in: settings).map { $0.isFromCannedACL ? Self.byACL : .byPolicy })
  }

  private init(_ ways: [S3PublicAccessMechanisms]) { self = ways.reduce([]) { $0.union($1) } }

  /// The response to GetBucketPolicyStatus.
  package var document: [UInt8] { XMLWriter.document("PolicyStatus") { $0.element("IsPublic", !isEmpty) } }
}

/// A bucket's PublicAccessBlock: which of S3's calls must not make it public.
package struct S3PublicAccessBlock: Equatable, Sendable {
  /// The four settings, in the order of their bits in `bits`.
  private static let switches: [(name: String, element: XMLWriter.Name, blocks: S3PublicAccessMechanisms)] = [
    ("BlockPublicAcls", "BlockPublicAcls", .byACL), ("IgnorePublicAcls", "IgnorePublicAcls", .byACL),
    ("BlockPublicPolicy", "BlockPublicPolicy", .byPolicy),
    ("RestrictPublicBuckets", "RestrictPublicBuckets", .byPolicy),
  ]

  /// The settings as a bit mask, which is stored with the bucket.
  let bits: Int

  init(bits: Int) { self.bits = bits }

  package init(_ document: XMLElement) throws(S3Error) {
    guard document.name == "PublicAccessBlockConfiguration" else {
      throw S3Error(.malformedXML, "the document is not a PublicAccessBlockConfiguration")
    }
    try document.check(holdsOnly: Self.switches.map(\.name))
    var bits = 0
    for (index, each) in Self.switches.enumerated() where try document.boolean(each.name) == true { bits |= 1 << index }
    self.bits = bits
  }

  package var blocked: S3PublicAccessMechanisms {
    Self.switches.enumerated().filter { isSet($0.offset) }.reduce([]) { $0.union($1.element.blocks) }
  }

  private func isSet(_ index: Int) -> Bool { bits >> index & 1 == 1 }

  /// Returns the response to GetPublicAccessBlock. A block that kvctl or the configuration has bypassed is reported as
  /// off.
  package func document(_ openness: S3PublicAccessMechanisms) -> [UInt8] {
    XMLWriter.document("PublicAccessBlockConfiguration") { writer in
      for (index, each) in Self.switches.enumerated() {
        writer.element(each.element, isSet(index) && openness.isDisjoint(with: each.blocks))
      }
    }
  }
}
