import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl del`.
struct Delete: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "del", abstract: "Delete values.",
    usage: """
      kvctl del [<options>] <key> ...
      kvctl del [<options>] <key> --version <id>
      kvctl del [<options>] --from <file>|-
      kvctl del -r [<options>] <prefix>
      kvctl del -r [<options>] --all
      """,
    discussion: """
      With -r, the command deletes all values whose keys begin with the prefix and a slash. It first shows how many \
      there are and asks for confirmation; if standard input is not a terminal, --yes is required. An empty prefix is \
      refused: use --all to delete every value in the cluster.

      With --version, the command permanently removes that version, even if a rule keeps it. This requires the purge \
      permission.
      """,
    aliases: ["rm", "delete"])

  @Argument(help: "The keys; with -r, the prefix.", completion: .keys)
  var keys: [String] = []

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "The keys are percent-encoded, as in a URL.")
  var isEncoded = false

  @Option(
    help: ArgumentHelp("Read the keys from this file, one per line; - is standard input.", valueName: "file"),
    completion: .file())
  var from: String?

  @Flag(
    name: [.customShort("0"), .customLong("null")],
    help: "With --from, each key ends with a NUL byte instead of a newline.")
  var endsInNull = false

  @Flag(name: [.customShort("r"), .customLong("recursive")], help: "Delete all values below a prefix.")
  var isRecursive = false

  @Flag(help: "With -r and no prefix, delete every value in the cluster.")
  var all = false

  @Flag(help: "With -r, do not ask for confirmation.")
  var yes = false

  @Flag(help: "Show what would be deleted; change nothing.")
  var dryRun = false

  @Option(help: ArgumentHelp("Delete only if the current value has this ETag.", valueName: "etag"))
  var ifMatch: EntityTag?

  @OptionGroup var versionOption: VersionOption
  @OptionGroup var manyOptions: BulkOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func validate() throws {
    guard from == nil || keys.isEmpty else { throw ValidationError("--from cannot be combined with keys") }
    guard isRecursive || !all else { throw ValidationError("--all needs -r") }
    guard !all || (from == nil && keys.allSatisfy(\.isEmpty)) else {
      throw ValidationError("--all means every value of the cluster: it takes no prefix")
    }
    guard from != nil || !keys.isEmpty || all else { throw ValidationError("no key is given") }
    guard !isRecursive || all || (from == nil && keys.count == 1) else { throw ValidationError("-r takes one prefix") }
    guard ifMatch == nil || (keys.count == 1 && !isRecursive) else {
      throw ValidationError("--if-match needs exactly one key")
    }
    guard versionOption.id == nil || (keys.count == 1 && !isRecursive && !dryRun && ifMatch == nil) else {
      throw ValidationError("--version needs exactly one key, and cannot be combined with -r, --dry-run or --if-match")
    }
    guard !endsInNull || from != nil else { throw ValidationError("--null needs --from") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let nodes = try nodeOptions.load()
      if !isRecursive, from == nil, keys.count == 1, !dryRun { return try deleteOne(nodes) }
      let deletion = DeleteMany(
        source: try source(), nodes: nodes, retries: manyOptions.bulkRetries, report: BulkReport(isDryRun: dryRun),
        isDryRun: dryRun, permission: PermissionCheck(nodes))
      let question = try prompt()
      let interruption = dryRun ? nil : Interruption("DEL")
      let (taskCount, showsProgress) = (manyOptions.jobs, !progress.isOff)
      try Runtime.run { () async throws(CommandError) in
        if let question {
          let watch = interruption?.watch(deletion.report, endsAtOnce: true)
          try await question.ask(nodes, showsProgress: showsProgress)
          watch?.cancel()
        }
        _ = interruption?.watch(deletion.report, endsAtOnce: false)
        await WorkerPool(nodes: nodes, taskCount: taskCount, report: deletion.report, showsProgress: showsProgress).run(
          "DEL", plan: { (queue) async throws(CommandError) in try await deletion.plan(queue) },
          work: { (job, connections) async throws(CommandError) in try await deletion.run(job, connections) })
        if deletion.report.isStopped { interruption?.end(deletion.report) }
        try deletion.report.finish(isJSON: false, emptiness: deletion.errorIfEmpty)
      }
    }
  }

  private func source() throws(CommandError) -> DeleteMany.Source {
    if isRecursive { return .prefix(try prefix()) }
    if let from { return .file(from, end: endsInNull ? 0 : UInt8(ascii: "\n"), isEncoded: isEncoded) }
    var named: [Key] = []
    for text in keys { named.append(try KeyText.key(text, isEncoded: isEncoded)) }
    return .keys(named)
  }

  /// Returns the prefix of the keys to delete. An empty prefix requires `--all`, because it most likely comes from an
  /// unset variable.
  private func prefix() throws(CommandError) -> [UInt8] {
    let prefix = TreePrefix.bytes(try KeyText.bytes(keys.first ?? "", isEncoded: isEncoded, what: "the prefix"))
    guard !prefix.isEmpty || all || dryRun else {
      throw CommandError(
        .usage, "DEL: the prefix is empty, which means every value of the cluster: if you mean that, add --all")
    }
    return prefix
  }

  /// Returns the confirmation prompt, or nil if no confirmation is needed.
  private func prompt() throws(CommandError) -> DeletionPrompt? {
    guard isRecursive, !yes, !dryRun else { return nil }
    guard Terminal.isStandardInput else {
      throw CommandError(.usage, "standard input is not a terminal: -r needs --yes")
    }
    return DeletionPrompt(prefix: try prefix())
  }

  private func deleteOne(_ nodes: Nodes) throws(CommandError) {
    let deletion = Deletion(
      key: try KeyText.key(keys[0], isEncoded: isEncoded), entityTag: ifMatch, version: try versionOption.parse())
    let retries = manyOptions.singleValueRetries
    try Runtime.run { () async throws(CommandError) in
      let subject = "DEL \(deletion.key)"
      // A retry would report a missing key if an earlier attempt succeeded but its response was lost.
      let isGone = try await retries.run(isRepeatable: false) { () async throws(CommandError) -> Bool in
        let connection = try await NodeConnection.open(
          nodes.candidates(for: deletion.key), nodes.configuration.limits, subject: subject)
        return try await deletion.run(over: connection)
      }
      guard isGone else {
        throw deletion.version == nil ? .absent(subject) : CommandError(.noSuchKey, "\(subject): no such version")
      }
    }
  }
}
