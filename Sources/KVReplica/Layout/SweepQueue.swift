import KVCluster
import KVCore
import Synchronization

/// The groups whose files may have become other disks', which `GroupSweeper` has to look at.
package final class SweepQueue: Sendable {
  private struct State {
    var formerLists: FormerLists
    var layout: Layout?
    var unswept = Set(0..<Slot.groupCount)
    var sweeping: Set<Int> = []
  }

  private let state: Mutex<State>

  init(_ formerLists: FormerLists) { state = Mutex(State(formerLists: formerLists)) }

  var formerLists: FormerLists { state.withLock { $0.formerLists } }

  /// Whether all groups have been looked at. Without a layout, no file is another disk's.
  package var isEmpty: Bool { state.withLock { $0.unswept.isEmpty && $0.sweeping.isEmpty || $0.layout == nil } }

  /// Adds the groups that a layout, which comes into force, may have taken from this disk.
  func follow(_ layout: Layout) {
    state.withLock { state in
      let earlier = exchange(&state.layout, with: layout)
      state.formerLists.follow(layout)
      state.unswept.formUnion(
        layout.groups.indices.filter { group in
          let phase = layout.groups[group].phase
          // What has arrived of a group that is set back takes the room that others need.
          let isSetBack = earlier?.groups[group].phase == .moving && phase == .old
          return isSetBack || phase == .new || layout.next == nil || layout.isAtSupersededGoal(group)
        })
    }
  }

  func add(_ group: Int) { state.withLock { _ = $0.unswept.insert(group) } }

  /// Takes all groups. They count as waiting until `end`.
  func begin() -> Set<Int> {
    state.withLock { state in
      (state.sweeping, state.unswept) = (state.unswept, [])
      return state.sweeping
    }
  }

  func end() { state.withLock { $0.sweeping = [] } }
}
