import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging
import Synchronization

/// The progress of the groups that move to this disk.
package final class MoveTracker: Sendable {
  private struct State {
    var layout: Layout?
    var synced: Set<SyncedGroup> = []
    var shortage = SpaceShortage()
    /// For each blocked group, the reason why it cannot be moved here now.
    var troubles: [Int: String] = [:]
    var stalls: [String] = []
    var estimate: MoveEstimate?
  }

  private let state = Mutex(State())
  /// Signalled when there is progress to report to the other hosts.
  private let progressChanged: Event
  private let logger: Logger

  init(progressChanged: Event, logger: Logger) { (self.progressChanged, self.logger) = (progressChanged, logger) }

  /// Discards the state that a new layout makes obsolete.
  func follow(_ layout: Layout) {
    state.withLock { state in
      state.troubles = state.troubles.filter { layout.groups[$0.key].phase == .moving }
      if state.estimate?.tracksChangeIn(layout) != true { state.estimate = MoveEstimate(layout, at: .now) }
      state.estimate?.recordProgress(layout, at: .now)
      state.synced = state.synced.filter { layout.groups[Int($0.group)].epoch == $0.epoch }
      state.shortage.removeObsoleteGroups(layout, after: state.layout)
      state.layout = layout
    }
  }

  /// Resets the progress after the disk has been emptied.
  func resetProgress() { state.withLock { ($0.synced, $0.shortage) = ([], SpaceShortage()) } }

  /// Records that this disk has all of a group.
  func noteArrival(of group: SyncedGroup) {
    state.withLock { state in
      state.synced.insert(group)
      state.shortage.remove(group)
    }
    progressChanged.signal()
  }

  var synced: Set<SyncedGroup> { state.withLock { $0.synced } }
  var groupsLackingSpace: Set<SyncedGroup> { state.withLock { $0.shortage.groups } }
  var lacksSpace: Bool { !groupsLackingSpace.isEmpty }
  /// The estimate of the remaining time, or nil unless a change is in progress.
  var estimate: MoveEstimate? { state.withLock { $0.estimate } }
  var firstGroupFailure: (group: Int, reason: String)? {
    state.withLock { $0.troubles.min { $0.key < $1.key }.map { ($0, $1) } }
  }

  /// Returns the moving groups that have not arrived here yet.
  func pendingGroups(_ layout: Layout) -> [SyncedGroup] {
    let synced = synced
    return layout.groups.indices.filter { layout.groups[$0].phase == .moving }
      .map { SyncedGroup(group: UInt8($0), epoch: layout.groups[$0].epoch) }.filter { !synced.contains($0) }
  }

  /// The findings of the `StallWatch`.
  package var stalls: [Problem] { state.withLock { $0.stalls }.map { Problem(.stalled, $0) } }

  func note(stalls: [String]) { state.withLock { $0.stalls = stalls } }

  /// Records why a group cannot be moved here now, or clears the reason if `trouble` is nil.
  func note(trouble: String?, group: Int) {
    let earlier = state.withLock { exchange(&$0.troubles[group], with: trouble) }
    if let trouble, trouble != earlier { log(trouble, group: group) }
  }

  /// Records that a group does not fit on this disk. The plan then moves other groups first, and reports a problem if
  /// that does not help.
  func noteLackOfSpace(_ reason: String, for goal: SyncedGroup, roomBytes: Int, began: Instant) {
    let group = Int(goal.group)
    let isFirst = state.withLock { state in
      guard state.layout?.groups[group].epoch == goal.epoch else { return false }
      state.troubles[group] = nil
      defer { state.shortage.add(goal, roomBytes: roomBytes, began: began, at: .now) }
      return state.shortage.groups.isEmpty
    }
    if isFirst { log(reason, group: group) }
    progressChanged.signal()
  }

  /// Allows the groups that did not fit to be retried if they may fit now. Returns true if the other hosts must be
  /// notified.
  func recheckSpaceShortage(roomBytes: Int) -> Bool {
    guard state.withLock({ $0.shortage.endIfRetryIsDue(roomBytes: roomBytes, at: .now) }) else { return false }
    progressChanged.signal()
    return true
  }

  private func log(_ trouble: String, group: Int) {
    logger.warning(
      "a group of values cannot be moved yet, and is tried again: \(trouble)",
      metadata: ["group": "\(ValuePath.shards[group])"])
  }
}
