import ArgumentParser
import KVCore

/// The options of `kvctl rule set`, one for each kind of rule that the command can set.
struct RuleOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("Delete values this long after they were stored, such as 7d or 90s.", valueName: "time"))
  var expire: String?

  @Option(
    help: ArgumentHelp(
      "Keep replaced and deleted values for this long, such as 7d, for kvctl undo and undelete.", valueName: "time"))
  var keep: String?

  @Option(
    help: ArgumentHelp(
      "Refuse writes once values, old versions and unfinished uploads reach this quota, such as 500G.",
      valueName: "size"))
  var quota: String?

  @Flag(
    name: .customLong("public"), help: "Let every client read values without an access key. Listing still needs one.")
  var isPublic = false

  @Option(
    help: ArgumentHelp(
      "Let scripts of these sites make requests, such as https://app.example.com, separated by commas; or *.",
      valueName: "list"))
  var origins: String?

  func validate() throws {
    if expire == nil, keep == nil, quota == nil, !isPublic, origins == nil {
      throw ValidationError("name a rule: --keep, --expire, --quota, --public or --origins")
    }
  }

  /// Parses the options that were given. The expiry, if there is one, is the first element.
  func effects() throws(CommandError) -> [PrefixRule.Effect] {
    var effects: [PrefixRule.Effect] = []
    if let expire {
      effects.append(.expiry(try CommandError.parsingArgument("--expire", expire, Expiry.init(parsingSpan:))))
    }
    if let keep {
      effects.append(.keep(seconds: try CommandError.parsingArgument("--keep", keep, Expiry.seconds(withUnit:))))
    }
    if let quota {
      effects.append(.quota(bytes: try CommandError.parsingArgument("--quota", quota, QuotaRule.bytes(in:))))
    }
    if isPublic { effects.append(.publicAccess(PublicAccess([.read]))) }
    if let origins {
      effects.append(.origins(try CommandError.parsingArgument("--origins", origins, AllowedOrigins.init(parsing:))))
    }
    return effects
  }
}

/// The flags of `kvctl rule remove`, one for each kind of rule that the command can remove.
struct RuleKindFlags: ParsableArguments {
  @Flag(help: "Remove its expiry.")
  var expire = false

  @Flag(name: .customLong("public"), help: "Remove its public access.")
  var isPublic = false

  @Flag(help: "Remove its quota.")
  var quota = false

  @Flag(help: "Remove its origins.")
  var origins = false

  @Flag(help: "Remove its keep rule, and with it the old versions.")
  var keep = false

  @Flag(help: "Remove its rule that only a follower writes there; see also kvctl unfollow.")
  var follow = false

  /// The kinds that were named. An empty set stands for all kinds.
  var kinds: Set<PrefixRule.Kind> {
    let named: [(isGiven: Bool, kind: PrefixRule.Kind)] = [
      (expire, .expiry), (isPublic, .publicAccess), (quota, .quota), (origins, .origins), (keep, .keep),
      (follow, .following),
    ]
    return Set(named.filter(\.isGiven).map(\.kind))
  }
}
