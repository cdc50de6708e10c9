import KVCluster
import KVCore
import KVStore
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

  /// Keeps the lists so far for the next process, which may have to finish the sweep. A full disk must not keep the next layout from
  /// coming into force, since that may free it.
  func saveFormerLists(upTo layout: Layout) {
    let file = FormerListsFile(state.withLock { $0.formerLists.lists }, upTo: layout)
    do {
      try file.write(in: store.dataDirectory.root)
      note(nil, as: \.unsavedLists)
    } catch {
      note("the data directory's file 'former' cannot be written: \(error)", as: \.unsavedLists)
    }
  }

  /// Whether this disk is known to have been an owner of a slot, with no host given up since.
  func hasOwned(_ slot: Slot) -> Bool { state.withLock { $0.formerLists }.hasOwned(slot, ownDisk) }
}
