import KVCore
import KVLinux

/// An iterator over the files of one of the 256 directories below `values/`, including the subdirectories of long keys.
/// The iterator holds only the names of the directories that it is currently in.
package struct Walk {
  /// An open directory that the walk has entered.
  package final class Place: Sendable {
    package let directory: Directory
    /// The components of the directory's path, relative to the data directory.
    package let path: [String]

    init(_ directory: consuming Directory, _ path: [String]) {
      self.directory = directory
      self.path = path
    }
  }

  /// One directory entry that the walk has found.
  package enum Entry: Sendable {
    /// A file whose name belongs to a key: a value, a tombstone or a mark. The caller must check whether the key
    /// belongs in this shard.
    case value(Key, Place, name: String)
    /// A file whose name does not belong to any key.
    case stray(Place, name: String)
    /// A directory or entry that cannot be read. The path is relative to the data directory.
    case unreadable(path: [String], SystemError)
  }

  /// A directory in progress, with the names that have yet to be visited.
  private struct Level {
    let place: Place
    var names: ArraySlice<String>
  }

  private var levels: [Level] = []

  /// Starts a walk. Throws if the shard's directory cannot be read, because any result would then be incomplete.
  package init(values: borrowing Directory, shard: String, in name: String = "values") throws(SystemError) {
    guard let directory = try values.directory(shard) else { throw .absent(call: "openat") }
    let names = try directory.namesByInode()
    levels = [Level(place: Place(directory, [name, shard]), names: names[...])]
  }

  /// Returns the next entry, or nil after the last. Entries come in inode order, which saves most seeks on a rotating
  /// disk.
  package mutating func next() -> Entry? {
    while let last = levels.indices.last {
      guard let name = levels[last].names.popFirst() else {
        levels.removeLast()
        continue
      }
      let place = levels[last].place
      do throws(SystemError) {
        if let inner = try directory(name, in: place) {
          levels.append(inner)
        } else if let key = ValuePath.key(names: place.path.dropFirst(2) + [name]) {
          return .value(key, place, name: name)
        } else {
          return .stray(place, name: name)
        }
      } catch {
        return .unreadable(path: place.path + [name], error)
      }
    }
    return nil
  }

  /// Opens the entry if it is a directory of long keys, whose name ends in `+`. Returns nil for any other entry.
  private func directory(_ name: String, in place: Place) throws(SystemError) -> Level? {
    guard name.hasSuffix("+"), place.path.count < Key.bytesMax,
      try place.directory.status(of: name)?.isDirectory == true, let directory = try place.directory.directory(name)
    else { return nil }
    let names = try directory.namesByInode()
    return Level(place: Place(directory, place.path + [name]), names: names[...])
  }
}

extension Walk {
  /// Calls `visit` with each key in a shard that has a value, in no particular order. Skips files whose keys belong in
  /// another shard, such as those that an operator has moved.
  static func forEachKey(
    shard number: Int, of values: borrowing Directory, _ visit: (Key, Slot) -> Void
  ) throws(SystemError) {
    var walk = try Walk(values: values, shard: ValuePath.shards[number])
    while let entry = walk.next() {
      switch entry {
      case .value(let key, let place, let name):
        let slot = key.slot
        guard slot.group == number, let status = try place.directory.status(of: name) else { continue }
        if try !place.directory.isDeletion(name, status) { visit(key, slot) }
      case .stray: continue
      // Skipping the entry would silently make a count too low.
      case .unreadable(let path, let error): throw error.addingPath(path)
      }
    }
  }
}
