import KVCluster
import KVCore
import KVStore

/// The member lists of the layouts that this disk has followed. Values that the disk owned under one of these lists
/// were handed over in a move. So if the present owners lack such a value, it has since been deleted or was never
/// chosen.
struct FormerMemberLists: Sendable {
  /// The most recent lists. A value that has not been swept by the time its list is dropped stays on the disk, and
  /// counts as stranded.
  private(set) var lists: [MemberList] = []
  private var version: UInt64?

  /// Restores the lists that an earlier process saved, if they belong to the same cluster and are not newer than
  /// `layout`.
  init(_ saved: FormerListsFile? = nil, before layout: Layout? = nil) {
    guard let saved, let layout, saved.cluster == layout.cluster, saved.version <= layout.version else { return }
    (lists, version) = (saved.lists, saved.version)
  }

  /// Records a layout that comes into force.
  mutating func follow(_ layout: Layout) {
    let before = version
    version = layout.version
    // The version jumps when hosts are given up. Moves then finish without those hosts, and a former owner may have the
    // last copy.
    if !layout.lost.isEmpty || layout.version >= (before ?? layout.version) + Layout.forcedVersionJumpMin { lists = [] }
    if before == nil, layout.version < Layout.forcedVersionJumpMin { lists = layout.predecessors }
    // Once the lists are cleared, a change counts only if this disk has seen it from its beginning.
    guard layout.lost.isEmpty, !lists.isEmpty || layout.next == nil else { return }
    for list in layout.lists where !lists.contains(list) { lists.append(list) }
    lists = lists.suffix(FormerListsFile.countMax)
  }

  /// Returns whether any of the lists makes the disk an owner of the slot.
  func hasOwned(_ slot: Slot, _ disk: DiskID) -> Bool {
    lists.contains { list in
      list.members.contains { $0.disk == disk && list.owners(of: slot).contains($0.member) }
    }
  }
}
