import ArgumentParser
import KVCore
import KVLinux

/// `kvctl sync`.
struct Sync: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Synchronize a directory to a prefix, or a prefix to a directory.",
    usage: """
      kvctl sync [<options>] <directory> kv:<prefix>
      kvctl sync [<options>] kv:<prefix> <directory>
      """,
    discussion: """
      The command makes the target match the source. The file a/b in the directory corresponds to the key prefix/a/b. \
      Files and values with the same size and checksum are skipped. Only the bytes are compared and copied, not the \
      metadata. If the name of the directory begins with kv:, write it as ./kv:….
      """)

  @Argument(help: "The source: a directory, or kv:PREFIX.", completion: .directory)
  var source: String

  @Argument(help: "The target: kv:PREFIX, or a directory.", completion: .directory)
  var target: String

  @Flag(help: "Delete everything in the target that is not in the source.")
  var delete = false

  @Flag(
    help: ArgumentHelp(
      """
      Allow --delete with an empty prefix (all keys) even if the directory and the cluster have no file in common.
      """
    ))
  var all = false

  @Flag(help: "Show what would be done; change nothing.")
  var dryRun = false

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "The prefix is percent-encoded, as in a URL.")
  var isEncoded = false

  @OptionGroup var contentType: ContentTypeOption
  @OptionGroup var manyOptions: BulkOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption
  @OptionGroup var json: JSONOption

  private static let scheme = "kv:"

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let isUp = target.hasPrefix(Self.scheme)
      guard isUp != source.hasPrefix(Self.scheme) else {
        throw CommandError(.usage, "one argument must be a directory, and the other kv: and a prefix")
      }
      let text = String((isUp ? target : source).dropFirst(Self.scheme.count))
      var trees = try TreeCommand(
        directory: isUp ? source : target, prefix: KeyText.bytes(text, isEncoded: isEncoded, what: "the prefix"),
        direction: isUp ? .up : .down, manyOptions, nodeOptions, progress)
      trees.contentType = try contentType.parse()
      guard isUp || trees.contentType == nil else {
        throw CommandError(.usage, "--content-type is for storing: a file has no Content-Type")
      }
      trees.deletes = delete
      trees.allowsEmptyPrefix = all
      trees.isDryRun = dryRun
      try trees.run(isUp ? "PUT" : "GET", isJSON: json.isOn)
    }
  }
}

/// The transfer between a directory and a prefix that `sync`, `put -r` and `get -r` share.
struct TreeCommand: Sendable {
  var deletes = false
  /// Whether `--all` has confirmed that an empty prefix is intended, regardless of the existing values.
  var allowsEmptyPrefix = false
  var isDryRun = false
  /// Whether existing values are left unchanged.
  var skipsExistingValues = false
  /// Whether the command fails if there is no value to fetch.
  var failsIfNoValues = false
  /// The Content-Type for the stored values.
  var contentType: String?
  private let directory: String
  private let prefix: [UInt8]
  private let direction: TreeSync.Direction
  private let nodes: Nodes
  private let retries: Retries
  private let taskCount: Int
  private let showsProgress: Bool

  init(
    directory: String, prefix: [UInt8], direction: TreeSync.Direction, _ manyOptions: BulkOptions,
    _ nodeOptions: NodeOptions, _ progress: ProgressOption
  ) throws(CommandError) {
    self.directory = directory
    self.prefix = TreePrefix.bytes(prefix)
    self.direction = direction
    nodes = try nodeOptions.load()
    retries = manyOptions.bulkRetries
    taskCount = manyOptions.jobs
    showsProgress = !progress.isOff
  }

  func run(_ label: String, isJSON: Bool) throws(CommandError) {
    let interruption = isDryRun ? nil : Interruption(label)
    try Runtime.run(threadCount: max(Process.processorCount, 2)) { () async throws(CommandError) in
      let report = BulkReport(isDryRun: isDryRun)
      _ = interruption?.watch(report, endsAtOnce: true)
      var sync = TreeSync(
        root: try TreeRoot(directory, making: direction == .down && !isDryRun), prefix: prefix, direction: direction,
        nodes: nodes, retries: retries, report: report, permission: PermissionCheck(nodes))
      sync.deletes = deletes
      sync.allowsEmptyPrefix = allowsEmptyPrefix
      sync.isDryRun = isDryRun
      sync.skipsExistingValues = skipsExistingValues
      sync.contentType = contentType
      let (plan, worker) = (sync, TreeWorker(sync: sync))
      await WorkerPool(nodes: nodes, taskCount: taskCount, report: report, showsProgress: showsProgress).run(
        label, plan: { (queue) async throws(CommandError) in try await plan.plan(queue) },
        work: { (job, connections) async throws(CommandError) in try await worker.run(job, connections) })
      let isMisspelt = direction == .down && !deletes && !prefix.isEmpty
      try report.finish(
        isJSON: isJSON, emptiness: isMisspelt ? .noKeys(label, below: prefix) : nil, isHarmless: !failsIfNoValues)
    }
  }
}
