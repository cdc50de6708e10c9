import KVCore
import KVLinux

/// Handling the values of a disk that the cluster has given up. They may be needed or stale, so the administrator
/// decides about them.
extension GroupFiles {
  /// Durably moves the values of these slots to `refused/`, and removes their tombstones and delete markers.
  package func refuseValues(of slots: Set<Slot>) throws(SystemError) {
    let groups = Set(slots.map(\.group))
    var changed: Set<Int> = []
    for group in groups.sorted() where try dataDirectory.values.hasFiles(of: group) {
      var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[group])
      while let entry = walk.next() {
        guard case .value(let key, let place, _) = entry, key.slot.group == group, slots.contains(key.slot) else {
          continue
        }
        // Create the directories only when a value needs them, because a full disk has no space for them.
        if changed.insert(group).inserted {
          // Discarding the group's key log saves a sync for each key.
          keyLog?.discard(group)
          _ = try dataDirectory.root.makeDurably(StoreName.refused).makeDurably(ValuePath.shards[group])
        }
        try change(outdated: key, by: .refuse(from: place))
      }
    }
    // Sync even if nothing moved now, because an earlier call may have moved values and then failed.
    changed.formUnion(try groups.intersection(holdingDirectories.groups(in: StoreName.refused)))
    if !changed.isEmpty, !dataDirectory.isReadOnly { try dataDirectory.root.syncFileSystem() }
  }
}
