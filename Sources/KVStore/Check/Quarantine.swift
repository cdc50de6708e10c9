import KVCore
import KVHTTP
import KVLinux

/// The directory `quarantine/`, to which damaged values are moved. docs/internals/formats.md specifies its file names.
///
/// A *mark* takes the place of a quarantined value: an empty file whose attribute names the file in quarantine. A
/// reader therefore gets an error that explains the damage, and a PUT or DELETE of the key replaces or removes the mark
/// as it would the value. The value and the mark are exchanged atomically, so a reader always finds one of them.
package struct Quarantine: ~Copyable, Sendable {
  private static let nameBytesMax = 255
  private static let nameCharactersMax = 200
  private static let attemptsMax = 16

  /// The name that a mark records, instead of a file in quarantine, if the disk had no free space for the value. It
  /// cannot collide with a real name, because all names in quarantine contain a dot.
  package static let noSpaceName = Array("no-room".utf8)

  package let directory: Directory

  /// Returns the quarantine name that a mark records, or nil if the file is not a mark.
  package static func quarantinedFileName(_ file: borrowing File, _ status: File.Status) throws(SystemError) -> [UInt8]?
  {
    guard status.byteCount == 0 else { return nil }
    return try file.attribute(StoreName.quarantineMarkAttribute, bytesMax: nameBytesMax)
  }

  /// Returns whether a name in quarantine is absent, or is a mark that has not been exchanged with its value. Such a
  /// mark belongs to a check that is still running or was killed.
  package static func isUnusedMark(_ name: String, in directory: borrowing Directory) throws(SystemError) -> Bool {
    guard let status = try directory.status(of: name) else { return true }
    guard status.isRegular, status.byteCount == 0, let file = try directory.openFile(name) else { return false }
    // Every quarantined value has the attribute that revealed its damage, whereas a new mark never has that attribute.
    return try file.attribute(ValueAttribute.name, bytesMax: ValueAttribute.byteCountMax) == nil
  }

  /// Checks that the directory is writable, locks it, and removes the unused marks of a killed check. Returns false if
  /// another check holds the lock.
  package func claim() throws(SystemError) -> Bool {
    try directory.checkWritable()
    guard try directory.lock() else { return false }
    // Files that cannot be inspected are left alone, so that they do not block every later check.
    for name in try directory.names() { dropMark(name) }
    return true
  }

  /// Moves a value's file into quarantine, leaves a mark in its place, and returns the file's new name. Returns nil if
  /// `name` no longer refers to `file`.
  package func moveIn(
    _ name: String, of key: Key, in source: borrowing Directory, _ file: borrowing File
  ) throws(SystemError) -> String? {
    let inode = try file.status().inode
    var record = Self.record(in: file, of: key)
    let markName = try makeMark(stem: "\(name.prefix(Self.nameCharactersMax)).\(inode)", record: record)
    // Best effort: the file is worth keeping even if its full key cannot be recorded.
    try? MovedFileKeyRecord.write(key, of: name, in: source, as: markName, in: directory)
    do throws(SystemError) {
      for _ in 0..<Self.attemptsMax {
        let exchange = try source.withExclusiveLock { () throws(SystemError) -> Exchange in
          // The node may have recorded a vote since the mark was made, and that vote must not be lost. The mark is
          // updated and synced outside the lock, so that it is durable before the exchange and the lock is never held
          // during a sync.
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
          try updateMark(present, in: markName)
        case nil: throw .locked
        }
      }
      throw .locked
    } catch {
      dropMark(markName)
      throw error
    }
  }

  /// The outcome of an attempt to exchange a value with its mark.
  private enum Exchange {
    case done
    /// The name now refers to another file.
    case replaced
    /// The value's attribute has changed to these bytes since it was copied to the mark.
    case outdated([UInt8]?)
  }

  /// Returns the encoded attribute of a value, or nil if it is missing or unreadable.
  private static func record(in file: borrowing File, of key: Key) -> [UInt8]? {
    (try? ValueAttribute.bytes(in: file, of: key)) ?? nil
  }

  /// Durably replaces the mark's copy of its value's attribute.
  private func updateMark(_ record: [UInt8]?, in markName: String) throws(SystemError) {
    guard let record, let mark = try directory.openFile(markName) else { throw .absent(call: "fgetxattr") }
    try mark.setAttribute(StoreName.markedRecordAttribute, record)
    try mark.sync()
  }

  /// Removes a file only if it is an unused mark. If the removal fails, the next check removes the mark.
  private func dropMark(_ name: String) {
    guard (try? Self.isUnusedMark(name, in: directory)) ?? false else { return }
    try? MovedFileKeyRecord.remove(of: name, in: directory)
    _ = try? directory.removeFile(name)
  }

  /// Creates a mark under the name that the value's file will have in quarantine, and returns that name. The mark keeps
  /// a copy of the value's attribute, because a disk that votes on the key must be able to report its version even
  /// after the quarantined file is deleted.
  private func makeMark(stem: String, record: [UInt8]?) throws(SystemError) -> String {
    for attempt in 0..<Self.attemptsMax {
      let name = attempt == 0 ? stem : "\(stem).\(attempt)"
      guard try directory.status(of: name) == nil else { continue }
      // The check may run as root, and the node must be able to read the mark.
      let mark = try directory.createFile(name, isReadableByAll: true)
      do throws(SystemError) {
        try mark.setAttribute(StoreName.quarantineMarkAttribute, Array(name.utf8))
        if let record { try mark.setAttribute(StoreName.markedRecordAttribute, record) }
        // The node's user can create hard links only to files that it owns.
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
  /// Returns whether a key's value has been replaced by a quarantine mark.
  package func isQuarantined(_ key: Key) async -> Bool {
    await files.perform {
      guard let place = try? files.openPlace(of: key) else { return false }
      return markStatus(in: place) != nil
    }
  }

  private func markStatus(in place: borrowing ValueFiles.Place) -> File.Status? {
    guard let file = try? place.directory.openFile(place.path.fileName), let status = try? file.status(),
      (try? Quarantine.quarantinedFileName(file, status)) != nil
    else { return nil }
    return status
  }

  /// Updates the index and the read caches after a key's value was moved to quarantine. Does nothing if the key has
  /// been written since.
  func recordQuarantine(of key: Key) {
    guard let place = try? files.openPlace(of: key) else { return }
    _ = try? changes.change(key, in: place, for: .damage) {
      guard let mark = markStatus(in: place) else { return nil }
      let modifiedAt = HTTPDate(nanosecondsSince1970: mark.modifiedAtNanoseconds)
      return .noteMark(ListedValue(damaged: key.bytes, byteCount: 0, modifiedAt: modifiedAt))
    }
  }

  /// Makes listings show the value of a quarantined file as damaged, without waiting for a rebuild of the index. If the
  /// file is a part, returns the key of the value that it belongs to.
  package func noteQuarantined(_ name: String) -> Key? {
    guard let key = try? MovedFileKeyRecord.read(of: name, in: files.dataDirectory.quarantine) else { return nil }
    recordQuarantine(of: key)
    guard key.isPart, let file = try? files.dataDirectory.quarantine.openFile(name) else { return nil }
    return try? ValueFields.read(file)?.valueKey
  }

  /// Calls `noteQuarantined` for every file in quarantine, and returns the keys of the values that have a part there.
  package func noteAllQuarantined() async -> [Key] {
    await files.perform {
      ((try? files.dataDirectory.quarantine.names()) ?? []).filter { !MovedFileKeyRecord.isSidecarFile($0) }.compactMap(
        noteQuarantined)
    }
  }
}

extension Directory {
  /// Exchanges a value's file with another file. Returns false if `name` no longer has the given inode. The caller must
  /// hold this directory's exclusive lock.
  func exchange(
    _ name: String, ifInode inode: UInt, with otherName: String, in other: borrowing Directory
  ) throws(SystemError) -> Bool {
    guard try status(of: name)?.inode == inode else { return false }
    guard try exchange(name, with: otherName, in: other) else { throw .absent(call: "renameat2") }
    // A node takes the same lock to replace a file. If a file was put there by hand since the test above, undo the
    // exchange.
    guard let taken = try? other.status(of: otherName), taken.inode != inode else { return true }
    _ = try exchange(name, with: otherName, in: other)
    try sync()
    try other.sync()
    return false
  }
}
