import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// `kvctl compress`.
struct Compress: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Compress older values on this host's disk with zstd.",
    discussion: """
      Run it on the node's host, as root or as the node's user; the node may be running. A value is compressed in \
      place if that saves at least an eighth of its size. Clients and other hosts still get the original bytes. The \
      command is safe to interrupt. The exit status is 3 if a value is damaged, and 1 if a value was skipped for lack \
      of free space or because of an error.
      """)

  private static let ageDefault = Duration.seconds(86_400)

  @Flag(help: "Estimate the savings for each prefix from samples; change nothing.")
  var dryRun = false

  @Flag(help: "Decompress the compressed values.")
  var undo = false

  @Option(
    help: ArgumentHelp(
      "Compress only values older than this, such as 30d (default: 1d).", valueName: "time"),
    transform: { try TimeSpan(parsing: $0) })
  var olderThan: TimeSpan?

  @Option(help: "Only values whose keys begin with this prefix.")
  var prefix = ""

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "The prefix is percent-encoded, as in a URL.")
  var isEncoded = false

  @Flag(help: "Do nothing unless Compression=zstd is set. The weekly timer uses this.")
  var ifConfigured = false

  @OptionGroup var rateOption: RateOption
  @OptionGroup var dataDirectoryOption: DataDirectoryOption
  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup(visibility: .private) var nodeOption: NodeOption
  @OptionGroup var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func validate() throws {
    guard nodeOption.nodes.isEmpty else {
      throw ValidationError("compress works on this host's disk: it does not take --node")
    }
    if undo, dryRun || olderThan != nil || ifConfigured {
      throw ValidationError("--undo does not go with --dry-run, --older-than or --if-configured")
    }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let configuration = try configurationOption.load()
      if ifConfigured, configuration.compression == .no { return }
      let stores = try HostStores(named: dataDirectoryOption.dataDirectory, configuration)
      let prefix = try KeyText.bytes(prefix, isEncoded: isEncoded, what: "the prefix")
      // The stores are processed in turn, because compression is CPU-bound and clients need the processor too.
      try stores.forEach { path throws(CommandError) in
        if stores.paths.count > 1, !json.isOn { Process.writeOutput("\(path):\n") }
        let work = CompressWork(
          path: path, goal: goal,
          prefix: prefix, reserve: configuration.minimumFree,
          bytesPerSecondMax: rateOption.rate?.bytes, isDryRun: dryRun, isJSON: json.isOn, showsProgress: !progress.isOff
        )
        try Runtime.run(threadCount: 1) { () async throws(CommandError) in try await work.run() }
      }
    }
  }

  private var goal: PackingSelection.Goal {
    if undo { return .unpack }
    let age = olderThan?.duration ?? Self.ageDefault
    // With an age of zero, include values dated in the future, since another host's clock may be ahead.
    if age == .zero { return .pack(storedBeforeNanoseconds: .max) }
    return .pack(storedBeforeNanoseconds: Instant.wallNanoseconds - Int64(clamping: age.attoseconds / 1_000_000_000))
  }
}

/// The work of `kvctl compress` on one store.
private struct CompressWork: Sendable {
  /// The most problems that the JSON output lists individually. All problems are counted.
  private static let findingsMax = 1000

  let path: String
  let goal: PackingSelection.Goal
  let prefix: [UInt8]
  let reserve: DiskAmount
  let bytesPerSecondMax: Int?
  let isDryRun: Bool
  let isJSON: Bool
  let showsProgress: Bool

  func run() async throws(CommandError) {
    let bar = ProgressBar(
      isDryRun ? "sampling" : goal == .unpack ? "decompressing" : "compressing", isWanted: showsProgress)
    var findings: [PackingSelection.Problem] = []
    let progress = PackingProgress(bytesPerSecondMax: bytesPerSecondMax) { event in
      switch event {
      case .advanced(let byteCount): bar.addTransferredBytes(byteCount)
      case .problem(let problem) where isJSON: if findings.count < Self.findingsMax { findings.append(problem) }
      case .problem(let problem):
        bar.end()
        Process.writeOutput(CompressReport.line(problem))
      }
    }
    let report: CompressReport
    do throws(StoreOpenError) { report = try await self.report(progress, bar) } catch {
      throw CommandError(inStore: error)
    }
    bar.end()
    try StandardOutput().write(isJSON ? report.json(progress, findings, store: path) : report.text)
    if let failure = report.failure(progress) { throw failure }
  }

  private func report(_ progress: PackingProgress, _ bar: ProgressBar) async throws(StoreOpenError) -> CompressReport {
    let selection = try PackingSelection(dataDirectory: path, goal, prefix: prefix)
    // Counting the bytes walks all files, so it is done only if the total is needed.
    if isDryRun || showsProgress && Terminal.isStandardError { bar.totalBytes = selection.countBytes() }
    if isDryRun { return .forecast(await PackingForecast(selection, totalBytes: bar.totalBytes ?? 0, progress)) }
    var packer = try Packer(selection, leaving: reserve, progress)
    let summary = await packer.run()
    return goal == .unpack ? .unpacked(summary) : .packed(summary)
  }
}
