import KVCluster
import KVCore
import Synchronization

/// The groups that `GroupSweeper` must check, because their files may now belong to other disks.
package final class SweepQueue: Sendable {
  private struct State {
    var formerLists: FormerMemberLists
    var layout: Layout?
    var unswept = Set(0..<Slot.groupCount)
    var sweeping: Set<Int> = []
  }

  private let state: Mutex<State>

  init(_ formerLists: FormerMemberLists) { state = Mutex(State(formerLists: formerLists)) }

  var formerLists: FormerMemberLists { state.withLock { $0.formerLists } }

  /// Whether all groups have been swept. Always true without a layout, when no file can belong to another disk.
  package var isEmpty: Bool { state.withLock { $0.unswept.isEmpty && $0.sweeping.isEmpty || $0.layout == nil } }

  /// Adds the groups that a new layout may have taken from this disk.
  func follow(_ layout: Layout) {
    state.withLock { state in
      let earlier = exchange(&state.layout, with: layout)
      state.formerLists.follow(layout)
      state.unswept.formUnion(
        layout.groups.indices.filter { group in
          let phase = layout.groups[group].phase
          // The partial copy of a group whose move is reverted occupies space that other groups need.
          let isSetBack = earlier?.groups[group].phase == .moving && phase == .old
          return isSetBack || phase == .new || layout.next == nil || layout.isAtSupersededGoal(group)
        })
    }
  }

  func add(_ group: Int) { state.withLock { _ = $0.unswept.insert(group) } }

  /// Removes and returns all queued groups. They still count as unswept until `end` is called.
  func begin() -> Set<Int> {
    state.withLock { state in
      (state.sweeping, state.unswept) = (state.unswept, [])
      return state.sweeping
    }
  }

  func end() { state.withLock { $0.sweeping = [] } }
}
