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

  @OptionGroup var options: RuleOptions

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Show the rules, and what would be deleted at once; change nothing.")
  var dryRun = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let (prefix, effects, nodes) = (try prefix.parse(), try options.effects(), try nodeOptions.load())
      let (asks, dryRun, showsProgress) = (!yes && !dryRun, dryRun, !progress.isOff)
      let (rules, shown) = (effects.map { PrefixRule(prefix: prefix, $0) }, PrintableText.escape(prefix))
      ArgumentWarnings.warn([
        ArgumentWarnings.of(prefix: prefix), ArgumentWarnings.of(span: options.expire, option: "--expire"),
        ArgumentWarnings.of(span: options.keep, option: "--keep"),
      ])
      try Runtime.run { () async throws(CommandError) in
        await PrefixCoverage(prefix, nodes).report()
        if case .after(let seconds) = rules.first?.expiry?.moment {
          try await Self.announce(prefix, olderThanSeconds: seconds, asks: asks, nodes, showsProgress: showsProgress)
        }
        if let seconds = rules.compactMap(\.keepSeconds).first {
          Process.writeError(
            "kvctl: replaced and deleted values are to stay for \(Quantity.spanInWords(seconds: seconds))\n")
          try await KeepRulePrompt(prefix: prefix, seconds: seconds, asksForConfirmation: asks).ask(nodes)
        }
        let prompt = SettingsClient(nodes)
        if !dryRun { try await prompt.change(.setRules(prefix: prefix, effects)) }
        try await prompt.reportWiderRules(than: prefix, Set(rules.map(\.kind)).intersection([.expiry, .keep, .quota]))
        if !dryRun, rules.contains(where: { $0.kind == .quota }) { await Self.warnIfNearlyFull(prefix, nodes) }
        try StandardOutput().write(rules.map { "\(shown): \(dryRun ? "would be set: " : "")\($0.text)\n" }.joined())
      }
    }
  }

  /// Warns if the prefix's quota is already nearly used up. Errors are ignored, because the rule has been set.
  private static func warnIfNearlyFull(_ prefix: [UInt8], _ nodes: Nodes) async {
    guard let use = try? await PrefixRules.read(nodes).quotaUsages.first(where: { $0.quota.prefix == prefix }),
      use.isNearlyFull
    else { return }
    Process.writeError("kvctl: warning: \(use.text) already; nothing is deleted, but writes beyond it are refused\n")
  }

  /// Shows how many values the expiry would delete immediately. An access key that may set rules need not be allowed to
  /// list, so a failed count is an error only if confirmation is required.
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
