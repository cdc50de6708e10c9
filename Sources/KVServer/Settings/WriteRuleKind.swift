import KVCore

/// Describes new rules that change how writes are handled, and that every host must therefore know.
struct WriteRuleKind: Equatable {
  static let versions = WriteRuleKind(name: "versions", keepsVersions: true)

  /// The name of the rules in messages.
  let name: String
  let keepsVersions: Bool
}

extension WriteRuleKind {
  /// Returns nil if none of the rules changes how writes are handled.
  init?(_ effects: [PrefixRule.Effect]) {
    var (name, keepsVersions): (String?, Bool) = (nil, false)
    for effect in effects {
      switch effect {
      case .keep, .versioning: keepsVersions = true
      case .temporaryKeep: (name, keepsVersions) = ("temporary keep rules", true)
      case .following(let rule): name = name ?? (rule.isImport ? "imports" : "second sites")
      case .expiry, .publicAccess, .denial, .origins, .quota: break
      }
    }
    guard name != nil || keepsVersions else { return nil }
    self.init(name: name ?? Self.versions.name, keepsVersions: keepsVersions)
  }
}
