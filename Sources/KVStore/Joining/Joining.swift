import KVCore
import KVHTTP
import KVLinux

/// Sets apart the values that this disk stored before its host joined a cluster and that the host cannot simply keep.
/// They are held in `joining/` until the cluster has stored them.
package struct Joining: Sendable {
  let holdingDirectories: HoldingDirectories
  let indexer: Indexer
  let keyLog: KeyLog?

  var dataDirectory: DataDirectory { holdingDirectories.dataDirectory }

  /// Durably moves the values of all slots that are not kept to `joining/`, and returns whether any may have moved. The
  /// caller must already have stopped this node from committing values alone in their groups.
  package func moveValuesToJoining(keeping isKept: (Slot) -> Bool) throws(SystemError) -> Bool {
    var hasMoved = false
    for group in ValuePath.shards.indices {
      let slots = Slot.all(inGroup: group)
      let keptCount = slots.count(where: isKept)
      guard keptCount < slots.count, try dataDirectory.values.hasFiles(of: group) else { continue }
      if !hasMoved { _ = try dataDirectory.root.makeDurably(StoreName.joining) }
      let joining = try dataDirectory.root.requireSubdirectory(StoreName.joining)
      keyLog?.discard(group)
      // If no slot of the group is kept, one exchange of directories moves all its values.
      if try keptCount > 0 ? true : !exchange(group, with: joining) {
        try moveValues(of: group, from: dataDirectory.values, to: joining) { !isKept($0) }
      }
      hasMoved = true
    }
    try finishMoves()
    return hasMoved
  }

  /// Moves all values from `joining/` back to `values/`. This is only valid while the host has not joined a cluster.
  package func moveValuesBackFromJoining() throws(SystemError) {
    guard let joining = try dataDirectory.root.directory(StoreName.joining) else { return }
    for group in ValuePath.shards.indices where try joining.hasFiles(of: group) {
      if try !exchange(group, with: joining) {
        try moveValues(of: group, from: joining, to: dataDirectory.values) { _ in true }
      }
    }
    try finishMoves()
    try holdingDirectories.pruneJoining()
  }

  /// Exchanges a group's directories in `values/` and `joining/`. Returns false if neither is empty, or if the file
  /// system cannot exchange them.
  private func exchange(_ group: Int, with joining: borrowing Directory) throws(SystemError) -> Bool {
    let name = ValuePath.shards[group]
    _ = try joining.makeDirectory(name)
    if try joining.hasFiles(of: group), try dataDirectory.values.hasFiles(of: group) { return false }
    return (try? dataDirectory.values.exchange(name, with: name, in: joining)) ?? false
  }

  private func moveValues(
    of group: Int, from source: borrowing Directory, to target: borrowing Directory, where isMoved: (Slot) -> Bool
  ) throws(SystemError) {
    _ = try target.makeDurably(ValuePath.shards[group])
    var walk = try Walk(values: source, shard: ValuePath.shards[group])
    while let entry = walk.next() {
      guard case .value(let key, let place, let name) = entry, isMoved(key.slot) else { continue }
      _ = try holdingDirectories.move(key, name, from: place, to: target)
    }
  }

  /// Makes all moves durable, including those of an earlier call that failed, and resets the key logs, caches, index
  /// and counts of the affected groups.
  private func finishMoves() throws(SystemError) {
    let groups = try holdingDirectories.groups(in: StoreName.joining)
    guard !groups.isEmpty else { return }
    // Keys may have been logged while their files were moved.
    for group in groups { keyLog?.discard(group) }
    try dataDirectory.root.syncFileSystem()
    indexer.files.valueFileCache.removeAll()
    indexer.index.forget(groups)
    for group in groups {
      indexer.usage.noteChange(shard: group)
      try indexer.count(shard: group)
    }
  }
}

extension Directory {
  /// Returns whether a group's subdirectory exists and is not empty.
  func hasFiles(of group: Int) throws(SystemError) -> Bool {
    guard let directory = try directory(ValuePath.shards[group]) else { return false }
    return try !directory.isEmpty()
  }
}
