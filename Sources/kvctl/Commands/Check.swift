import ArgumentParser
import KVCluster
import KVCore
import KVLinux
import KVStore

/// `kvctl check`.
struct Check: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Verify the checksums of the values on this host's disks.",
    discussion: """
      Run it on the node's host, as root or as the node's user; the node may be running. The exit status is 3 if a \
      value is damaged or lacks a part. It is also 3 if a value was quarantined earlier and has not been overwritten \
      or deleted since.
      """)

  @Flag(
    help: """
      Move damaged values to quarantine/ in the data directory. Without another copy, a GET of such a key then fails.
      """)
  var repair = false

  @OptionGroup var rateOption: RateOption
  @OptionGroup var dataDirectoryOption: DataDirectoryOption
  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup(visibility: .private) var nodeOption: NodeOption
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func validate() throws {
    guard nodeOption.nodes.isEmpty else {
      throw ValidationError("check reads this host's disk: it does not take --node")
    }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let named = dataDirectoryOption.dataDirectory
      let configuration = named == nil ? try configurationOption.load() : nil
      let paths = try HostStores(named: named, configuration).paths
      let (repairs, bytesPerSecondMax, isJSON) = (repair, rateOption.rate?.bytes, json.isOn)
      try Runtime.run(threadCount: paths.count + 1) { () async throws(CommandError) in
        let output = try StandardOutput()
        let results = await paths.concurrentMap(on: .current) { path in
          await Result(of: { () async throws(CommandError) in
            try await Check.check(
              path, configuration, isNamed: paths.count > 1, repairs: repairs, bytesPerSecondMax: bytesPerSecondMax,
              isJSON: isJSON)
          })
        }
        try Check.report(results, to: output, isJSON: isJSON)
      }
    }
  }

  /// The result of checking one store.
  private typealias Found = (summary: ScrubSummary, events: [ScrubEvent], stranded: StrandedValueCounts?)

  private static func report(
    _ results: [Result<Found, CommandError>], to output: borrowing StandardOutput, isJSON: Bool
  ) throws(CommandError) {
    var (found, errors) = ([Found](), [CommandError]())
    for result in results {
      do throws(CommandError) { found.append(try result.get()) } catch { errors.append(error) }
    }
    guard !found.isEmpty else { return try HostStores.fail(with: errors) }
    let (summary, stranded) = (
      ScrubSummary(sumOf: found.map(\.summary)), StrandedValueCounts(sumOf: found.compactMap(\.stranded))
    )
    let text =
      isJSON
      ? CheckText.json(summary, found.flatMap(\.events), stranded)
      : CheckText.summary(summary) + CheckText.line(stranded)
    var unwritten: [CommandError] = []
    do throws(CommandError) { try output.write(text) } catch { unwritten = [error] }
    // If the output cannot be written, the exit status still reports the result.
    try HostStores.fail(
      with: errors + (CheckText.verdict(summary).map { [CommandError($0, "CHECK: \($1)")] } ?? unwritten))
  }

  private static func check(
    _ path: String, _ configuration: Configuration?, isNamed: Bool, repairs: Bool, bytesPerSecondMax: Int?, isJSON: Bool
  ) async throws(CommandError) -> Found {
    let scrub = try translatingError({ (error: StoreOpenError) in CommandError(inStore: error) }) {
      () throws(StoreOpenError) in
      try Scrub(dataDirectory: path, repairs: repairs, bytesPerSecondMax: bytesPerSecondMax)
    }
    var events: [ScrubEvent] = []
    func tell(_ event: ScrubEvent) {
      let event = isNamed ? event.prependingDirectory(path) : event
      if isJSON { events.append(event) } else { Process.writeOutput(CheckText.line(event)) }
    }
    var summary: ScrubSummary
    do throws(CancellationError) { summary = try await scrub.run(tell) } catch {
      throw CommandError(.failure, "CHECK: cancelled")
    }
    if summary.partLists > 0 {
      await checkParts(path, &summary, tell)
    } else if summary.quarantined > 0 {
      // Notify the node, so that a following sync does not consider these values unchanged. A node that does not
      // respond detects the change by itself.
      _ = try? await PartsReport.request(inDataDirectory: path, within: .seconds(10))
    }
    return (summary, events, countStrandedValues(path, configuration))
  }

  /// Asks the node to verify that the parts named by this disk's part lists exist.
  private static func checkParts(_ path: String, _ summary: inout ScrubSummary, _ tell: (ScrubEvent) -> Void) async {
    var (unverifiedCount, reason) = (summary.partLists, "")
    do throws(PartsReport.Unavailable) {
      let report = try await PartsReport.request(inDataDirectory: path, within: .seconds(300 + summary.partLists))
      for gap in report.gaps.sorted(by: { $0.key.bytes.lexicographicallyPrecedes($1.key.bytes) }) {
        let place = ValuePath(key: gap.key, slot: gap.key.slot)
        let file = ([StoreName.values] + place.directories + [place.fileName]).joined(separator: "/")
        tell(.damaged(ScrubFinding(key: gap.key, path: file, fault: .part(offset: gap.offset))))
      }
      summary.damaged += report.gaps.count + report.omittedGapCount
      (unverifiedCount, reason) = (report.unansweredCount, "not all hosts answer (kvctl status)")
    } catch {
      reason = "\(error)"
    }
    guard unverifiedCount > 0 else { return }
    summary.unverified += unverifiedCount
    Process.writeError("kvctl: warning: the parts of \(Quantity.values(unverifiedCount)) are not verified: \(reason)\n")
  }

  /// Counts the values on this disk that belong to other owners, according to the disk's layout, or to the peer list if
  /// it has none yet. Returns nil if ownership cannot be determined.
  private static func countStrandedValues(_ path: String, _ configuration: Configuration?) -> StrandedValueCounts? {
    let found = (try? LayoutFile.readWithDiskID(inDataDirectory: path)) ?? nil
    let layout = found?.contents.record.known
    let name = configuration?.nodeName ?? ""
    let peers = configuration?.peers ?? []
    guard
      layout != nil || peers.contains(where: { $0.name == name }) && !Joining.isMarkedStandalone(dataDirectory: path),
      // During a move, values are stored on hosts that do not own them yet.
      layout?.next == nil
    else { return nil }
    let topology = Topology(
      nodeName: name, peers: peers, digest: MD5.digest, layout: layout, ownDisk: found?.disk,
      known: found?.contents.addresses ?? [])
    // Read errors have already been reported.
    return (try? StrandedValueCounts.count(dataDirectory: path, otherOwner: topology.otherOwner(of:))) ?? nil
  }
}
