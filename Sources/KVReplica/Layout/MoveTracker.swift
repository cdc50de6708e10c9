import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging
import Synchronization

/// How the groups that move to this node get on.
extension LayoutStore {
  /// Takes note that this node has all of a group.
  func synced(_ group: SyncedGroup) {
    state.withLock { state in
      state.synced.insert(group)
      state.shortage.remove(group)
    }
    heard.news.signal()
  }

  /// The groups that move and have not arrived here.
  func awaitedGroups(_ layout: Layout) -> [SyncedGroup] {
    let synced = state.withLock { $0.synced }
    return layout.groups.indices.filter { layout.groups[$0].phase == .moving }
      .map { SyncedGroup(group: UInt8($0), epoch: layout.groups[$0].epoch) }.filter { !synced.contains($0) }
  }

  /// The findings of the `StallWatch`.
  package var stalls: [Problem] { state.withLock { $0.stalls }.map { Problem(.stalled, $0) } }

  /// Takes note of why a group cannot be moved here now, or that it can.
  package func note(trouble: String?, group: Int) {
    let isNew = state.withLock { state in
      defer { state.troubles[group] = trouble }
      return trouble != nil && state.troubles[group] != trouble
    }
    if let trouble, isNew { log(trouble, group: group) }
  }

  /// Takes note that a group does not fit. The plan moves others first, and reports it if that does not help.
  func noteLackOfRoom(_ reason: String, for goal: SyncedGroup, roomBytes: Int, began: Instant) {
    let group = Int(goal.group)
    let isFirst = state.withLock { state in
      guard state.file.record.known?.groups[group].epoch == goal.epoch else { return false }
      state.troubles[group] = nil
      defer { state.shortage.add(goal, roomBytes: roomBytes, began: began, at: .now) }
      return state.shortage.groups.isEmpty
    }
    if isFirst { log(reason, group: group) }
    heard.news.signal()
  }

  var lacksRoom: Bool { state.withLock { !$0.shortage.groups.isEmpty } }

  /// Lets groups move here again if they may fit. True if the other hosts are to be told so.
  func reviewShortage() async -> Bool {
    guard lacksRoom else { return false }
    // What is left of a group when it moves again would go to aside/, and take room there.
    let roomBytes = hellos.allSatisfy(\.isSwept) ? await store.roomBytes() ?? 0 : 0
    guard state.withLock({ $0.shortage.review(roomBytes: roomBytes, at: .now) }) else { return false }
    heard.news.signal()
    return true
  }

  private func log(_ trouble: String, group: Int) {
    logger.warning(
      "a group of values cannot be moved yet, and is tried again: \(trouble)",
      metadata: ["group": "\(ValuePath.shards[group])"])
  }
}
