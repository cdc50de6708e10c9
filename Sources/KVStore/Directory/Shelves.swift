import KVCore
import KVLinux

/// The directories of a data directory that hold values under the same names as `values/`: `joining/` and `refused/`.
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
