import KVCore
import KVHTTP
import KVLinux

/// The move of values that this disk stored before its host belonged to a cluster, and that the host does not simply keep. They lie
/// in `joining/` until the cluster has them.
package struct Joining: Sendable {
  let shelves: Shelves
  let indexer: Indexer
  let keyLog: KeyLog?

  var dataDirectory: DataDirectory { shelves.dataDirectory }

  /// Moves the values whose slots are not kept to `joining/`, durably. Returns whether there were any. No value may be
  /// committed alone any more in their groups.
  package func leaveForCluster(keeping isKept: (Slot) -> Bool) throws(SystemError) -> Bool {
    var hasMoved = false
    for group in ValuePath.shards.indices {
      let slots = Slot.all(inGroup: group)
      let keptCount = slots.count(where: isKept)
      guard keptCount < slots.count, try dataDirectory.values.hasFiles(of: group) else { continue }
      if !hasMoved { _ = try dataDirectory.root.makeDurably(StoreName.joining) }
      let joining = try dataDirectory.root.existing(StoreName.joining)
      keyLog?.discard(group)
      // One rename moves them all, however many there are.
      if try keptCount > 0 ? true : !exchange(group, with: joining) {
        try moveValues(of: group, from: dataDirectory.values, to: joining) { !isKept($0) }
      }
      hasMoved = true
    }
    try settle()
    return hasMoved
  }

  /// Undoes that, as long as the host has not come to belong to a cluster.
  package func returnFromJoining() throws(SystemError) {
    guard let joining = try dataDirectory.root.directory(StoreName.joining) else { return }
    for group in ValuePath.shards.indices where try joining.hasFiles(of: group) {
      if try !exchange(group, with: joining) {
        try moveValues(of: group, from: joining, to: dataDirectory.values) { _ in true }
      }
    }
    try settle()
    try shelves.pruneJoining()
  }

  /// Has a group's directory change places with an empty one. False if the file system cannot, or it is not empty.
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
      _ = try shelves.move(key, name, from: place, to: target)
    }
  }

  /// Makes durable what was moved, also by an earlier call that has failed, and forgets what was known of the groups.
  private func settle() throws(SystemError) {
    let groups = try shelves.groups(in: StoreName.joining)
    guard !groups.isEmpty else { return }
    // Keys may have been logged while their files were moved.
    for group in groups { keyLog?.discard(group) }
    try dataDirectory.root.syncFileSystem()
    indexer.files.knownValues.removeAll()
    indexer.index.forget(groups)
    for group in groups {
      indexer.usage.noteChange(shard: group)
      try indexer.count(shard: group)
    }
  }
}

extension Directory {
  /// Whether a group's directory in this one holds anything.
  func hasFiles(of group: Int) throws(SystemError) -> Bool {
    guard let directory = try directory(ValuePath.shards[group]) else { return false }
    return try !directory.isEmpty()
  }
}
