import KVCore
import KVHTTP
import KVLinux

/// The directory that damaged values are moved to. docs/internals/formats.md specifies its names.
///
/// A mark stays in a value's place: an empty file that says where the value went. So a reader is told, and a PUT or DEL
/// of the key replaces or removes the mark as it would the value. Value and mark change places in one step, in which no
/// reader finds neither.
package struct Quarantine: ~Copyable, Sendable {
  private static let nameBytesMax = 255
  private static let nameCharactersMax = 200
  private static let attemptsMax = 16

  /// What a mark says in place of a name if the disk had no room for the value. Names in quarantine all have a dot.
  package static let noRoomName = Array("no-room".utf8)

  package let directory: Directory

  /// The name in quarantine of the value that a file stands for, or nil if the file is a value itself.
  package static func markedName(_ file: borrowing File, _ status: File.Status) throws(SystemError) -> [UInt8]? {
    guard status.byteCount == 0 else { return nil }
    return try file.attribute(StoreName.markAttribute, bytesMax: nameBytesMax)
  }

  /// Whether a name in quarantine is that of a mark which has not changed places with a value: there is a check at work,
  /// or one was killed.
  package static func isUnusedMark(_ name: String, in directory: borrowing Directory) throws(SystemError) -> Bool {
    guard let status = try directory.status(of: name) else { return true }
    guard status.isRegular, status.byteCount == 0, let file = try directory.openFile(name) else { return false }
    // Nothing comes here without the record that shows its damage. A mark that was just made has no attribute at all.
    return try file.attribute(ValueAttribute.name, bytesMax: ValueAttribute.byteCountMax) == nil
  }

  /// Makes sure that values can be moved here, and takes away what a killed check has left. False if another check
  /// is at work.
  package func claim() throws(SystemError) -> Bool {
    try directory.checkWritable()
    guard try directory.lock() else { return false }
    // What cannot be looked at is let lie: it must not keep any check from its work.
    for name in try directory.names() { dropMark(name) }
    return true
  }

  /// Moves a value's file here and returns its name. Nil if `name` leads to another file by now.
  package func take(
    _ name: String, of key: Key, in source: borrowing Directory, _ file: borrowing File
  ) throws(SystemError) -> String? {
    let inode = try file.status().inode
    var record = Self.record(in: file, of: key)
    let markName = try makeMark(stem: "\(name.prefix(Self.nameCharactersMax)).\(inode)", record: record)
    // Best effort: the file is worth keeping without its full name too.
    try? MovedKey.write(key, of: name, in: source, as: markName, in: directory)
    do throws(SystemError) {
      for _ in 0..<Self.attemptsMax {
        let exchange = try source.withExclusiveLock { () throws(SystemError) -> Exchange in
          // The node may have recorded a vote since, which it must not forget. What is in the mark is durable before the mark
          // is in place, and no disk is waited for under the lock.
          let present = Self.record(in: file, of: key)
          guard present == record else { return .outdated(present) }
          return try source.exchange(name, ifInode: inode, with: markName, in: directory) ? .done : .replaced
        }
        switch exchange {
        case .done: return markName
        case .replaced:
          dropMark(markName)
          return nil
        case .outdated(let present):
          record = present
          try note(present, in: markName)
        case nil: throw .locked
        }
      }
      throw .locked
    } catch {
      dropMark(markName)
      throw error
    }
  }

  /// What came of having a value and its mark change places.
  private enum Exchange {
    case done
    /// The name leads to another file by now.
    case replaced
    /// This is recorded of the value by now, and the mark says something else.
    case outdated([UInt8]?)
  }

  /// What is recorded of a value; nil if nothing is, or it cannot be read.
  private static func record(in file: borrowing File, of key: Key) -> [UInt8]? {
    (try? ValueAttribute.bytes(in: file, of: key)) ?? nil
  }

  /// Has a mark say, durably, what is recorded of its value.
  private func note(_ record: [UInt8]?, in markName: String) throws(SystemError) {
    guard let record, let mark = try directory.openFile(markName) else { throw .absent(call: "fgetxattr") }
    try mark.setAttribute(StoreName.markedRecordAttribute, record)
    try mark.sync()
  }

  /// Removes a mark that was not used, and nothing else that may lie there under its name. If it stays, the next check
  /// removes it.
  private func dropMark(_ name: String) {
    guard (try? Self.isUnusedMark(name, in: directory)) ?? false else { return }
    try? MovedKey.remove(of: name, in: directory)
    _ = try? directory.removeFile(name)
  }

  /// Makes a mark under the name that the value's file is to have here, and returns that. What was recorded of the value
  /// goes along: a disk that votes about the key must be able to say what was here, also when the file is removed from here.
  private func makeMark(stem: String, record: [UInt8]?) throws(SystemError) -> String {
    for attempt in 0..<Self.attemptsMax {
      let name = attempt == 0 ? stem : "\(stem).\(attempt)"
      guard try directory.status(of: name) == nil else { continue }
      // The check may run as root, and the node must be able to read the mark.
      let mark = try directory.createFile(name, isReadableByAll: true)
      do throws(SystemError) {
        try mark.setAttribute(StoreName.markAttribute, Array(name.utf8))
        if let record { try mark.setAttribute(StoreName.markedRecordAttribute, record) }
        // Its user can make hard links only to files of its own.
        try? mark.give(toOwnerOf: directory)
        try mark.sync()
      } catch {
        _ = try? directory.removeFile(name)
        throw error
      }
      return name
    }
    throw .nameTaken(call: "openat")
  }
}

extension Verifier {
  /// Whether a mark is in the place of a key's value.
  package func isQuarantined(_ key: Key) async -> Bool {
    await files.perform {
      guard let place = try? files.openPlace(of: key) else { return false }
      return mark(in: place) != nil
    }
  }

  private func mark(in place: borrowing ValueFiles.Place) -> File.Status? {
    guard let file = try? place.directory.openFile(place.path.fileName), let status = try? file.status(),
      (try? Quarantine.markedName(file, status)) != nil
    else { return nil }
    return status
  }

  /// Takes note that a key's value has gone to quarantine, unless the key has been written since.
  func noteMark(of key: Key) {
    guard let place = try? files.openPlace(of: key) else { return }
    _ = try? changes.change(key, in: place, for: .damage) {
      guard let mark = mark(in: place) else { return nil }
      let modifiedAt = HTTPDate(nanosecondsSince1970: mark.modifiedAtNanoseconds)
      return .noteMark(ListedValue(damaged: key.bytes, byteCount: 0, modifiedAt: modifiedAt))
    }
  }

  /// Has listings show the value of a file in quarantine as damaged, without waiting until the index is rebuilt. If the file is a
  /// part, returns the key of its value.
  package func noteQuarantined(_ name: String) -> Key? {
    guard let key = try? MovedKey.read(of: name, in: files.dataDirectory.quarantine) else { return nil }
    noteMark(of: key)
    guard key.isPart, let file = try? files.dataDirectory.quarantine.openFile(name) else { return nil }
    return try? ValueFields.read(file)?.valueKey
  }

  /// The same for all files in quarantine.
  package func noteAllQuarantined() async -> [Key] {
    await files.perform {
      ((try? files.dataDirectory.quarantine.names()) ?? []).filter { !MovedKey.isOwnFile($0) }.compactMap(
        noteQuarantined)
    }
  }
}

extension Directory {
  /// Has a value's file change places with another. False if the name leads to another file by now. Under the exclusive lock.
  func exchange(
    _ name: String, ifInode inode: UInt, with otherName: String, in other: borrowing Directory
  ) throws(SystemError) -> Bool {
    guard try status(of: name)?.inode == inode else { return false }
    guard try exchange(name, with: otherName, in: other) else { throw .absent(call: "renameat2") }
    // A node changes what a name leads to under the same lock. A file that was put there by hand meanwhile is put back.
    guard let taken = try? other.status(of: otherName), taken.inode != inode else { return true }
    _ = try exchange(name, with: otherName, in: other)
    try sync()
    try other.sync()
    return false
  }
}
