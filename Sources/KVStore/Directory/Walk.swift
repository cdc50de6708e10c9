import KVCore
import KVLinux

/// Goes through the files of one of the 256 directories below `values/`, one at a time, without keeping them.
package struct Walk {
  /// A directory on the way, open.
  package final class Place: Sendable {
    /// The directory.
    package let directory: Directory
    /// The names that lead to it from the data directory.
    package let path: [String]

    init(_ directory: consuming Directory, _ path: [String]) {
      self.directory = directory
      self.path = path
    }
  }

  /// What lies there under a name.
  package enum Entry: Sendable {
    /// The value of a key, if the key belongs into this shard; or what says that the key was deleted.
    case value(Key, Place, name: String)
    /// What no PUT would have named so.
    case stray(Place, name: String)
    /// A directory or an entry, at that path below the data directory, that cannot be looked at.
    case unreadable(path: [String], SystemError)
  }

  private struct Level {
    let place: Place
    var names: ArraySlice<String>
  }

  private var levels: [Level] = []

  /// A walk that has not begun; fails if the shard cannot be read, for without it nothing would be whole.
  package init(values: borrowing Directory, shard: String, in name: String = "values") throws(SystemError) {
    guard let directory = try values.directory(shard) else { throw .absent(call: "openat") }
    let names = try directory.namesByInode()
    levels = [Level(place: Place(directory, [name, shard]), names: names[...])]
  }

  /// The next entry, or nil after the last. The order is that of the inodes, which spares a rotating disk most seeks.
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

  /// Names that end in `+` are directories of long keys.
  private func directory(_ name: String, in place: Place) throws(SystemError) -> Level? {
    guard name.hasSuffix("+"), place.path.count < Key.bytesMax,
      try place.directory.status(of: name)?.isDirectory == true, let directory = try place.directory.directory(name)
    else { return nil }
    let names = try directory.namesByInode()
    return Level(place: Place(directory, place.path + [name]), names: names[...])
  }
}

extension Walk {
  /// Calls `visit` with each key in a shard that has a value, in no order. A file that an operator moved to another directory
  /// is none.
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
      // Without it a count would be silently short.
      case .unreadable(let path, let error): throw error.naming(path)
      }
    }
  }
}

extension Store {
  private static let countAttemptsMax = 100

  /// The length of the value under a name, and how much shorter its file is; nil if there is none. To tell a packed file takes a
  /// look into it, which stores without any are spared.
  func size(of name: String, in directory: borrowing Directory, shard: Int) throws(SystemError) -> (
    valueBytes: Int, savedBytes: Int
  )? {
    guard let status = try directory.status(of: name), try !directory.isDeletion(name, status) else { return nil }
    do throws(SystemError) {
      if mayHavePacked, let file = try directory.openFile(name) {
        let attribute = try ValueAttribute.read(file)
        if let label = try PackedLabel.read(file, file.status(), attribute) {
          return (label.valueBytes, label.valueBytes - label.fileBytes)
        }
        // Its label may have rotted since it was counted.
        if let attribute, attribute.valueBytes != status.byteCount { usage.noteGuess(shard: shard) }
      }
    } catch {
      // A file that cannot be read is still counted, and can be replaced.
      if error.isDiskFault { usage.noteGuess(shard: shard) }
    }
    return (status.byteCount, 0)
  }

  /// Counts the values of a shard again: by the index, or else by the files.
  package func count(shard number: Int) throws(SystemError) {
    mayHavePacked = try DataDirectory.allowsPacked(dataDirectory.root)
    // One that changes all the time is counted again and again, but not for ever.
    for _ in 0..<Self.countAttemptsMax {
      let changeStamp = usage.changeStamp(shard: number)
      let count = if let count = indexer.indexedCount(of: number) { count } else { try countFiles(shard: number) }
      if usage.record(shard: number, count, since: changeStamp) { return }
    }
  }

  private func countFiles(shard number: Int) throws(SystemError) -> StoreUsage.Count {
    var count = StoreUsage.Count()
    var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[number])
    while let entry = walk.next() {
      switch entry {
      case .value(let key, let place, let name):
        do throws(SystemError) {
          guard let size = try size(of: name, in: place.directory, shard: number) else { continue }
          count.add(StoreUsage.Count(of: key, bytes: size.valueBytes, savedBytes: size.savedBytes))
        } catch {
          // A bad inode is reported as such, and must not keep its disk from being emptied.
          readFailures.note(.failed(error), of: key)
          guard readFailures.isBad(key) else { throw error }
        }
      case .stray: continue
      case .unreadable(let path, let error): throw error.naming(path)
      }
    }
    return count
  }
}
