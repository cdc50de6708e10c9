import KVCore
import Synchronization

/// Which groups `GroupSweeper` has to look at.
extension LayoutStore {
  /// The groups that may hold what has become others', once.
  func beginSweep() -> Set<Int> {
    state.withLock { state in
      (state.sweeping, state.unswept) = (state.unswept, [])
      return state.sweeping
    }
  }

  /// Those that were begun with have been looked at.
  func endSweep() {
    state.withLock { $0.sweeping = [] }
    heard.news.signal()
  }

  /// Whether all of them have been looked at.
  package var isSwept: Bool {
    state.withLock { $0.unswept.isEmpty && $0.sweeping.isEmpty || $0.file.record.known == nil }
  }

  /// Has a group looked at again.
  func sweepAgain(_ group: Int) { state.withLock { _ = $0.unswept.insert(group) } }

  /// Whether this disk is known to have been an owner of a slot, with no host given up since.
  func hasOwned(_ slot: Slot) -> Bool { state.withLock { $0.formerLists }.hasOwned(slot, ownDisk) }
}
