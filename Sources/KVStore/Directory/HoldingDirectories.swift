import KVCore
import KVHTTP
import KVLinux

/// Access to the *shelves* `joining/` and `refused/`: directories that hold values under the same paths as `values/`,
/// but whose values are not served.
package struct HoldingDirectories: Sendable {
  private static let asideNameCharactersMax = 200
  static let refusalBytesMax = 256

  let dataDirectory: DataDirectory
  let syncs: Syncs
  let threads: StoreThreads?

  /// Returns the groups that have a directory in the shelf `name`.
  package func groups(in name: String) throws(SystemError) -> [Int] { try dataDirectory.root.groups(in: name) }

  /// Returns a walk over a group's files in the shelf `name`, or nil if the group has no directory there.
  package func walk(_ group: Int, in name: String) throws(SystemError) -> Walk? {
    try dataDirectory.root.walk(group, in: name)
  }

  /// Returns the number of a group's values that wait in `joining/`.
  package func joiningCount(of group: Int) throws(SystemError) -> Int {
    try dataDirectory.root.valueCount(of: group, in: StoreName.joining)
  }

  /// Returns the directory and file name of a key's value in a shelf, or nil if the value is not there.
  package func place(of key: Key, in shelf: String) async throws(SystemError) -> (place: Walk.Place, name: String)? {
    try await threads.perform { () throws(SystemError) in try dataDirectory.root.place(of: key, in: shelf) }
  }

  /// Opens a value in a shelf. Returns nil if the file is gone or is a tombstone.
  package func open(_ name: String, in place: Walk.Place) throws(StoreError) -> StoredValue? {
    let opened = try StoreError.reading { () throws(SystemError) in try place.directory.openFile(name)
    }
    guard let file = opened else { return nil }
    let status = try StoreError.reading { () throws(SystemError) in try file.status() }
    return try StoredValue.read(file, status)
  }

  /// Removes a value that the cluster has stored. The removal is synced, or a power cut could make the value look as if
  /// it still had to be stored.
  package func removeStored(_ name: String, in place: Walk.Place) async throws(SystemError) {
    _ = try place.directory.removeFile(name)
    try await syncs.sync(place.directory)
  }

  /// Moves a value that the cluster has refused to `refused/`, and records the reason in an attribute.
  package func refuse(
    _ key: Key, _ name: String, in place: Walk.Place, because reason: String
  ) throws(SystemError) {
    guard let file = try place.directory.openFile(name) else { return }
    // Keep `replacedEntityTagAttribute`: without it, a value that fails to move could bring back a deleted key. If the
    // reason cannot be recorded, the value is moved anyway.
    _ = try? file.setAttribute(StoreName.refusalAttribute, Array(reason.utf8.prefix(Self.refusalBytesMax)))
    try file.sync()
    let refused = try dataDirectory.root.makeDurably(StoreName.refused)
    _ = try refused.makeDurably(ValuePath.shards[key.slot.group])
    let target = try move(key, name, from: place, to: refused)
    try target.sync()
    try place.directory.sync()
  }

  /// Returns when a file was last added to or removed from the shelf `name`, in nanoseconds since 1970. Returns nil if
  /// the shelf does not exist.
  package func lastChange(in name: String) throws(SystemError) -> Int64? {
    guard let directory = try dataDirectory.root.directory(name),
      var latest = try dataDirectory.root.status(of: name)?.modifiedAtNanoseconds
    else { return nil }
    for shard in ValuePath.shards {
      if let status = try directory.status(of: shard) { latest = max(latest, status.modifiedAtNanoseconds) }
    }
    return latest
  }

  /// Returns the number of values in `refused/` for each reason.
  package func refusalCountsByReason() throws(SystemError) -> [String: Int] {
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

  /// Removes the empty directories in `joining/`, and `joining/` itself if it is then empty.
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

  /// Moves a value to its key's path below `target`, and returns the directory of that path. The group's directory in
  /// `target` must already be durable. If the name is taken, the value is moved to `aside/` instead.
  func move(
    _ key: Key, _ name: String, from place: Walk.Place, to target: borrowing Directory
  ) throws(SystemError) -> Directory {
    let path = ValuePath(key: key, slot: key.slot)
    var directory = try target.requireSubdirectory(path.directories[0])
    for name in path.directories.dropFirst() { directory = try directory.makeDurably(name) }
    if try directory.status(of: path.fileName) == nil {
      try place.directory.rename(name, to: path.fileName, in: directory)
    } else {
      try putAside(name, of: key, in: place)
    }
    return directory
  }

  /// Durably moves a file to `aside/`, because it is not a value or because its name is taken at its destination.
  package func putAside(_ name: String, of key: Key? = nil, in place: Walk.Place) throws(SystemError) {
    guard let status = try place.directory.status(of: name) else { return }
    let aside = try dataDirectory.root.makeDurably(StoreName.aside)
    let newName = "\(name.prefix(Self.asideNameCharactersMax)).\(status.inode)"
    if let key { try MovedFileKeyRecord.write(key, of: name, in: place.directory, as: newName, in: aside) }
    try place.directory.rename(name, to: newName, in: aside)
    try aside.sync()
    try place.directory.sync()
  }

  /// Moves a file to `refused/`, or removes it if it is a tombstone or a delete marker. An unreadable file is moved,
  /// because it may be a value. Only `KeyChanges.apply` may call this, under the key's lock.
  func moveToRefused(_ key: Key, _ name: String, from place: Walk.Place) throws(SystemError) {
    if let file = try? place.directory.openFile(name) {
      if let attribute = try? ValueAttribute.read(file, of: key),
        attribute.isDeletion || attribute.versionRecord?.isMarker == true
      {
        return _ = try place.directory.removeFile(name)
      }
      try? file.setAttribute(StoreName.refusalAttribute, Array("its disk was given up".utf8))
    }
    _ = try move(key, name, from: place, to: dataDirectory.root.requireSubdirectory(StoreName.refused))
  }
}

extension StoredValue {
  /// Whether an administrator has moved this value back from `refused/`, to be stored again.
  package var isAdopted: Bool {
    [StoreName.refusalAttribute, StoreName.replacedEntityTagAttribute].contains {
      (try? file.attribute($0, bytesMax: HoldingDirectories.refusalBytesMax)) != nil
    }
  }

  /// Durably records the entity tag of the cluster's value that this value in `joining/` is to replace.
  package func noteReplaced(entityTag: String) throws(SystemError) {
    try file.setAttribute(StoreName.replacedEntityTagAttribute, Array(entityTag.utf8))
    try file.sync()
  }
}

/// Operations on the shelves of a data directory, which also work for tools that do not open the store.
extension Directory {
  /// Returns the groups that have a directory in the subdirectory `name`.
  func groups(in name: String) throws(SystemError) -> [Int] {
    guard let directory = try directory(name) else { return [] }
    let names = Set(try directory.names())
    return ValuePath.shards.indices.filter { names.contains(ValuePath.shards[$0]) }
  }

  /// Returns a walk over a group's files in the subdirectory `name`, or nil if the group has no directory there.
  func walk(_ group: Int, in name: String) throws(SystemError) -> Walk? {
    guard let directory = try directory(name), try directory.status(of: ValuePath.shards[group]) != nil else {
      return nil
    }
    return try Walk(values: directory, shard: ValuePath.shards[group], in: name)
  }

  /// Returns the number of a group's values in the subdirectory `name`.
  func valueCount(of group: Int, in name: String) throws(SystemError) -> Int {
    var walk = try walk(group, in: name)
    var count = 0
    while let entry = walk?.next() { if case .value = entry { count += 1 } }
    return count
  }

  /// Returns the directory and file name of a key's value in the subdirectory `name`, or nil if the value is not there.
  func place(of key: Key, in name: String) throws(SystemError) -> (place: Walk.Place, name: String)? {
    let path = ValuePath(key: key, slot: key.slot)
    guard var directory = try directory(name) else { return nil }
    for name in path.directories {
      guard let next = try directory.directory(name) else { return nil }
      directory = next
    }
    guard try directory.status(of: path.fileName) != nil else { return nil }
    return (Walk.Place(directory, [name] + path.directories), path.fileName)
  }

  /// Returns the directory and file name for a key's value in the subdirectory `name`, and durably creates any missing
  /// directories.
  func makePlace(
    of key: Key, in name: String, forOwner: Bool = false
  ) throws(SystemError) -> (place: Walk.Place, name: String) {
    let path = ValuePath(key: key, slot: key.slot)
    var directory = try makeDurably(name, forOwner: forOwner)
    for name in path.directories { directory = try directory.makeDurably(name, forOwner: forOwner) }
    return (Walk.Place(directory, [name] + path.directories), path.fileName)
  }

  /// Creates a subdirectory if necessary, makes it durable and opens it, so that a power cut cannot lose it along with
  /// the files moved into it. With `forOwner`, a process that runs as root gives it to the owner of this directory.
  func makeDurably(_ name: String, forOwner: Bool = false) throws(SystemError) -> Directory {
    let directory = try makeAndOpen(name)
    if forOwner { try directory.give(toOwnerOf: self) }
    // Sync even if the directory already existed, because an earlier call may have failed to sync.
    try sync()
    return directory
  }
}
