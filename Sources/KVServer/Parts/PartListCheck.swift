import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that finds values with a missing part, among the values whose part lists are stored on this host.
///
/// The worker scans all lists only when parts may have been lost: after this node or another has started, possibly on a
/// restored disk; after a layout change, which may have given up a host; and when `kvctl check` requests it. A single
/// list is checked when a host has seen one of its parts fail.
struct PartListCheck: Worker {
  /// The bounds of the back-off between passes while a part is missing or cannot be checked.
  private static let retryPauses = Duration.seconds(5)...Duration.seconds(6 * 3600)
  /// How many findings are compared with the disk in one step.
  private static let reviewedMax = 256

  /// The state whose change may mean that parts were lost: the layout and the running node processes.
  private struct ClusterState: Equatable {
    let layoutVersion: UInt64?
    let processes: Set<UInt64>
  }

  let values: LargeValues
  let store: Store
  let layoutStatus: LayoutStatus
  let reports: PeerReports
  let peers: any PeerTextClient
  let logger: Logger
  let pace: Duration
  private var lastCheckedState: ClusterState?
  private var retryAt: Instant?
  private var retryPause = Self.retryPauses.lowerBound
  /// The earliest start of the next pass. Limits passes that `kvctl check` did not request to a tenth of the time.
  private var earliestPass = Instant.now
  /// Suspected keys whose other owners could not be notified.
  private var unnotifiedKeys: Set<Key> = []
  private var unreviewed: [Key] = []
  private var repeatedError = ErrorLogThrottle()

  init(
    values: LargeValues, store: Store, layoutStatus: LayoutStatus, reports: PeerReports, peers: any PeerTextClient,
    logger: Logger, pace: Duration
  ) {
    (self.values, self.store, self.layoutStatus, self.reports) = (values, store, layoutStatus, reports)
    (self.peers, self.logger, self.pace) = (peers, logger, pace)
  }

  private var incomplete: IncompleteValues { values.singleFiles.listing.incomplete }

  mutating func step() async {
    await forgetReplaced()
    let (start, isRequested) = (Instant.now, await store.isPartsReportRequested())
    // When `kvctl check` ends, listings must already show the values that it has moved to quarantine.
    let quarantined = isRequested ? await store.verifier.noteAllQuarantined() : []
    for key in incomplete.takeSuspects().union(quarantined) { await examine(key) }
    let layout = values.current.value.topology.layout
    let now = ClusterState(layoutVersion: layout?.version, processes: reports.processes)
    // While values move, the layout changes all the time.
    let hasChanged = now != lastCheckedState && (layout?.next == nil || lastCheckedState == nil)
    let isDue = hasChanged || retryAt.map { $0 <= .now } == true
    // Wait until restored copies have been compared: before that, a read could commit a stale part list.
    guard isRequested || isDue && Instant.now >= earliestPass && !layoutStatus.needsComparison else { return }
    if hasChanged { (lastCheckedState, retryPause) = (now, Self.retryPauses.lowerBound) }
    guard let report = await pass(since: start), isRequested else { return }
    do throws(SystemError) { try await store.publish(report) } catch {
      let text = "kvctl check cannot be told which values lack a part: \(error)"
      if repeatedError.note(text, at: .now) { logger.warning("\(text)") }
    }
  }

  // MARK: All lists

  /// Checks all part lists on this host and schedules a retry if needed. Returns nil if the lists cannot be enumerated
  /// now.
  private mutating func pass(since start: Instant) async -> PartsReport? {
    for key in unnotifiedKeys where await notifyOwners(of: key) { unnotifiedKeys.remove(key) }
    let report = try? await checkLists(PartsReport(begunAt: start))
    earliestPass = .after(Instant.now.since(start) * 9)
    retryAt = nil
    if report != PartsReport(begunAt: start) || !unnotifiedKeys.isEmpty {
      retryAt = .after(retryPause)
      retryPause = min(retryPause * 2, Self.retryPauses.upperBound)
    }
    return report
  }

  private func checkLists(_ empty: PartsReport) async throws(ExchangeError) -> PartsReport {
    var report = empty
    try await values.singleFiles.forEachPartList { value in
      guard value.isDamaged || PartListMetadata(parsing: value.contentType) != nil, let key = try? Key(value.key),
        !value.isDamaged || incomplete.finding(of: key) != nil
      else { return }
      let wasKnown = incomplete.finding(of: key) != nil
      switch await values.examine(key) {
      case .complete: break
      case .incomplete where incomplete.finding(of: key) == nil: report.omittedGapCount += 1
      // A listing shows what most owners report, so all owners are notified. A later step retries a failed
      // notification.
      case .incomplete: if !wasKnown, await !notifyOwners(of: key) { incomplete.suspect(key) }
      case .inconclusive: report.unansweredCount += incomplete.finding(of: key) == nil ? 1 : 0
      }
    }
    report.gaps = incomplete.findings.map { PartsReport.Gap(key: $0.key, offset: $0.value.offset) }
    return report
  }

  // MARK: One list

  private mutating func examine(_ key: Key) async {
    var isDone = true
    if values.current.value.topology.owns(key.slot), incomplete.finding(of: key) == nil {
      isDone = await values.examine(key) == .complete
    }
    if await !notifyOwners(of: key) {
      if unnotifiedKeys.count < IncompleteValues.suspectsMax { unnotifiedKeys.insert(key) }
      isDone = false
    }
    guard !isDone else { return }
    retryPause = Self.retryPauses.lowerBound
    retryAt = min(retryAt ?? .after(retryPause), .after(retryPause))
  }

  /// Asks the other owners of a key to check its parts. Returns false if any of them cannot do so now.
  private func notifyOwners(of key: Key) async -> Bool {
    let cluster = values.current.value
    let topology = cluster.topology
    var isTold = true
    for peer in topology.ownerNames(of: key.slot).filter({ $0 != topology.nodeName }).compactMap(topology.peer(named:))
    {
      let head = HTTPRequestHead(
        method: "GET", target: HTTPTarget(key: key.bytes, query: Array("parts".utf8)),
        fields: PeerProtocol.fields(to: peer, mark: topology.relayMark))
      let request = PeerTextRequest(subject: "PARTS", head: head, answerBytesMax: PartList.encodedBytesMax)
      do throws(ExchangeError) { _ = try await peers.ask(request, of: peer, cluster.limits) } catch {
        if error.kind == nil || error.kind == .unavailable { isTold = false }
      }
    }
    return isTold
  }

  /// Drops findings about lists that were replaced, deleted or moved away. No other host is contacted.
  private mutating func forgetReplaced() async {
    if unreviewed.isEmpty { unreviewed = Array(incomplete.findings.keys) }
    let keys = Array(unreviewed.suffix(Self.reviewedMax))
    guard !keys.isEmpty else { return }
    unreviewed.removeLast(keys.count)
    for (key, head) in zip(keys, await store.files.heads(of: keys)) {
      guard let finding = incomplete.finding(of: key), head == nil || head?.checksum != finding.list else { continue }
      incomplete.remove(key)
      // The list may be unchanged, with a checksum that was recorded after the finding.
      if head?.isPartList == true { incomplete.suspect(key) }
    }
  }
}
