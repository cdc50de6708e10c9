import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// Lets the marks of many keys share a few files while a disk is short of inodes. Each mark is a hard link, and keeps
/// its record in an attribute that is named after its key. A record never changes, so a vote takes effect by a rename,
/// like any other vote.
final class SharedMarks: Sendable {
  /// An open shared file, and the attribute space that its records use.
  private struct Entry {
    let shared: SharedFile
    var attributeBytes: Int
  }

  /// The maximum number of open shared files. Several are needed because a key's next vote cannot use the same file as
  /// its earlier votes.
  private static let openCountMax = 4
  /// The attribute space that a shared file may use. On ext4, which may also hold a backup, all attributes of a file
  /// share 4 KiB, and each has some overhead besides its name and value.
  private static let attributeBytesMax = 3800
  private static let overheadBytes = 16

  private let entries = Mutex<[Entry]>([])

  static func attributeName(of key: Key) -> String {
    "\(StoreName.markedRecordAttribute).\(Hexadecimal.digits(Array(SHA256.digest(key.bytes).prefix(16))))"
  }

  /// Stages a key's mark under `name`, as a link to a shared file. If no open file can take the key's record, calls
  /// `create` to stage a new mark.
  func stage(
    _ record: ValueAttribute, of key: Key, as name: String, in staging: borrowing Directory,
    create: (ValueAttribute) throws(SystemError) -> File
  ) throws(SystemError) -> SharedFile {
    let attributeName = Self.attributeName(of: key)
    let byteCount = attributeName.utf8.count + record.encoded.count + Self.overheadBytes
    return try entries.withLock { entries throws(SystemError) in
      entries.removeAll {
        $0.attributeBytes + byteCount > Self.attributeBytesMax || (try? $0.shared.file.status().linkCount) ?? 0 == 0
      }
      for index in entries.indices {
        let shared = entries[index].shared
        do throws(SystemError) {
          guard try shared.file.attribute(attributeName, bytesMax: ValueAttribute.byteCountMax) == nil else { continue }
          try shared.file.setAttribute(attributeName, record.encoded)
          try staging.link(shared.file, as: name)
          entries[index].attributeBytes += byteCount
          return shared
        } catch {
          // Stop using this file. If the disk is at fault, creating the new file fails too.
          entries[index].attributeBytes = Self.attributeBytesMax
        }
      }
      // A reader that finds only this record gets a version that loses against every write.
      let shared = SharedFile(try create(ValueAttribute(.unknown)))
      try shared.file.setAttribute(attributeName, record.encoded)
      if entries.count < Self.openCountMax { entries.append(Entry(shared: shared, attributeBytes: byteCount)) }
      return shared
    }
  }
}
