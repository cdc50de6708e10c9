import KVCluster
import KVCore
import KVLinux
import Logging

/// The worker that starts a `GroupComparison`: after a change of the layout or a restore, when an owner is back, and
/// every ten minutes.
struct ComparisonWorker: Worker {
  /// The interval between comparisons. `retryPause` applies after an incomplete one.
  private static let comparisonPause = Geometry.period(seconds: 600)
  private static let retryPause = Geometry.period(seconds: 60)
  /// The initial retry interval after a restore. It is short because other owners may regain their votes a moment
  /// later.
  private static let restoredRetryPause = Duration.seconds(2)

  private let comparison: GroupComparison
  private let layouts: LayoutStore
  private let current: CurrentCluster
  private var due = Instant.now
  private var dueAfterRestore = Instant.now
  private var pauseAfterRestore = Self.restoredRetryPause
  private var version: UInt64?
  private var previouslySilentMembers: Set<Member> = []
  private(set) var pace = RepairLoop.shortestPause

  init(_ comparison: GroupComparison, layouts: LayoutStore, current: CurrentCluster) {
    (self.comparison, self.layouts, self.current) = (comparison, layouts, current)
  }

  var events: [Event] { [layouts.changes] }
  var delay: Duration { RepairLoop.shortestPause }

  mutating func step() async {
    pace = Self.idlePace
    guard let layout = layouts.knownLayout, layout.isReplicated, current.value.topology.ownMember != nil else { return }
    // Poll, because regaining the vote does not always signal an event.
    guard layouts.mayVote else { return pace = RepairLoop.shortestPause }
    await compareIfDue(layout)
    let awaitsRestore = layouts.status.needsComparison && layout.next == nil
    pace = RepairLoop.pause(until: awaitsRestore ? min(due, dueAfterRestore) : due)
  }

  private mutating func compareIfDue(_ layout: Layout) async {
    let silent = layouts.silentMembers(of: layout)
    let returned = previouslySilentMembers.subtracting(silent)
    previouslySilentMembers = silent
    let isNew = layout.version != version && layout.next == nil
    let isAfterRestore = layouts.status.needsComparison && layout.next == nil && Instant.now >= dueAfterRestore
    let isDue = isNew || isAfterRestore || Instant.now >= due
    guard isDue || !returned.isEmpty else { return }
    if layout.next == nil { version = layout.version }
    let summary = await comparison.compareAllGroups(with: isDue ? nil : returned)
    // An owner that was skipped, even for part of the pass, is compared as soon as it responds.
    previouslySilentMembers.formUnion(summary.leftOut)
    if isDue { due = .after(Self.comparisonPause) }
    if summary.isCutShort { due = min(due, .after(Self.retryPause)) }
    if isDue, summary.leftOut.isEmpty, !summary.isCutShort { comparison.record.queue.withBacklog { $0.markComplete() } }
    if isAfterRestore {
      layouts.state.withLock { $0.needsComparison = summary.isCutShort }
      dueAfterRestore = .after(pauseAfterRestore)
      pauseAfterRestore = summary.isCutShort ? min(pauseAfterRestore * 2, Self.retryPause) : Self.restoredRetryPause
    }
    log(summary)
  }

  private func log(_ summary: GroupComparison.Summary) {
    guard summary.repaired > 0 || summary.forgotten > 0 else { return }
    comparison.repair.logger.notice(
      "copies were compared with other hosts' and repaired",
      metadata: [
        "repaired": "\(summary.repaired)", "forgotten": "\(summary.forgotten)", "left": "\(summary.left)",
      ])
  }
}
