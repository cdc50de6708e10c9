import KVCore

/// One permission for one set of keys, as a clause of a bucket policy or a stored rule allows or denies it.
struct PolicyAccess: Hashable {
  struct Kind: Hashable {
    let permission: Permission
    let isOfVersions: Bool
  }

  let kind: Kind
  let keys: PolicyKeys

  /// Splits the public access or the denial of a rule into its permissions.
  static func all(of access: PublicAccess?, _ rule: PrefixRule) -> [PolicyAccess] {
    guard let access else { return [] }
    let keys = PolicyKeys(prefix: rule.prefix, pattern: access.pattern)
    return access.permissions.map {
      PolicyAccess(kind: Kind(permission: $0, isOfVersions: access.appliesToOldVersions), keys: keys)
    }
  }
}

/// Many `PolicyAccess` values, indexed for comparison with another one.
struct PolicyAccessIndex {
  private let keysByKind: [PolicyAccess.Kind: PolicyKeysIndex]

  init(_ all: [PolicyAccess]) {
    keysByKind = Dictionary(grouping: all, by: \.kind).mapValues { PolicyKeysIndex($0.map(\.keys)) }
  }

  /// Returns whether one member covers the permission for all of `keys`.
  func includes(_ permission: Permission, for keys: PolicyKeys) -> Bool {
    keysByKind.contains { kind, index in kind.permission.implied.contains(permission) && index.contains(keys) }
  }

  /// Returns whether `denial` may restrict a member. A denial for values also applies to their old versions.
  func isRestricted(by denial: PolicyAccess) -> Bool {
    keysByKind.contains { kind, index in
      denial.kind.permission.implied.contains(kind.permission) && (!denial.kind.isOfVersions || kind.isOfVersions)
        && index.overlaps(denial.keys)
    }
  }
}
