/// The list of all kinds of rules. The switches have no default case, so the compiler rejects an incomplete new kind.
extension PrefixRule {
  /// The effect of a rule on the keys with its prefix. The type in `definition` documents each case.
  package enum Effect: Equatable, Sendable {
    case expiry(Expiry)
    case keep(seconds: Int)
    case quota(bytes: Int)
    case publicAccess(PublicAccess)
    case denial(PublicAccess)
    case origins(AllowedOrigins)
    case versioning(BucketVersioning)
    case following(Following)
    case temporaryKeep(TemporaryKeep)

    var definition: any RuleDefinition {
      switch self {
      case .expiry(let expiry): expiry
      case .keep(let seconds): KeepRule(seconds: seconds)
      case .quota(let bytes): QuotaRule(bytes: bytes)
      case .publicAccess(let access): access
      case .denial(let access): PublicDenial(access: access)
      case .origins(let origins): origins
      case .versioning(let versioning): versioning
      case .following(let following): following
      case .temporaryKeep(let rule): rule
      }
    }
  }

  /// The kinds of rules, in the order in which messages list them. Clients rely on the raw values.
  package enum Kind: String, CaseIterable, Sendable {
    case expiry
    case keep
    case quota = "size"
    case publicAccess = "public"
    case denial = "not-public"
    case origins
    case versioning
    case following = "follow"
    case temporaryKeep = "temporary-keep"

    var definition: any RuleDefinition.Type {
      switch self {
      case .expiry: Expiry.self
      case .keep: KeepRule.self
      case .quota: QuotaRule.self
      case .publicAccess: PublicAccess.self
      case .denial: PublicDenial.self
      case .origins: AllowedOrigins.self
      case .versioning: BucketVersioning.self
      case .following: Following.self
      case .temporaryKeep: TemporaryKeep.self
      }
    }
  }

  package var kind: Kind {
    switch effect {
    case .expiry: .expiry
    case .keep: .keep
    case .quota: .quota
    case .publicAccess: .publicAccess
    case .denial: .denial
    case .origins: .origins
    case .versioning: .versioning
    case .following: .following
    case .temporaryKeep: .temporaryKeep
    }
  }
}
