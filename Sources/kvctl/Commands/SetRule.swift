import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl rule set`.
struct SetRule: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Set rules for all keys with a prefix, on all hosts.",
    discussion: """
      Each option replaces the prefix's rule of that kind; the others stay. Before it sets an expiry or shortens \
      a keep rule, it shows how much would be deleted at once and asks for confirmation; if standard input is not a \
      terminal, --yes is required.
      """)

  @OptionGroup var prefix: RuleCommand.Prefix

  @Option(
    help: ArgumentHelp("Delete values this long after they were stored, such as 7d or 90s.", valueName: "time"))
  var expire: String?

  @Option(
    help: ArgumentHelp(
      "Keep replaced and deleted values for this long, such as 7d, for kvctl undo and undelete.", valueName: "time"))
  var keep: String?

  @Option(
    help: ArgumentHelp(
      "Refuse writes once values, old versions and unfinished uploads have this size, such as 500G.", valueName: "size")
  )
  var size: String?

  @Flag(name: .customLong("public"), help: "Let every client read the values without a key. Listing still needs one.")
  var isPublic = false

  @Option(
    help: ArgumentHelp(
      "Let scripts of these sites make requests, such as https://app.example.com, separated by commas; or *.",
      valueName: "list"))
  var origins: String?

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Show the rules, and what would be deleted at once; change nothing.")
  var dryRun = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func validate() throws {
    if expire == nil, keep == nil, size == nil, !isPublic, origins == nil {
      throw ValidationError("name a rule: --keep, --expire, --size, --public or --origins")
    }
  }

  func run() throws {
    try ending { () throws(CommandError) in
      let (prefix, effects, nodes) = (try prefix.parse(), try effects(), try nodeOptions.load())
      let (asks, dryRun, showsProgress) = (!yes && !dryRun, dryRun, !progress.isOff)
      let (rules, shown) = (effects.map { PrefixRule(prefix: prefix, $0) }, PrintableText.escape(prefix))
      Slips.warn([
        Slips.of(prefix: prefix), Slips.of(span: expire, option: "--expire"), Slips.of(span: keep, option: "--keep"),
      ])
      try Runtime.run { () async throws(CommandError) in
        await PrefixReach(prefix, nodes).report()
        if case .after(let seconds) = rules.first?.expiry?.moment {
          try await Self.announce(prefix, olderThanSeconds: seconds, asks: asks, nodes, showsProgress: showsProgress)
        }
        if let seconds = rules.compactMap(\.keepSeconds).first {
          Process.writeError(
            "kvctl: replaced and deleted values are to stay for \(Quantity.spanInWords(seconds: seconds))\n")
          try await KeepQuestion(prefix: prefix, seconds: seconds, asks: asks).ask(nodes)
        }
        let question = SettingsQuestion(nodes)
        if !dryRun { try await question.change(.setRules(prefix: prefix, effects)) }
        try await question.tellOfWiderRules(than: prefix, Set(rules.map(\.kind)).intersection([.expiry, .keep, .size]))
        if !dryRun, rules.contains(where: { $0.kind == .size }) { await Self.warnIfNearlyFull(prefix, nodes) }
        try StandardOutput().write(rules.map { "\(shown): \(dryRun ? "would be set: " : "")\($0.text)\n" }.joined())
      }
    }
  }

  /// The expiry comes first.
  private func effects() throws(CommandError) -> [PrefixRule.Effect] {
    var effects: [PrefixRule.Effect] = []
    if let expire { effects.append(.expiry(try CommandError.reading("--expire", expire, Expiry.init(parsingSpan:)))) }
    if let keep { effects.append(.keep(seconds: try CommandError.reading("--keep", keep, Expiry.seconds(withUnit:)))) }
    if let size { effects.append(.size(bytes: try CommandError.reading("--size", size, PrefixSize.bytes(in:)))) }
    if isPublic { effects.append(.publicAccess(PublicAccess([.read]))) }
    if let origins {
      effects.append(.origins(try CommandError.reading("--origins", origins, AllowedOrigins.init(parsing:))))
    }
    return effects
  }

  /// The rule is set whatever becomes of this.
  private static func warnIfNearlyFull(_ prefix: [UInt8], _ nodes: Nodes) async {
    guard let use = try? await PrefixRules.read(nodes).sizes.first(where: { $0.size.prefix == prefix }),
      use.isNearlyFull
    else { return }
    Process.writeError("kvctl: warning: \(use.text) already; nothing is deleted, but writes beyond it are refused\n")
  }

  /// Says what would be deleted at once. A key that may set rules need not be allowed to list, so a failure only ends a question.
  private static func announce(
    _ prefix: [UInt8], olderThanSeconds seconds: Int, asks: Bool, _ nodes: Nodes, showsProgress: Bool
  ) async throws(CommandError) {
    let (progress, limit) = (
      ProgressBar("LIST", isWanted: showsProgress),
      HTTPDate(secondsSince1970: max(HTTPDate.now.secondsSince1970 - seconds, 0)).timestamp
    )
    let counted = await Result(of: { () async throws(CommandError) in
      try await KeyListing(ListRequest(prefix: prefix), nodes).total(progress) { $0.time ?? "" <= limit }
    })
    progress.end()
    let text: String
    switch counted {
    case .success(let sum):
      text =
        "\(Quantity.values(sum.values)) (\(Quantity.bytes(sum.bytes))) below \(PrintableText.escape(prefix)) would be deleted at once"
    case .failure(let error):
      if asks { throw CommandError(error.status, "\(error.message); add --yes to set the expiry without a count") }
      text = "what would be deleted at once cannot be counted: \(error.message)"
    }
    try Confirmation.announce(
      "values are to be deleted \(Quantity.spanInWords(seconds: seconds)) after they were stored; \(text)", asks: asks,
      "Set the expiry?", orElse: "nothing was set")
  }
}
