import KVCluster
import KVCore
import KVStore
import Logging
import Synchronization

/// How the groups that move to this node get on.
extension LayoutStore {
  /// Takes note that this node has all of a group.
  func synced(_ group: SyncedGroup) {
    state.withLock { state in
      state.synced.insert(group)
      state.withoutRoom.remove(group)
    }
    heard.news.signal()
  }

  func isSynced(_ group: SyncedGroup) -> Bool { state.withLock { $0.synced.contains(group) } }

  /// Takes note of why a group cannot be moved here now, or that it can.
  package func note(trouble: String?, group: Int) {
    let isNew = state.withLock { state in
      defer { state.troubles[group] = trouble }
      return trouble != nil && state.troubles[group] != trouble
    }
    if let trouble, isNew { log(trouble, group: group) }
  }

  /// Takes note that a group does not fit. The plan moves others first, and reports it if that does not help.
  func noteLackOfRoom(_ reason: String, for goal: SyncedGroup) {
    let group = Int(goal.group)
    let isNew = state.withLock { state in
      guard state.file.record.known?.groups[group].epoch == goal.epoch else { return false }
      state.troubles[group] = nil
      return state.withoutRoom.insert(goal).inserted
    }
    guard isNew else { return }
    log(reason, group: group)
    heard.news.signal()
  }

  private func log(_ trouble: String, group: Int) {
    logger.warning(
      "a group of values cannot be moved yet, and is tried again: \(trouble)",
      metadata: ["group": "\(ValuePath.shards[group])"])
  }
}
