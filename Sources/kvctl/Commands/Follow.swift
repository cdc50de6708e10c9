import ArgumentParser
import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// `kvctl follow`.
struct Follow: ParsableCommand {
  static let keepDaysDefault = 30
  static let configuration = CommandConfiguration(
    abstract:
      "Replicate another store's buckets as a second site, or import them.",
    usage: """
      kvctl follow [<options>] <prefix> --from <url> [--once]
      kvctl follow [<options>] --all --from <url> [--once]
      """,
    discussion: """
      Modification times, ETags, versions and locks are preserved. The command first shows its plan and asks for \
      confirmation; if standard input is not a terminal, --yes is required. It then starts a service on this host, the \
      follower, which only reads from the source. Values that the source overwrites or deletes are kept here as old \
      versions. Other clients cannot write below the prefix until you run kvctl unfollow.

      With --once, the command imports the values and ends; other clients can then write again. A second run copies \
      only the differences, and deletes imported values that the source no longer has. Values that clients have \
      written here are kept. The exit status is 0 only if a final comparison finds that nothing is missing here. A \
      version that the source refuses permanently is skipped, and its key is named.
      """)

  @Argument(help: "A bucket, such as photos/, or a prefix in one. It gets the same name here.")
  var prefix: String?

  @Flag(help: "Copy every bucket that the source currently has.")
  var all = false

  @Flag(help: "Import once: end when everything has been copied.")
  var once = false

  @Option(
    help: ArgumentHelp(
      """
      Keep values that the source overwrites or deletes for this long (default: the existing keep rule, else \
      \(keepDaysDefault)d).
      """,
      valueName: "time"))
  var keep: String?

  @Option(
    help: ArgumentHelp(
      "Do not start a service; write the files for 'kvctl follower DIRECTORY' to this directory.",
      valueName: "directory"),
    completion: .directory)
  var directory: String?

  @Flag(help: "Confirm that a mass deletion at the source was intended, so that old versions expire again.")
  var acceptDeletions = false

  @Flag(
    name: .customLong("no-deletion-check"),
    help: "Let old versions expire even after a mass deletion at the source.")
  var trustsDeletions = false

  @Flag(help: "Continue although the first site was restored or is another cluster; its state then replaces this one.")
  var acceptRestore = false

  @Flag(
    help: """
      This is the first site, which catches up with its second: keep nothing new after kvctl unfollow (the default if \
      the sites look like that).
      """)
  var goBack = false

  @Flag(
    help: "Accept the keys that are named because they cannot be copied: exit with 0, and end the status's warning.")
  var acceptMissing = false

  @Flag(help: "With --once, import only the current versions.")
  var currentOnly = false

  @OptionGroup var sourceOptions: SourceOptions

  @Flag(
    help: "With --once, also read all bytes, metadata, tags and locks again, and copy changed tags and locks.")
  var verify = false

  @Flag(
    name: .customLong("no-etag-check"),
    help: "Do not compare bytes with ETags, for a store whose ETags only look like MD5s.")
  var trustsBytes = false

  @Option(name: .shortAndLong, help: ArgumentHelp("How many keys to copy at once, 1 to 256.", valueName: "count"))
  var jobs = 8

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Show the plan; change nothing.")
  var dryRun = false

  @OptionGroup var rateOption: RateOption
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func validate() throws {
    guard (prefix == nil) == all else { throw ValidationError("name either a bucket, such as photos/, or --all") }
    guard once || !verify else { throw ValidationError("--verify needs --once") }
    guard once || !currentOnly else { throw ValidationError("--current-only needs --once") }
    guard !once || !acceptRestore && !goBack else {
      throw ValidationError("--accept-restore and --go-back are for a second site; leave them out, or --once")
    }
    guard !once || keep == nil && directory == nil && !trustsDeletions && !acceptDeletions else {
      throw ValidationError(
        "--keep, --directory and the options about deletions are for a second site; leave them out, or --once")
    }
    guard (1...256).contains(jobs) else { throw ValidationError("--jobs must be from 1 to 256") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let order = try importContext(nodeOptions.load())
      guard yes || dryRun || Terminal.isStandardInput else {
        throw CommandError(
          .usage, "FOLLOW: standard input is not a terminal, so add --yes or --dry-run; nothing was changed")
      }
      let run = ImportRun(
        nodes: order.nodes, asksForConfirmation: !yes, isDryRun: dryRun, verifies: verify,
        site: once ? nil : try secondSiteSetup(order.nodes))
      try Runtime.run(threadCount: order.threadCount) { [all] () async throws(CommandError) in
        guard all else { return try await run.run([order]) }
        let buckets = try await order.source.buckets(ConnectionCache(order.nodes))
        try await run.run(
          buckets.map { bucket in
            var order = order
            order.listing = SourceListRequest(bucket: bucket, prefix: [], listsVersions: false)
            return order
          })
      }
    }
  }

  /// Builds the import's settings from the arguments. With `--all`, the caller must still fill in the bucket.
  func importContext(_ nodes: Nodes) throws(CommandError) -> ImportContext {
    let listing = try prefix.map(Self.listing) ?? SourceListRequest(bucket: "", prefix: [], listsVersions: false)
    let source = try sourceOptions.load()
    guard !nodes.candidates.contains(where: { $0.address == source.address.address }) else {
      throw CommandError(.usage, "--from: \(source.address) is this cluster; name the store that has the objects now")
    }
    let seconds = try keep.map { text throws(CommandError) in
      try CommandError.parsingArgument("--keep", text, Expiry.seconds(withUnit:))
    }
    return ImportContext(
      listing: listing, source: source, nodes: nodes,
      rate: RateLimit(bytesPerSecond: rateOption.rate?.bytes, taskCount: jobs),
      taskCount: jobs, verifiesTags: !trustsBytes, showsProgress: !progress.isOff, isCurrentOnly: currentOnly,
      acceptsMissingKeys: acceptMissing,
      policy: once ? nil : SitePolicy(keepSeconds: seconds ?? 0, nowMilliseconds: Moment.now.milliseconds))
  }

  private func secondSiteSetup(_ nodes: Nodes) throws(CommandError) -> SiteSetup {
    let isOwnCluster =
      !nodes.hasExplicitEndpoints && !nodeOptions.transportOptions.hasCredentials
      && nodeOptions.configurationOption.name == nil
    guard directory != nil || dryRun || isOwnCluster else {
      let remedy =
        """
        run this as root on a host, without naming hosts, a configuration or an access key; or add --directory or \
        --once
        """
      throw CommandError(.usage, "FOLLOW: the service works as root's kvctl does; \(remedy)")
    }
    let options = [
      "--jobs=\(jobs)", "--no-progress", rateOption.rate.map { "--rate=\($0.bytes)" },
      trustsBytes ? "--no-etag-check" : nil, trustsDeletions ? "--no-deletion-check" : nil,
    ]
    let site = SiteSetup(
      arguments: sourceOptions.arguments + options.compactMap(\.self), files: try sourceOptions.files(),
      parent: directory, resumesVersionRemoval: acceptDeletions || trustsDeletions,
      options: SitePlan.Options(acceptsRestore: acceptRestore, goesBack: goBack))
    if !dryRun { try site.prepare() }
    return site
  }

  static func listing(_ text: String) throws(CommandError) -> SourceListRequest {
    let words = text.trimmingPrefix("s3://").utf8.split(
      separator: HTTPByte.slash, maxSplits: 1, omittingEmptySubsequences: false)
    let bucket = String(decoding: words[0], as: UTF8.self)
    guard (try? S3BucketName.check(bucket)) != nil, text.utf8.count <= Key.bytesMax else {
      let shown = PrintableText.escape(Array(text.utf8))
      throw CommandError(
        .usage, "'\(shown)': expected a bucket such as photos/, or a prefix in one such as photos/2026/")
    }
    return SourceListRequest(bucket: bucket, prefix: words.count > 1 ? Array(words[1]) : [], listsVersions: false)
  }
}
