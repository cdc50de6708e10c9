import KVHTTP

/// A kind of operation that a client can be allowed to perform.
package enum Permission: String, Sendable, CaseIterable {
  /// GET and HEAD.
  case read
  /// PUT to a key that has no value yet. Existing values cannot be changed.
  case create
  /// PUT, whether there is a value already or not.
  case write
  /// DELETE, and DEL.
  case delete
  /// Listing keys.
  case list
  /// Reading the status of nodes and the layout.
  case status
  /// Setting rules by prefix and, if the permission is not confined to a prefix, creating and revoking access keys.
  case manage
  /// Removing versions permanently, lifting legal holds, and bypassing governance retention.
  case purge

  /// Whether the permission applies to keys, and can therefore be confined to a prefix.
  var isAboutKeys: Bool { self != .status }

  /// This permission and the ones that it includes: `write` includes `create`.
  package var implied: Set<Permission> { self == .write ? [.write, .create] : [self] }
}

/// The authorization that a request requires: a permission for one key, or for all keys with a prefix.
package struct RequiredPermission: Equatable, Sendable {
  package let permission: Permission
  /// The key or the prefix. Empty if the request concerns no key or all keys.
  package let keyOrPrefix: [UInt8]

  /// By default the requirement concerns no key or all keys.
  package init(_ permission: Permission, keyOrPrefix: [UInt8] = []) {
    (self.permission, self.keyOrPrefix) = (permission, keyOrPrefix)
  }
}

extension Request {
  /// The authorization that this request requires. Nil for requests that any client may send, such as a load balancer's
  /// health check, and for messages between nodes.
  package var requiredPermission: RequiredPermission? {
    switch self {
    case .value(let request): RequiredPermission(request.operation.permission, keyOrPrefix: request.key.bytes)
    case .upload(let request): RequiredPermission(.create, keyOrPrefix: request.key.bytes)
    case .list(let request): RequiredPermission(.list, keyOrPrefix: request.prefix)
    case .node(.status, _), .node(.cluster, _), .node(.history, _), .node(.layout, _), .node(.owners, _),
      .node(.page, _), .node(.bundle, _), .node(.slots, _):
      RequiredPermission(.status)
    case .node(.pass(let key, _), _), .node(.parts(let key), _): RequiredPermission(.read, keyOrPrefix: key.bytes)
    case .node(.leftovers(let request), _):
      RequiredPermission(request.freesSpace ? .delete : .list, keyOrPrefix: request.prefix)
    case .settings(let request): request.requiredPermission
    case .versions(let request): request.requiredPermissions.first
    case .node(.health, _), .node(.reach, _), .node(.welcome, _), .node(.methods, _), .node(.methodsOfNode, _),
      .message:
      nil
    }
  }
}

extension Operation {
  fileprivate var permission: Permission {
    switch self {
    case .get, .head: .read
    case .put: .create
    case .delete: .delete
    }
  }
}

/// A set of permissions for the keys that begin with a prefix.
package struct Grant: Sendable, Equatable {
  /// The permitted operations; not empty.
  package fileprivate(set) var permissions: Set<Permission>
  /// The prefix of the keys that the grant covers; empty for all keys.
  package let prefix: [UInt8]
  /// The pattern that the rest of the key must match, or nil to match anything. Only public rules have a pattern.
  private var pattern: KeyPattern?
  /// Whether the grant comes from a public rule, so that denials restrict it.
  fileprivate var isPublic = false

  /// Traps if a permission that does not apply to keys is given a prefix.
  package init(_ permissions: Set<Permission>, prefix: [UInt8] = []) {
    precondition(prefix.isEmpty || permissions.allSatisfy(\.isAboutKeys), "status has no keys")
    (self.permissions, self.prefix) = (Self.includingImplied(permissions), prefix)
  }

  /// Creates the grant for the access that a public rule allows or a denial excludes.
  init(_ access: PublicAccess, prefix: [UInt8]) {
    self.init(access.permissions, prefix: prefix)
    (pattern, isPublic) = (access.pattern, true)
  }

  fileprivate func covers(_ need: RequiredPermission) -> Bool {
    permissions.contains(need.permission) && need.keyOrPrefix.starts(with: prefix)
      && pattern?.matches(need.keyOrPrefix.dropFirst(prefix.count)) != false
  }

  private static func includingImplied(_ permissions: Set<Permission>) -> Set<Permission> {
    Set(permissions.flatMap(\.implied))
  }

  /// Reads `read,write:backup/`.
  fileprivate init(parsing word: Substring) throws(SettingError) {
    let colon = word.firstIndex(of: ":")
    var permissions: Set<Permission> = []
    for name in word[..<(colon ?? word.endIndex)].split(separator: ",", omittingEmptySubsequences: false) {
      if name.lowercased() == "all" {
        permissions.formUnion(Permission.allCases.filter { colon == nil || $0.isAboutKeys })
      } else if let permission = Permission(rawValue: name.lowercased()) {
        permissions.insert(permission)
      } else {
        throw Grants.expected
      }
    }
    guard colon == nil || permissions.allSatisfy(\.isAboutKeys) else {
      throw SettingError(expected: "status without a prefix, for it is about no key")
    }
    let text = colon.map { Array(word[$0...].dropFirst().utf8) } ?? []
    do throws(HTTPSyntaxError) { prefix = try PercentCoding.decode(text.span) } catch {
      throw SettingError(expected: "a prefix percent-encoded as in a path")
    }
    guard prefix.count <= Key.bytesMax else {
      throw SettingError(expected: "a prefix of at most \(Key.bytesMax) bytes, as no key is longer")
    }
    self.permissions = Self.includingImplied(permissions)
  }

  /// The grant in the syntax that `init(parsing:)` accepts.
  fileprivate var text: String {
    // `write` includes `create`, and `all` is used where possible.
    let reported = permissions.contains(.write) ? permissions.subtracting([.create]) : permissions
    let isAll = permissions == Set(Permission.allCases.filter { prefix.isEmpty || $0.isAboutKeys })
    let names = isAll ? "all" : Permission.allCases.filter(reported.contains).map(\.rawValue).joined(separator: ",")
    return prefix.isEmpty ? names : "\(names):\(String(decoding: PercentCoding.encode(prefix), as: UTF8.self))"
  }
}

/// The complete permissions of a client. docs/access.md describes the syntax.
package struct Grants: Sendable, Equatable, CustomStringConvertible {
  /// The maximum number of grants in one parsed text.
  package static let countMax = 64
  /// All permissions for all keys.
  package static let all = Grants([Grant(Set(Permission.allCases))])
  /// No permissions.
  package static let none = Grants([])

  fileprivate static let expected = SettingError(
    expected:
      "none, or permissions such as read,list or read,write:backup/ "
      + "(read, create, write, delete, list, status, manage, purge or all)")

  private let grants: [Grant]
  /// The permissions and keys that are excluded from the grants of public rules.
  private var denials: [Grant] = []

  /// The prefixes of the grants that are confined to a prefix.
  package var prefixes: [[UInt8]] { grants.map(\.prefix).filter { !$0.isEmpty } }

  /// Combines grants. An operation is allowed if any one grant allows it.
  package init(_ grants: [Grant]) { self.grants = grants }

  /// Combines the grants of public rules with the denials that restrict them.
  init(_ grants: [Grant], except denials: [Grant]) {
    (self.grants, self.denials) = (grants, grants.isEmpty ? [] : denials)
  }

  /// Reads words such as `read,write:backup/`, separated by blanks; `none` stands alone.
  package init(parsing text: String) throws(SettingError) {
    let words = text.split { $0 == " " || $0 == "\t" }
    if words.map({ $0.lowercased() }) == ["none"] {
      grants = []
      return
    }
    guard !words.isEmpty else { throw Self.expected }
    guard words.count <= Self.countMax else { throw SettingError(expected: "at most \(Self.countMax) words") }
    var grants: [Grant] = []
    for word in words { grants.append(try Grant(parsing: word)) }
    self.grants = grants
  }

  /// Returns the union of these grants and `other`.
  package func adding(_ other: Grants) -> Grants {
    grants.isEmpty ? other : Grants(grants + other.grants, except: denials + other.denials)
  }

  /// Returns the grants without a permission that no other one implies.
  package func removing(_ permission: Permission) -> Grants {
    var remaining = grants
    for index in remaining.indices { remaining[index].permissions.remove(permission) }
    return Grants(remaining.filter { !$0.permissions.isEmpty }, except: denials)
  }

  /// Returns whether any grant satisfies `need`. Each grant and each denial is evaluated at most once.
  package func permit(_ need: RequiredPermission) -> Bool {
    if grants.contains(where: { !$0.isPublic && $0.covers(need) }) { return true }
    return grants.contains { $0.isPublic && $0.covers(need) } && !denials.contains { $0.covers(need) }
  }

  /// Returns whether any grant gives `permission` for at least one key with the prefix.
  package func permitAny(_ permission: Permission, below prefix: [UInt8]) -> Bool {
    grants.contains {
      $0.permissions.contains(permission) && prefix.overlaps(prefix: $0.prefix)
    }
  }

  /// The grants in the syntax that `init(parsing:)` accepts.
  package var description: String {
    grants.isEmpty ? "none" : grants.map(\.text).joined(separator: " ")
  }
}
