import KVHTTP

/// What a client may be allowed to do.
package enum Permission: String, Sendable, CaseIterable {
  /// GET and HEAD.
  case read
  /// PUT where there is no value yet: what is there cannot be changed.
  case create
  /// PUT, whether there is a value already or not.
  case write
  /// DELETE, and DEL.
  case delete
  /// To learn which keys there are.
  case list
  /// What nodes tell of themselves and of the layout.
  case status
  /// To set rules by prefix and, if it is not confined to one, to make and revoke access keys.
  case manage
  /// To remove versions for good, to lift legal holds, and to bypass governance.
  case purge

  /// Whether it is about keys, and may be confined to some of them.
  var isAboutKeys: Bool { self != .status }

  /// Itself, and what it includes: a client that may write may create too.
  package var implied: Set<Permission> { self == .write ? [.write, .create] : [self] }
}

/// What a request takes: a permission for a key, or for all keys that begin with a prefix.
package struct Need: Equatable, Sendable {
  /// What is to be done.
  package let permission: Permission
  /// The key, or how the keys begin; empty if it is about no key or about all.
  package let keys: [UInt8]

  /// By default it is about no key, or about all.
  package init(_ permission: Permission, keys: [UInt8] = []) { (self.permission, self.keys) = (permission, keys) }
}

extension Request {
  /// What it takes; nil if any client may ask it, as a balancer that chooses among nodes does, and for what only nodes ask.
  package var need: Need? {
    switch self {
    case .value(let request): Need(request.operation.permission, keys: request.key.bytes)
    case .upload(let request): Need(.create, keys: request.key.bytes)
    case .list(let request): Need(.list, keys: request.prefix)
    case .node(.status, _), .node(.cluster, _), .node(.history, _), .node(.layout, _), .node(.owners, _),
      .node(.page, _), .node(.bundle, _), .node(.slots, _):
      Need(.status)
    case .node(.pass(let key, _), _), .node(.parts(let key), _): Need(.read, keys: key.bytes)
    case .node(.leftovers(let request), _): Need(request.frees ? .delete : .list, keys: request.prefix)
    case .settings(let request): request.need
    case .versions(let request): request.needs.first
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

/// Some permissions for the keys that begin with a prefix.
package struct Grant: Sendable, Equatable {
  /// What is allowed; not empty.
  package let permissions: Set<Permission>
  /// How the keys begin; empty for all keys.
  package let prefix: [UInt8]
  /// What must follow the prefix; nil for anything. Only public rules have one.
  private var pattern: KeyPattern?
  /// What is taken out of it again.
  private var exceptions: [Grant] = []

  /// Traps where a permission that is not about keys is confined to some.
  package init(_ permissions: Set<Permission>, prefix: [UInt8] = []) {
    precondition(prefix.isEmpty || permissions.allSatisfy(\.isAboutKeys), "status has no keys")
    (self.permissions, self.prefix) = (Self.complete(permissions), prefix)
  }

  /// What a public rule gives, or a denial takes.
  init(_ access: PublicAccess, prefix: [UInt8], except exceptions: [Grant] = []) {
    self.init(access.permissions, prefix: prefix)
    (pattern, self.exceptions) = (access.pattern, exceptions)
  }

  fileprivate func covers(_ need: Need) -> Bool {
    permissions.contains(need.permission) && need.keys.starts(with: prefix)
      && pattern?.matches(need.keys.dropFirst(prefix.count)) != false && !exceptions.contains { $0.covers(need) }
  }

  private static func complete(_ permissions: Set<Permission>) -> Set<Permission> {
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
    self.permissions = Self.complete(permissions)
  }

  /// The text that reads back as this grant.
  fileprivate var text: String {
    // Earlier releases know neither create, manage nor purge, but write and all.
    let told = permissions.contains(.write) ? permissions.subtracting([.create]) : permissions
    let isAll = permissions == Set(Permission.allCases.filter { prefix.isEmpty || $0.isAboutKeys })
    let names = isAll ? "all" : Permission.allCases.filter(told.contains).map(\.rawValue).joined(separator: ",")
    return prefix.isEmpty ? names : "\(names):\(String(decoding: PercentCoding.encode(prefix), as: UTF8.self))"
  }
}

/// All that a client may do. docs/access.md has the syntax.
package struct Grants: Sendable, Equatable, CustomStringConvertible {
  /// The most that are given at once.
  package static let countMax = 64
  /// Everything.
  package static let all = Grants([Grant(Set(Permission.allCases))])
  /// Nothing.
  package static let none = Grants([])

  fileprivate static let expected = SettingError(
    expected:
      "none, or permissions such as read,list or read,write:backup/ "
      + "(read, create, write, delete, list, status, manage, purge or all)")

  private let grants: [Grant]

  /// The prefixes to which some are confined.
  package var prefixes: [[UInt8]] { grants.map(\.prefix).filter { !$0.isEmpty } }

  /// Each of them is enough for what it allows.
  package init(_ grants: [Grant]) { self.grants = grants }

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

  /// What either allows.
  package func adding(_ other: Grants) -> Grants { Grants(grants + other.grants) }

  /// Whether one of them allows it.
  package func permit(_ need: Need) -> Bool {
    grants.contains { $0.covers(need) }
  }

  /// Whether one of them allows it for at least one key with the prefix.
  package func permitAny(_ permission: Permission, below prefix: [UInt8]) -> Bool {
    grants.contains {
      $0.permissions.contains(permission) && prefix.overlaps(prefix: $0.prefix)
    }
  }

  /// The text that reads back as these.
  package var description: String {
    grants.isEmpty ? "none" : grants.map(\.text).joined(separator: " ")
  }
}
