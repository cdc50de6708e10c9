import KVCluster
import KVCore
import KVLinux
import Logging

/// Sees to it that all owners of the keys of this node hold the same: it looks at keys of which it is known that one may hold
/// less, and from time to time compares all that it has with what the others have. An owner fetches what it lacks; the others only
/// tell it.
///
/// - `RepairQueue` has the keys of which a round or a GET has seen that an owner lacks something, that were deleted, or whose bytes a
///   check found damaged.
/// - `KeyRepair` mends one key. It asks all owners. Those that missed what is decided are told, by the layout by which they were asked. If
///   an owner holds something newer than the others agree on, a round settles it. A deletion that all hold is forgotten once all have
///   promised a ballot above it.
/// - `GroupComparison` finds all other differences: it compares a digest of each slot (`GroupDigest`), and the keys of slots
///   whose digests differ.
package struct RepairLoop: Sendable {
  private static let pace = Duration.milliseconds(250)
  /// How many keys are looked at at a time: one with many bytes does not hold up the others.
  private static let width = 4
  /// How long after a comparison the next one begins, and how long after one that was cut short.
  private static let comparisonPause = Duration.seconds(600)
  private static let retryPause = Duration.seconds(60)
  /// The same at first after a restore, when other owners may get their votes a moment later.
  private static let restoredRetryPause = Duration.seconds(2)

  package let layouts: LayoutStore
  package let record: RepairStatus
  package let logger: Logger
  private let repair: KeyRepair
  private let comparison: GroupComparison
  private let network: IOExecutor

  init(
    _ coordinator: Coordinator, _ current: CurrentCluster, _ metrics: Metrics, _ executors: Executors, _ logger: Logger
  ) {
    let record = RepairStatus(coordinator.missed)
    let pace = MovePace(current, metrics) { record.countFetched(byteCount: $0) }
    let repair = KeyRepair(coordinator: coordinator, pace: pace, record: record, logger: logger)
    (self.layouts, self.record, self.logger) = (coordinator.acceptors.layouts, record, logger)
    (self.repair, self.network) = (repair, executors.network)
    comparison = GroupComparison(
      layouts: layouts, repair: repair, record: record, metrics: metrics, network: executors.network)
  }

  /// Goes on until the task is cancelled.
  package func run() async {
    await withDiscardingTaskGroup { group in
      for _ in 0..<Self.width { group.addTask(executorPreference: network) { await lookAtKeys() } }
      group.addTask(executorPreference: network) { await compare() }
    }
  }

  // MARK: Keys that are known

  private func silent(_ layout: Layout) -> Set<Member> {
    Set(layout.members.map(\.member).filter { layouts.isSilent($0) })
  }

  private func lookAtKeys() async {
    while !Task.isCancelled {
      guard let layout = layouts.known, layout.hasCopies, layouts.mayVote,
        let key = record.queue.take(silent: silent(layout))
      else {
        if layouts.known?.hasCopies == false { record.queue.withBacklog { $0 = RepairBacklog() } }
        noteSilentHosts()
        guard await IOExecutor.current.wait(until: .after(Self.pace)) == .timedOut else { return }
        continue
      }
      let outcome = await repair.repair(key, layout)
      record.obstacle = obstacle(outcome, layout)
      guard let news = record.queue.withBacklog({ $0.finish(key, outcome.forBacklog, at: .now) }) else { continue }
      logger.warning(
        "cannot repair the copies of a key, will retry: \(news)",
        metadata: ["key": "\(key)"])
    }
  }

  /// A key that waits for a silent host is not tried, so no attempt gives the reason.
  private func noteSilentHosts() {
    guard let layout = layouts.known, record.obstacle == nil,
      let reason = obstacle(.waiting(for: Array(silent(layout))), layout), record.behindCount > 0
    else { return }
    record.obstacle = reason
  }

  private func obstacle(_ outcome: KeyRepair.Outcome, _ layout: Layout) -> String? {
    switch outcome.forBacklog {
    case .done, .notBefore: return nil
    case .failed(let reason): return reason
    case .waiting(let members):
      let names = layout.members.filter { members.contains($0.member) }.map(\.name)
      return names.isEmpty ? nil : "no answer from \(names.joined(separator: ", "))"
    }
  }

  // MARK: All keys

  private func compare() async {
    var due = Instant.now
    var (dueAfterRestore, pauseAfterRestore) = (Instant.now, Self.restoredRetryPause)
    var version: UInt64?
    var silentBefore: Set<Member> = []
    while await IOExecutor.current.wait(until: .after(Self.pace)) == .timedOut {
      guard let layout = layouts.known, layout.hasCopies, layouts.mayVote,
        layouts.current.value.topology.ownMember != nil
      else { continue }
      let silent = silent(layout)
      let returned = silentBefore.subtracting(silent)
      silentBefore = silent
      let isNew = layout.version != version && layout.next == nil
      let isAfterRestore = layouts.needsComparison && layout.next == nil && Instant.now >= dueAfterRestore
      let isDue = isNew || isAfterRestore || Instant.now >= due
      guard isDue || !returned.isEmpty else { continue }
      if layout.next == nil { version = layout.version }
      let summary = await comparison.pass(with: isDue ? nil : returned)
      // An owner that was left out, even for a while, is compared with as soon as it answers.
      silentBefore.formUnion(summary.leftOut)
      if isDue { due = .after(Self.comparisonPause) }
      if summary.isCutShort { due = min(due, .after(Self.retryPause)) }
      if isDue, summary.leftOut.isEmpty, !summary.isCutShort { record.queue.withBacklog { $0.compared() } }
      if isAfterRestore {
        layouts.state.withLock { $0.needsComparison = summary.isCutShort }
        dueAfterRestore = .after(pauseAfterRestore)
        pauseAfterRestore = summary.isCutShort ? min(pauseAfterRestore * 2, Self.retryPause) : Self.restoredRetryPause
      }
      tell(summary)
    }
  }

  private func tell(_ summary: GroupComparison.Summary) {
    guard summary.repaired > 0 || summary.forgotten > 0 else { return }
    logger.notice(
      "copies were compared with other hosts' and repaired",
      metadata: [
        "repaired": "\(summary.repaired)", "forgotten": "\(summary.forgotten)", "left": "\(summary.left)",
      ])
  }
}

extension KeyRepair.Outcome {
  /// What the backlog is told.
  var forBacklog: RepairBacklog.Outcome {
    switch self {
    case .whole, .told, .forgotten: .done
    case .deleted(let age): .notBefore(.after(RepairQueue.deletionAge - age))
    case .waiting(let members): .waiting(for: members)
    case .stuck(let reason): .failed(reason)
    }
  }
}

extension RepairStatus {
  /// Takes note of a key that is not done with; whether that is so.
  package func leave(_ key: Key, _ outcome: KeyRepair.Outcome) -> Bool {
    let now = Instant.now
    let (kind, due): (RepairBacklog.Kind, Instant)
    var waitingFor: Set<Member> = []
    switch outcome.forBacklog {
    case .done: return false
    case .notBefore(let time): (kind, due) = (.deleted, time)
    case .waiting(let members):
      (kind, due) = (.behind, now.advanced(by: RepairBacklog.firstPause))
      waitingFor = Set(members)
    case .failed: (kind, due) = (.behind, now.advanced(by: RepairBacklog.firstPause))
    }
    queue.withBacklog { $0.note(key, kind, at: now, due: due, waitingFor: waitingFor) }
    return true
  }
}
