import ArgumentParser
import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// `kvctl rule`.
struct RuleCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rule", abstract: "Set versions, expiry, quotas and public access, by prefix.",
    subcommands: [SetRule.self, List.self, Remove.self, Resume.self])

  /// The argument that names a rule's prefix.
  struct Prefix: ParsableArguments {
    @Argument(help: "The prefix of the keys, such as photos/ for a bucket.", completion: .keys)
    var prefix: String

    @Flag(
      name: [.customShort("e"), .customLong("encoded")],
      help: "The prefix is percent-encoded, as in a URL, so that it can hold any byte.")
    var isEncoded = false

    func parse() throws(CommandError) -> [UInt8] {
      let bytes = try KeyText.bytes(prefix, isEncoded: isEncoded, what: "the prefix")
      do throws(SettingError) { return try SettingsRequest.prefix(bytes) } catch {
        throw CommandError(.usage, "RULES: \(error)")
      }
    }
  }

  /// `kvctl rule list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "List the rules, also those that S3 clients have set.")

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption
    @OptionGroup var json: JSONOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        _ = try SettingsClient(try nodeOptions.load()).show(.listRules, isJSON: json.isOn, table: Self.table)
      }
    }

    fileprivate static func table(_ answer: SettingsResponse) -> String {
      guard !answer.rows.isEmpty else { return "no rules\n" }
      let rows = answer.rows.map { row in
        let prefix = Array((row["prefix"] ?? "").utf8)
        let parts = [PrefixRules.text(of: row), PrefixRules.FollowedPrefixState(row).progress]
        let text = parts.compactMap(\.self).joined(separator: "; ")
        return [
          PrintableText.escape((try? PercentCoding.decode(prefix.span)) ?? prefix), text,
          row["name"] ?? "-",
        ]
      }
      return TableText.text([["PREFIX", "RULE", "S3 ID"]] + rows.sorted { $0[0] < $1[0] })
    }
  }

  /// `kvctl rule resume`.
  struct Resume: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Let values and old versions expire again after a restore.",
      discussion: """
        It first shows the rules and asks for confirmation; if standard input is not a terminal, --yes is required.
        """)

    @Flag(help: "Do not ask for confirmation.")
    var yes = false

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let (prompt, asks) = (SettingsClient(try nodeOptions.load()), !yes)
        try Runtime.run { () async throws(CommandError) in
          Process.writeError(List.table(try await prompt.sendRequest(.listRules)))
          try Confirmation.announce(
            "all that is overdue by these rules is deleted at once", asks: asks, "Resume expiry?",
            orElse: "nothing was changed")
          try await prompt.change(.resumeExpiry)
          try StandardOutput().write("values and old versions expire by their rules\n")
        }
      }
    }
  }

  /// `kvctl rule remove`.
  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove the rules of a prefix: all of them, or those of the kinds that are named.",
      discussion: """
        Removing a keep rule destroys the old versions that it keeps. So it first shows how much that is and asks for \
        confirmation; if standard input is not a terminal, --yes is then required.
        """)

    @OptionGroup var prefix: Prefix

    @OptionGroup var flags: RuleKindFlags

    @Flag(help: "Do not ask for confirmation.")
    var yes = false

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let (prefix, kinds) = (try prefix.parse(), flags.kinds)
        let (nodes, asks) = (try nodeOptions.load(), !yes)
        let prompt = SettingsClient(nodes)
        try Runtime.run { () async throws(CommandError) in
          await PrefixCoverage(prefix, nodes).report()
          if kinds.isEmpty || kinds.contains(.keep) {
            try await KeepRulePrompt(prefix: prefix, seconds: nil, asksForConfirmation: asks).ask(nodes)
          }
          try await prompt.change(
            .removeRules(prefix: prefix, kinds.contains(.keep) ? kinds.union([.temporaryKeep]) : kinds))
          try await prompt.reportWiderRules(than: prefix, kinds.isEmpty ? PrefixRule.Kind.removable : kinds)
          try StandardOutput().write("\(PrintableText.escape(prefix)): removed\n")
        }
      }
    }
  }
}
