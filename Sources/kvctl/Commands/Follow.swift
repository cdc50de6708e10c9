import ArgumentParser
import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// `kvctl follow`.
struct Follow: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Import buckets from another S3 store, with their times, ETags, versions and locks.",
    usage: """
      kvctl follow [<options>] <prefix> --from <url> --once
      kvctl follow [<options>] --all --from <url> --once
      """,
    discussion: """
      It first shows its plan and asks for confirmation; if standard input is not a terminal, --yes is required. Other \
      clients cannot write below the prefix until it has ended. Run again, it copies only differences, and deletes what \
      it has imported and the source no longer has. What clients have written here stays. The status is 0 only if a last \
      comparison finds everything here.
      """)

  @Argument(help: "A bucket, such as photos/, or a prefix in one. It gets the same name here.")
  var prefix: String?

  @Flag(help: "Import every bucket of the other store.")
  var all = false

  @Flag(help: "End when all is here. This is required.")
  var once = false

  @OptionGroup var sourceOptions: SourceOptions

  @Flag(help: "Also read all bytes, metadata, tags and locks again, and bring changed tags and locks here.")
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
    guard once else { throw ValidationError("add --once: this release imports, and does not follow a store for good") }
    guard (1...256).contains(jobs) else { throw ValidationError("--jobs must be from 1 to 256") }
  }

  func run() throws {
    try ending { () throws(CommandError) in
      let (named, source, nodes) = (try prefix.map(Self.listing), try sourceOptions.load(), try nodeOptions.load())
      guard yes || dryRun || Terminal.isStandardInput else {
        throw CommandError(
          .usage, "FOLLOW: standard input is not a terminal, so add --yes or --dry-run; nothing was changed")
      }
      guard !nodes.candidates.contains(where: { $0.address == source.address.address }) else {
        throw CommandError(.usage, "--from: \(source.address) is this cluster; name the store that has the objects now")
      }
      let rate = RateLimit(bytesPerSecond: rateOption.rate?.bytes, taskCount: jobs)
      let (jobs, verifiesTags, showsProgress) = (jobs, !trustsBytes, !progress.isOff)
      let run = ImportRun(nodes: nodes, asks: !yes, isDryRun: dryRun, verifies: verify)
      // The ETags of parts are computed on these threads.
      try Runtime.run(threadCount: min(jobs, 4)) { () async throws(CommandError) in
        let buckets = named == nil ? try await source.buckets(ConnectionCache(nodes)) : []
        let listings =
          named.map { [$0] } ?? buckets.map { SourceListRequest(bucket: $0, prefix: [], isOfVersions: false) }
        try await run.run(
          listings.map {
            ImportOrder(
              listing: $0, source: source, nodes: nodes, rate: rate, taskCount: jobs, verifiesTags: verifiesTags,
              showsProgress: showsProgress)
          })
      }
    }
  }

  private static func listing(_ text: String) throws(CommandError) -> SourceListRequest {
    let words = text.trimmingPrefix("s3://").utf8.split(
      separator: HTTPByte.slash, maxSplits: 1, omittingEmptySubsequences: false)
    let bucket = String(decoding: words[0], as: UTF8.self)
    guard (try? S3BucketName.check(bucket)) != nil, text.utf8.count <= Key.bytesMax else {
      let shown = PrintableText.escape(Array(text.utf8))
      throw CommandError(
        .usage, "'\(shown)': expected a bucket such as photos/, or a prefix in one such as photos/2026/")
    }
    return SourceListRequest(bucket: bucket, prefix: words.count > 1 ? Array(words[1]) : [], isOfVersions: false)
  }
}

/// The options that say how the other store is reached.
struct SourceOptions: ParsableArguments {
  private static let keyFileBytesMax = 1 << 20

  @Option(help: ArgumentHelp("The other store, such as https://minio:9000.", valueName: "url"))
  var from: String

  @Option(
    help: ArgumentHelp(
      "Read the other store's access key from FILE, which is like AWS's credentials and private to its owner.",
      valueName: "file"),
    completion: .file())
  var keyFile: String?

  @Option(
    help: ArgumentHelp("Use this profile of --key-file (default: its only one, else default).", valueName: "name"))
  var profile: String?

  @Option(
    name: .customLong("from-ca"),
    help: ArgumentHelp("For the other store, trust the certificate authorities in this PEM file.", valueName: "file"),
    completion: .file())
  var sourceAuthorities: String?

  @Flag(help: "Do without the settings, versions, tags and locks that the access key may not read.")
  var skipDenied = false

  @Option(
    help: ArgumentHelp(
      "How many times to retry if either store is unavailable; 8 take about a minute.", valueName: "count"))
  var retries = 8

  func validate() throws {
    guard (0...Retries.limit).contains(retries) else {
      throw ValidationError("--retries must be from 0 to \(Retries.limit)")
    }
    guard profile == nil || keyFile != nil else { throw ValidationError("--profile needs --key-file") }
  }

  func load() throws(CommandError) -> SourceStore {
    let address = try CommandError.reading("--from", from, SourceAddress.init(parsing:))
    guard address.isEncrypted || sourceAuthorities == nil else {
      throw CommandError(.usage, "--from-ca needs a --from that begins with https://")
    }
    var manner = Endpoint.Manner(authorityAdvice: "name its authority with --from-ca FILE")
    do throws(TLSError) {
      if address.isEncrypted { manner.tls = try TLSContext(connectingTo: sourceAuthorities) }
    } catch { throw CommandError(.configuration, "\(error)") }
    return SourceStore(
      address: address, endpoint: Endpoint(address.address, manner), credentials: try keyFile.map(credentials),
      retries: Retries(retriesMax: retries), skipsDenied: skipDenied)
  }

  private func credentials(in path: String) throws(CommandError) -> S3Credentials {
    let file = try SecretFile.open(path, with: "access key")
    let contents = try CommandError.naming(path) { () throws(SystemError) in
      try file.contents(bytesMax: Self.keyFileBytesMax)
    }
    do throws(CredentialsError) { return try S3Credentials(parsing: contents, profile: profile) } catch {
      throw CommandError(.configuration, "\(path): \(error)")
    }
  }
}
