import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl undo`.
struct Undo: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Restore keys to their state at an earlier time.",
    usage: """
      kvctl undo [<options>] <prefix> --since <time>
      kvctl undo [<options>] [<prefix>] --token <name> --since <time>
      """,
    discussion: """
      This command requires old versions: see kvctl rule set --keep. It first shows its plan and asks for \
      confirmation; if standard input is not a terminal, --yes is required. It only adds versions, so it can be undone \
      too. If the command is interrupted, run it again with the time that it printed. A key whose earlier state is no \
      longer known is left unchanged, and the command fails.
      """)

  /// The number of lines of the plan that are shown before the prompt.
  private static let previewLines = 20

  @Argument(help: "A key, or the prefix of all keys that begin with it and a slash.", completion: .keys)
  var prefix = ""

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "The prefix is percent-encoded, as in a URL.")
  var isEncoded = false

  @Option(
    help: ArgumentHelp("Undo the changes after this time, such as 2h (ago) or 2026-01-31T12:00:00Z.", valueName: "time")
  )
  var since: String

  @Option(
    help: ArgumentHelp(
      """
      Undo only the changes of the access key with this name. Keys that other clients have written since are left \
      unchanged.
      """,
      valueName: "name"))
  var token: String?

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Show the whole plan; change nothing.")
  var dryRun = false

  @OptionGroup var manyOptions: BulkOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func validate() throws {
    guard token != nil || !prefix.isEmpty else { throw ValidationError("name a prefix, or an access key with --token") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let prefix = try KeyText.bytes(prefix, isEncoded: isEncoded, what: "the prefix")
      let since = try CommandError.parsingArgument("--since", since, PastTime.init(parsing:))
      let token = try token.map { name throws(CommandError) in
        try CommandError.parsingArgument("--token", name, AccessKeyName.parse)
      }
      guard yes || dryRun || Terminal.isStandardInput else {
        throw CommandError(
          .usage, "UNDO: standard input is not a terminal, so add --yes or --dry-run; nothing was changed")
      }
      let nodes = try nodeOptions.load()
      // Signals must be blocked before any thread starts.
      let interruption = dryRun ? nil : Interruption("UNDO")
      let (asks, dryRun, retries, jobs) = (!yes && !dryRun, dryRun, manyOptions.bulkRetries, manyOptions.jobs)
      let showsProgress = !progress.isOff
      try Runtime.run { () async throws(CommandError) in
        let watch = interruption?.watch(BulkReport(), endsAtOnce: true)
        let rules = try await retries.run { () async throws(CommandError) in try await PrefixRules.read(nodes) }
        let (goal, requests) = try Self.scope(prefix, since.moment(now: rules.now), token, rules)
        let order = UndoWork.Context(
          label: "UNDO", goal: goal, rules: rules, requests: requests, nodes: nodes, retries: retries, taskCount: jobs,
          showsProgress: showsProgress)
        if let shortage = try await order.exceededQuotaMessage() {
          guard dryRun else { throw CommandError(.failure, "UNDO: \(shortage); nothing was changed") }
          Process.writeError("kvctl: warning: \(shortage)\n")
        }
        var work = UndoWork(
          order, isDryRun: dryRun || asks, remembersPlan: asks, linesMax: asks ? Self.previewLines : .max)
        if asks {
          await work.run()
          guard try Self.confirm(work.report.counts) else { return try Self.finish(work, prefix, token) }
          work = UndoWork(order, isDryRun: false, confirming: work, linesMax: 0)
        }
        watch?.cancel()
        _ = interruption?.watch(work.report, endsAtOnce: false)
        await work.run()
        if work.report.isStopped { interruption?.end(work.report) }
        try Self.finish(work, prefix, token)
      }
    }
  }

  /// Returns the goal and the listing requests for the affected keys, and prints notes about the undo's limits.
  private static func scope(_ prefix: [UInt8], _ time: Moment, _ token: String?, _ rules: PrefixRules)
    throws(CommandError) -> (UndoGoal, [VersionListRequest])
  {
    guard time <= rules.now else {
      throw CommandError(.usage, "--since: \(time) is in the future; the cluster's time is \(rules.now)")
    }
    let folder = TreePrefix.bytes(prefix)
    // An access key for the folder may not list the key of the same name, so that key is included only if a rule covers
    // it.
    let named =
      folder == prefix
      ? [] : rules.versionedSubrequests(of: VersionListRequest(prefix: prefix, listsExactKeyOnly: true))
    let all = named + (folder.count <= Key.bytesMax ? [VersionListRequest(prefix: folder)] : [])
    let kept = all.flatMap(rules.versionedSubrequests)
    guard !kept.isEmpty else {
      let place = prefix.isEmpty ? "" : " of \(PrintableText.escape(prefix))"
      throw CommandError(
        .failure, "UNDO: no rule keeps old versions\(place), so nothing can be undone (kvctl rule list)")
    }
    Process.writeError("kvctl: going back to \(time); to continue after a break, use --since \(time)\n")
    if !rules.keepsOldVersions(folder) {
      Process.writeError(
        "kvctl: note: only prefixes with --keep or S3's versioning can be put back (kvctl rule list)\n")
    }
    if let seconds = kept.compactMap({ rules.knownRetentionSeconds(of: $0.prefix) }).min(),
      time < rules.now.earlier(bySeconds: seconds)
    {
      Process.writeError(
        "kvctl: warning: old versions are kept for \(Quantity.span(seconds: seconds)) only; "
          + "keys that were deleted before that cannot be found or named\n")
    }
    guard let token else { return (.state(at: time), all) }
    return (.before(writer: VersionWriter(tokenName: token).description, since: time), kept)
  }

  /// Asks the user to confirm the plan. Returns false if there is nothing to change, and throws if the user declines.
  private static func confirm(_ counts: BulkReport.Counts) throws(CommandError) -> Bool {
    let (restored, deleted) = (counts.outcomes[.restored] ?? 0, counts.outcomes[.deleted] ?? 0)
    guard restored + deleted > 0, counts.fatalFailure == nil else { return false }
    let more = restored + deleted - previewLines
    if more > 0 { Process.writeOutput("and \(more) more; --dry-run shows all\n") }
    let staying = counts.failed + counts.leftOut
    let rest = staying > 0 ? ", and leave \(Counted(staying, "key")) as named above" : ""
    try Confirmation.ask(
      "restore \(Quantity.values(restored)) and delete \(Quantity.values(deleted))\(rest)?",
      orElse: "nothing was changed")
    return true
  }

  private static func finish(_ work: UndoWork, _ prefix: [UInt8], _ token: String?) throws(CommandError) {
    let counts = work.report.counts
    if let token, counts.done + counts.leftOut == 0 {
      Process.writeError(
        "kvctl: note: no version since then was written by an access key named \(token); check the name\n")
    }
    let emptiness =
      work.isEmpty && !prefix.isEmpty ? CommandError.noKeys("UNDO", below: TreePrefix.bytes(prefix)) : nil
    try work.report.finish(isJSON: false, emptiness: emptiness, isHarmless: false)
  }
}
