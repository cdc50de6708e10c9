import KVCluster
import KVCore
import KVStore

/// The lists of the layouts that this disk has followed. What a disk had as an owner by one of them was handed over in a move:
/// if the present owners lack it, it was deleted since, or never decided.
struct FormerLists: Sendable {
  /// A value that is not looked at before its list is dropped from these stays, and counts as stranded.
  private(set) var lists: [MemberList] = []
  private var version: UInt64?

  /// What an earlier process has saved, if it leads up to the layout that the disk has.
  init(_ saved: FormerListsFile? = nil, before layout: Layout? = nil) {
    guard let saved, let layout, saved.cluster == layout.cluster, saved.version <= layout.version else { return }
    (lists, version) = (saved.lists, saved.version)
  }

  /// Takes note of a layout that comes into force.
  mutating func follow(_ layout: Layout) {
    let before = version
    version = layout.version
    // The version jumps when hosts are given up. Moves end without them then, and a former owner may have the last copy.
    if !layout.lost.isEmpty || layout.version >= (before ?? layout.version) + Layout.forcedVersions { lists = [] }
    if before == nil, layout.version < Layout.forcedVersions { lists = layout.predecessors }
    // After that only a change counts that is seen from its beginning.
    guard layout.lost.isEmpty, !lists.isEmpty || layout.next == nil else { return }
    for list in layout.lists where !lists.contains(list) { lists.append(list) }
    lists = lists.suffix(FormerListsFile.countMax)
  }

  /// Whether one of them makes the disk an owner of the slot.
  func hasOwned(_ slot: Slot, _ disk: DiskID) -> Bool {
    lists.contains { list in
      list.members.contains { $0.disk == disk && list.owners(of: slot).contains($0.member) }
    }
  }
}
