import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The files that the marks of many keys share while a disk is short of inodes. Each mark is a hard link, and has its record in an
/// attribute of its own. A record never changes, so a vote takes effect by a rename, as any other.
final class SharedMarks: Sendable {
  private struct Entry {
    let shared: SharedFile
    var attributeBytes: Int
  }

  /// A key's next vote needs another file than its earlier ones.
  private static let openCountMax = 4
  /// On ext4, where a backup may lie too, all attributes of a file share 4 KiB, and each takes some bytes beside its name and value.
  private static let attributeBytesMax = 3800
  private static let overheadBytes = 16

  private let entries = Mutex<[Entry]>([])

  static func attributeName(of key: Key) -> String {
    "\(StoreName.markedRecordAttribute).\(Hexadecimal.digits(Array(SHA256.digest(key.bytes).prefix(16))))"
  }

  /// Stages a key's mark under that name. `create` stages a new mark with a record, if no open file takes the key.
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
          // If the fault is the disk's, the new file fails too.
          entries[index].attributeBytes = Self.attributeBytesMax
        }
      }
      // Earlier releases read only this record, which loses against every write.
      let shared = SharedFile(try create(ValueAttribute(.unknown)))
      try shared.file.setAttribute(attributeName, record.encoded)
      if entries.count < Self.openCountMax { entries.append(Entry(shared: shared, attributeBytes: byteCount)) }
      return shared
    }
  }
}
