import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl unfollow`.
struct Unfollow: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Stop following or importing, so that clients can write here.",
    usage: """
      kvctl unfollow [<options>] <prefix>
      kvctl unfollow [<options>] --all
      """,
    discussion:
      """
      Use this command to fail over from the first site or to abandon an import. The source need not be reachable. \
      The follower stops automatically. Values, versions and the keep rule are kept. A temporary keep rule, as set by \
      kvctl follow --go-back, takes no new versions afterwards.
      """
  )

  @Argument(help: "The prefix that was given to kvctl follow, such as photos/.")
  var prefix: String?

  @Flag(help: "Apply to every prefix that follows another store.")
  var all = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption

  func validate() throws {
    guard (prefix == nil) == all else { throw ValidationError("name either a bucket, such as photos/, or --all") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let (named, nodes) = (try prefix.map(Follow.listing)?.prefixWithBucket, try nodeOptions.load())
      try Runtime.run { () async throws(CommandError) in
        let followed = try await PrefixRules.read(nodes).followed.keys.filter { named ?? $0 == $0 }
        guard !followed.isEmpty else {
          let what =
            named.map { "\(PrintableText.escape($0)) follows no other store" } ?? "no prefix follows another store"
          throw CommandError(.noSuchKey, "UNFOLLOW: \(what) (kvctl rule list)")
        }
        for prefix in followed.sorted(by: { $0.lexicographicallyPrecedes($1) }) { try await Self.end(prefix, nodes) }
      }
    }
  }

  private static func end(_ prefix: [UInt8], _ nodes: Nodes) async throws(CommandError) {
    let (client, name) = (SettingsClient(nodes), PrintableText.escape(prefix))
    // An unreadable report must not prevent a failover.
    let fresh = try? await PrefixRules.read(nodes, by: .readReport(prefix: prefix))
    let rules = if let fresh { fresh } else { try await PrefixRules.read(nodes) }
    let rule = rules.followed[prefix]
    if let rule, rule.isHolding, let since = rule.since {
      // The hosts will now expire old versions, including those that the follower has held back, so extend the keep
      // rule.
      let age = Int(max(rules.now.milliseconds - since.milliseconds, 0) / 1000)
      let seconds = min((age + (rules.keepSeconds(of: prefix) ?? 0)) / 86_400 * 86_400 + 86_400, Expiry.secondsMax)
      let isTemporary = rules.openTemporaryKeepSeconds(of: prefix) != nil
      let effect: PrefixRule.Effect = isTemporary ? .temporaryKeep(.init(seconds: seconds)) : .keep(seconds: seconds)
      try await client.change(.setRules(prefix: prefix, [effect]))
      try StandardOutput().write(
        "\(name): old versions now stay for \(Quantity.spanInWords(seconds: seconds)), so that kvctl undo finds all\n")
    }
    try await client.change(.removeRules(prefix: prefix, [.following]))
    try StandardOutput().write("\(name): clients can write here; it is \(rule?.progress ?? "an incomplete import")\n")
    let closing = rules.openTemporaryKeepSeconds(of: prefix).map { _ in
      "the temporary keep rule keeps the old versions that it has until their time is over, and no new ones"
    }
    try StandardOutput().write(((rule?.remarks ?? []) + [closing].compactMap(\.self)).map { "  \($0)\n" }.joined())
  }
}
