import KVCore
import KVHTTP
import KVLinux

/// The directories of a data directory that hold values under the same names as `values/`: `joining/` and `refused/`.
package struct Shelves: Sendable {
  private static let asideNameMax = 200
  static let refusalBytesMax = 256

  let dataDirectory: DataDirectory
  let syncs: Syncs
  let threads: StoreThreads?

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
    try await threads.perform { () throws(SystemError) in try dataDirectory.root.place(of: key, in: shelf) }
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

  /// Only for `apply`, under the key's lock. A file that cannot be read may be a value.
  func moveToRefused(_ key: Key, _ name: String, from place: Walk.Place) throws(SystemError) {
    if let file = try? place.directory.openFile(name) {
      if let attribute = try? ValueAttribute.read(file, of: key),
        attribute.isDeletion || attribute.versionRecord?.isMarker == true
      {
        return _ = try place.directory.removeFile(name)
      }
      try? file.setAttribute(StoreName.refusalAttribute, Array("its disk was given up".utf8))
    }
    _ = try move(key, name, from: place, to: dataDirectory.root.existing(StoreName.refused))
  }
}

extension StoredValue {
  /// Whether an administrator has sent it back from `refused/`.
  package var isAdopted: Bool {
    [StoreName.refusalAttribute, StoreName.replacedAttribute].contains {
      (try? file.attribute($0, bytesMax: Shelves.refusalBytesMax)) != nil
    }
  }

  /// Notes durably which of the cluster's values this one, which waits in `joining/`, is to replace.
  package func noteReplaced(entityTag: String) throws(SystemError) {
    try file.setAttribute(StoreName.replacedAttribute, Array(entityTag.utf8))
    try file.sync()
  }
}

/// For tools that do not open the store.
extension Directory {
  /// The groups that have a directory there.
  func groups(in name: String) throws(SystemError) -> [Int] {
    guard let directory = try directory(name) else { return [] }
    let names = Set(try directory.names())
    return ValuePath.shards.indices.filter { names.contains(ValuePath.shards[$0]) }
  }

  /// Goes through a group's values there, or nil if it has no directory.
  func walk(_ group: Int, in name: String) throws(SystemError) -> Walk? {
    guard let directory = try directory(name), try directory.status(of: ValuePath.shards[group]) != nil else {
      return nil
    }
    return try Walk(values: directory, shard: ValuePath.shards[group], in: name)
  }

  /// How many values of a group lie there.
  func valueCount(of group: Int, in name: String) throws(SystemError) -> Int {
    var walk = try walk(group, in: name)
    var count = 0
    while let entry = walk?.next() { if case .value = entry { count += 1 } }
    return count
  }

  /// Where a key's value lies there, or nil if none does.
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

  /// The same for a value that is to come there: makes what is missing on the way, durably.
  func makePlace(
    of key: Key, in name: String, forOwner: Bool = false
  ) throws(SystemError) -> (place: Walk.Place, name: String) {
    let path = ValuePath(key: key, slot: key.slot)
    var directory = try makeDurably(name, forOwner: forOwner)
    for name in path.directories { directory = try directory.makeDurably(name, forOwner: forOwner) }
    return (Walk.Place(directory, [name] + path.directories), path.fileName)
  }

  /// Opens a directory that files are to move into, which a power cut must not take away with them. What root makes `forOwner`
  /// belongs to the owner of this directory.
  func makeDurably(_ name: String, forOwner: Bool = false) throws(SystemError) -> Directory {
    let directory = try makeAndOpen(name)
    if forOwner { try directory.give(toOwnerOf: self) }
    // Also if it was there: an earlier call may have failed to sync.
    try sync()
    return directory
  }
}
