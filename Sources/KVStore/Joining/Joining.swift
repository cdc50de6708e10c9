import KVCore
import KVHTTP
import KVLinux

/// What this disk stored before its host belonged to a cluster, and the host does not simply keep. It lies in `joining/`
/// until the cluster has it, under the names that it had in `values/`. What the cluster does not take lies in `refused/`.
extension Store {
  private static let asideNameMax = 200

  /// Moves the values whose slots are not kept to `joining/`, durably. Returns whether there were any. No value may be
  /// committed alone any more in their groups.
  package func leaveForCluster(keeping isKept: (Slot) -> Bool) throws(SystemError) -> Bool {
    var hasMoved = false
    for group in ValuePath.shards.indices {
      let slots = Slot.all(inGroup: group)
      let keptCount = slots.count(where: isKept)
      guard keptCount < slots.count, try hasFiles(dataDirectory.values, group) else { continue }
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
    for group in ValuePath.shards.indices where try hasFiles(joining, group) {
      if try !exchange(group, with: joining) {
        try moveValues(of: group, from: joining, to: dataDirectory.values) { _ in true }
      }
    }
    try settle()
    try pruneJoining()
  }

  func hasFiles(_ base: borrowing Directory, _ group: Int) throws(SystemError) -> Bool {
    guard let directory = try base.directory(ValuePath.shards[group]) else { return false }
    return try !directory.isEmpty()
  }

  /// Has a group's directory change places with an empty one. False if the file system cannot, or it is not empty.
  private func exchange(_ group: Int, with joining: borrowing Directory) throws(SystemError) -> Bool {
    let name = ValuePath.shards[group]
    _ = try joining.makeDirectory(name)
    if try hasFiles(joining, group), try hasFiles(dataDirectory.values, group) { return false }
    return (try? dataDirectory.values.exchange(name, with: name, in: joining)) ?? false
  }

  private func moveValues(
    of group: Int, from source: borrowing Directory, to target: borrowing Directory, where isMoved: (Slot) -> Bool
  ) throws(SystemError) {
    _ = try target.makeDurably(ValuePath.shards[group])
    var walk = try Walk(values: source, shard: ValuePath.shards[group])
    while let entry = walk.next() {
      guard case .value(let key, let place, let name) = entry, isMoved(key.slot) else { continue }
      _ = try move(key, name, from: place, to: target)
    }
  }

  /// Moves a value to where its key belongs below another directory, and returns that place. The group's directory in `target` must be
  /// durable. If the name is taken, the value goes to `aside/`.
  func move(
    _ key: Key, _ name: String, from place: Walk.Place, to target: borrowing Directory
  ) throws(SystemError) -> Directory {
    let path = ValuePath(key: key, slot: key.slot)
    var directory = try target.existing(path.directories[0])
    for name in path.directories.dropFirst() { directory = try directory.makeDurably(name) }
    if try directory.status(of: path.fileName) == nil {
      try place.directory.rename(name, to: path.fileName, in: directory)
    } else {
      try putAside(name, of: key, in: place)
    }
    return directory
  }

  /// Moves a file to `aside/`: one that is no value, or for whose name there is no place.
  package func putAside(_ name: String, of key: Key? = nil, in place: Walk.Place) throws(SystemError) {
    guard let status = try place.directory.status(of: name) else { return }
    let aside = try dataDirectory.root.makeDurably(StoreName.aside)
    let newName = "\(name.prefix(Self.asideNameMax)).\(status.inode)"
    if let key { try MovedKey.write(key, of: name, in: place.directory, as: newName, in: aside) }
    try place.directory.rename(name, to: newName, in: aside)
    try aside.sync()
    try place.directory.sync()
  }

  /// Makes durable what was moved, also by an earlier call that has failed, and forgets what was known of the groups.
  private func settle() throws(SystemError) {
    let groups = try groups(in: StoreName.joining)
    guard !groups.isEmpty else { return }
    // Keys may have been logged while their files were moved.
    for group in groups { keyLog?.discard(group) }
    try dataDirectory.root.syncFileSystem()
    knownValues.removeAll()
    index.forget(groups)
    for group in groups {
      usage.noteChange(shard: group)
      try count(shard: group)
    }
  }
}

/// For the worker that has the cluster take them.
extension Store {
  /// The groups of which something lies in `joining/` or `refused/`.
  package func groups(in name: String) throws(SystemError) -> [Int] { try dataDirectory.root.groups(in: name) }

  /// Goes through the values of such a group.
  package func walk(_ group: Int, in name: String) throws(SystemError) -> Walk? {
    try dataDirectory.root.walk(group, in: name)
  }

  /// How many values of a group wait to be taken.
  package func joiningCount(of group: Int) throws(SystemError) -> Int {
    try dataDirectory.root.valueCount(of: group, in: StoreName.joining)
  }

  /// Where a key's value lies in `joining/` or `refused/`, or nil if it is not there.
  package func place(of key: Key, in shelf: String) async throws(SystemError) -> (place: Walk.Place, name: String)? {
    try await perform { () throws(SystemError) in try dataDirectory.root.place(of: key, in: shelf) }
  }

  /// Opens a value that waits; nil if it is there no more, or only says that its key was deleted.
  package func open(_ name: String, in place: Walk.Place) throws(StoreError) -> StoredValue? {
    let opened = try StoreError.reading { () throws(SystemError) in try place.directory.openFile(name)
    }
    guard let file = opened else { return nil }
    let status = try StoreError.reading { () throws(SystemError) in try file.status() }
    return try StoredValue.read(file, status)
  }

  /// Removes a value that the cluster has, durably: else it might be taken for one that is still to be stored.
  package func removeTaken(_ name: String, in place: Walk.Place) async throws(SystemError) {
    _ = try place.directory.removeFile(name)
    try await syncs.sync(place.directory)
  }

  /// Moves a value that the cluster does not take to `refused/`, with the reason beside it.
  package func refuse(
    _ key: Key, _ name: String, in place: Walk.Place, because reason: String
  ) throws(SystemError) {
    guard let file = try place.directory.openFile(name) else { return }
    // The note of which value it replaces stays: without it, a value that fails to move would bring a deleted key back.
    // Where there is no room for an attribute, the value counts.
    _ = try? file.setAttribute(StoreName.refusalAttribute, Array(reason.utf8.prefix(Self.refusalBytesMax)))
    try file.sync()
    let refused = try dataDirectory.root.makeDurably(StoreName.refused)
    _ = try refused.makeDurably(ValuePath.shards[key.slot.group])
    let target = try move(key, name, from: place, to: refused)
    try target.sync()
    try place.directory.sync()
  }

  /// When something last came into `refused/`, or went, in nanoseconds since 1970; nil if there is no such directory.
  package func lastChange(in name: String) throws(SystemError) -> Int64? {
    guard let directory = try dataDirectory.root.directory(name),
      var latest = try dataDirectory.root.status(of: name)?.modifiedAtNanoseconds
    else { return nil }
    for shard in ValuePath.shards {
      if let status = try directory.status(of: shard) { latest = max(latest, status.modifiedAtNanoseconds) }
    }
    return latest
  }

  /// How many values lie in `refused/`, by the reason.
  package func refusals() throws(SystemError) -> [String: Int] {
    var counts: [String: Int] = [:]
    for group in try groups(in: StoreName.refused) {
      guard var walk = try walk(group, in: StoreName.refused) else { continue }
      while let entry = walk.next() {
        guard case .value(_, let place, let name) = entry, let file = try place.directory.openFile(name) else {
          continue
        }
        let reason = try file.attribute(StoreName.refusalAttribute, bytesMax: Self.refusalBytesMax)
        counts[reason.map { PrintableText.escape($0) } ?? "unknown reason", default: 0] += 1
      }
    }
    return counts
  }

  static let refusalBytesMax = 256

  /// Removes the directories in `joining/` that are empty by now, and then itself.
  package func pruneJoining() throws(SystemError) {
    try Self.prune(StoreName.joining, in: dataDirectory.root)
  }

  private static func prune(_ name: String, in parent: borrowing Directory) throws(SystemError) {
    guard let directory = try parent.directory(name) else { return }
    for inner in try directory.names() where try directory.status(of: inner)?.isDirectory == true {
      try prune(inner, in: directory)
    }
    _ = try parent.removeDirectory(name)
  }
}

extension StoredValue {
  /// Whether an administrator has sent it back from `refused/`.
  package var isAdopted: Bool {
    [StoreName.refusalAttribute, StoreName.replacedAttribute].contains {
      (try? file.attribute($0, bytesMax: Store.refusalBytesMax)) != nil
    }
  }

  /// Notes durably which of the cluster's values this one, which waits in `joining/`, is to replace.
  package func noteReplaced(entityTag: String) throws(SystemError) {
    try file.setAttribute(StoreName.replacedAttribute, Array(entityTag.utf8))
    try file.sync()
  }
}
