import KVCluster
import KVCore
import KVLinux
import KVStore
import Synchronization

/// The worker that reports when this disk's moves, sweeps, layout changes or repairs stall. It checks only for
/// progress, so it also detects causes that nothing else reports.
struct StallWatch: Worker {
  let pace = Self.idlePace

  private let layouts: LayoutStore
  private let current: CurrentCluster
  private let store: Store
  private let moves: MoveTracker
  private let sweeps: SweepQueue
  private let repair: RepairStatus
  private let mover: GroupMover
  private var moveStandstill = StallDetector()
  private var sweepStandstill = StallDetector()
  private var decisionStandstill = StallDetector()
  private var repairStandstill = StallDetector()

  init(
    layouts: LayoutStore, current: CurrentCluster, store: Store, moves: MoveTracker, sweeps: SweepQueue,
    repair: RepairStatus, mover: GroupMover
  ) {
    (self.layouts, self.current, self.store, self.moves) = (layouts, current, store, moves)
    (self.sweeps, self.repair, self.mover) = (sweeps, repair, mover)
  }

  mutating func step() async {
    guard let layout = layouts.knownLayout else { return }
    var found = [stalledMove(layout)]
    // A read-only disk can neither remove nor repair anything, and the status reports it anyway.
    if !store.isOpenedReadOnly { found += [stalledSweep(layout), stalledDecision(layout), stalledRepair()] }
    moves.note(stalls: found.compactMap(\.self))
  }

  private mutating func stalledMove(_ layout: Layout) -> String? {
    let groups =
      current.value.topology.ownMember == nil ? [] : moves.pendingGroups(layout).map { Int($0.group) }
    guard moveStandstill.observe(groups.isEmpty ? nil : groups + mover.progress, at: .now) else { return nil }
    if store.isOpenedReadOnly { return stalledByReadOnlyDisk(layout) }
    return "a move waits for values from their present owners\(silentHostsText)"
  }

  /// Returns the message for a move that waits for this read-only disk, or nil if the other next owners are enough.
  private func stalledByReadOnlyDisk(_ layout: Layout) -> String? {
    let idle = layouts.plan.readOnlyDisks(of: layout).union(layouts.status.absentMembers(of: layout))
    guard layout.next?.keepsMajorities(without: idle) == false,
      let command = layout.forceCommand(reported: layout.members.filter { !idle.contains($0.member) }.map(\.disk))
    else { return nil }
    return "a move waits for this read-only disk: mount it for writing, or give up what is on it (\(command))"
  }

  private mutating func stalledSweep(_ layout: Layout) -> String? {
    let isAwaited = layout.movedGroupCount == layout.groups.count && !sweeps.isEmpty
    guard sweepStandstill.observe(isAwaited ? [store.usage.total.count.values] : nil, at: .now) else { return nil }
    return "the end of a move waits for the new owners to confirm their copies\(silentHostsText)"
  }

  private mutating func stalledDecision(_ layout: Layout) -> String? {
    guard !layouts.isAdditionalDisk else { return nil }
    let plan = layouts.plan
    guard
      decisionStandstill.observe(plan.nextLayout(layout, .none).map { _ in [Int(clamping: layout.version)] }, at: .now)
    else {
      return nil
    }
    return "a change waits for \(plan.otherProposer ?? "this host") to get the votes of most hosts\(silentHostsText)"
  }

  private mutating func stalledRepair() -> String? {
    let (counts, since) = (repair.counts, repair.queue.withBacklog { $0.oldestStaleSince })
    // Bytes that are fetched for repeatedly failing attempts do not count as progress.
    let byteCount = repair.lastFailureReason == nil ? counts.fetchedBytes : 0
    guard repairStandstill.observe(since.map { [Int($0.nanoseconds), counts.repaired, byteCount] }, at: .now) else {
      return nil
    }
    return
      "the repair of \(Counted(repair.staleKeyCount, "key")) waits: \(repair.lastFailureReason ?? "the log has the reason")"
  }

  private var silentHostsText: String {
    let names = layouts.silentHosts.sorted().prefix(8)
    return names.isEmpty ? "" : " (no answer from \(names.joined(separator: ", ")))"
  }
}
