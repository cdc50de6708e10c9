import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl undelete`.
struct Undelete: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Restore the last value of a deleted key.",
    usage: """
      kvctl undelete [<options>] <key>
      kvctl undelete -r [<options>] <prefix>
      """,
    discussion: """
      This command requires old versions: see kvctl rule set --keep. It never overwrites a value. With -r, it restores \
      all deleted keys that begin with the prefix and a slash, regardless of when they were deleted. To return to a \
      particular time, use kvctl undo.
      """)

  @OptionGroup var keyArgument: KeyArgument

  @Flag(name: [.customShort("r"), .customLong("recursive")], help: "Restore all deleted keys below a prefix.")
  var isRecursive = false

  @Flag(help: "Show what would be restored; change nothing.")
  var dryRun = false

  @OptionGroup var manyOptions: BulkOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let key = try keyArgument.parse()
      let request = isRecursive ? VersionListRequest(prefix: TreePrefix.bytes(key.bytes)) : VersionListRequest(of: key)
      // No value is replaced and no time is compared, so the rules and the clock do not matter.
      let order = UndoWork.Context(
        label: "UNDELETE", goal: .undeleted, rules: PrefixRules(now: Moment(milliseconds: 0)), requests: [request],
        nodes: try nodeOptions.load(), retries: isRecursive ? manyOptions.bulkRetries : manyOptions.singleValueRetries,
        taskCount: manyOptions.jobs, showsProgress: isRecursive && !progress.isOff)
      let (work, interruption) = (UndoWork(order, isDryRun: dryRun), dryRun ? nil : Interruption("UNDELETE"))
      try Runtime.run { () async throws(CommandError) in
        _ = interruption?.watch(work.report, endsAtOnce: request.listsExactKeyOnly)
        await work.run()
        if work.report.isStopped { interruption?.end(work.report) }
        try Self.finish(work, request)
      }
    }
  }

  private static func finish(_ work: UndoWork, _ request: VersionListRequest) throws(CommandError) {
    let subject = "UNDELETE \(PrintableText.escape(request.prefix))"
    let unknown = CommandError(.noSuchKey, "\(subject): no version is kept there (kvctl rule list)")
    guard request.listsExactKeyOnly else {
      return try work.report.finish(isJSON: false, emptiness: work.isEmpty ? unknown : nil, isHarmless: false)
    }
    let counts = work.report.counts
    if let status = BulkReport.status(counts) { throw counts.fatalFailure ?? CommandError(status, "") }
    if work.isEmpty { throw unknown }
    if counts.outcomes[.unchanged] != nil {
      throw CommandError(.failure, "\(subject): only deletions are kept of it (kvctl versions KEY)")
    }
    guard counts.done > 0 else {
      throw CommandError(.preconditionFailed, "\(subject): it has a value; kvctl undo brings back an earlier one")
    }
  }
}
