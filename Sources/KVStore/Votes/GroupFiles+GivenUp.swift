import KVCore
import KVLinux

/// Values of a disk that was given up. They may be wanted or outdated, so the administrator decides.
extension GroupFiles {
  /// Moves the values of these slots to `refused/`, durably. Deletions are dropped.
  package func refuseValues(of slots: Set<Slot>) throws(SystemError) {
    let groups = Set(slots.map(\.group))
    var changed: Set<Int> = []
    for group in groups.sorted() where try dataDirectory.values.hasFiles(of: group) {
      var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[group])
      while let entry = walk.next() {
        guard case .value(let key, let place, _) = entry, key.slot.group == group, slots.contains(key.slot) else {
          continue
        }
        // Not earlier: a full disk has no room for the directories.
        if changed.insert(group).inserted {
          // That saves a sync for each key.
          keyLog?.discard(group)
          _ = try dataDirectory.root.makeDurably(StoreName.refused).makeDurably(ValuePath.shards[group])
        }
        try change(outdated: key, by: .refuse(from: place))
      }
    }
    // An earlier call may have moved them, and then failed.
    changed.formUnion(try groups.intersection(shelves.groups(in: StoreName.refused)))
    if !changed.isEmpty, !dataDirectory.isReadOnly { try dataDirectory.root.syncFileSystem() }
  }
}
