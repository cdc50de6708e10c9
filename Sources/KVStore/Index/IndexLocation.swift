import KVCore
import KVLinux

/// The location of an index: its own directory, and the `values/` directory that it describes.
final class IndexLocation: Sendable {
  /// The file that names the mount in which the index was last audited.
  private static let auditName = "audited"

  let directory: Directory
  let values: Directory
  let path: String
  let mountIdentity: String?
  /// The content of the `audited` file for the current mount. If mounts cannot be distinguished, each start counts as a
  /// new mount.
  private let auditText: [UInt8]
  /// When the file `node` last got a new inode, or 0 if that is unknown. This reveals a restore, because the node
  /// itself only overwrites that file and its spare.
  private let restoredAtNanoseconds: UInt64

  init(in root: borrowing Directory, path: String, elsewhere: String? = nil) throws(SystemError) {
    if let elsewhere {
      directory = try Directory(path: elsewhere, making: true).makeAndOpen(StoreName.index)
      _ = try directory.removeFile(OrderedMap.fileName)
    } else {
      directory = try root.makeAndOpen(StoreName.index)
    }
    values = try root.requireSubdirectory(StoreName.values)
    self.path = "\(elsewhere ?? path)/\(StoreName.index)"
    mountIdentity = root.mountIdentity
    auditText = Array("\(mountIdentity ?? String(Instant.wallNanoseconds))\n".utf8)
    restoredAtNanoseconds = max(
      root.createdAtNanoseconds(of: StoreName.node), root.createdAtNanoseconds(of: StoreName.newNode))
  }

  /// Returns whether a backup was restored after the file with this status was written. The timestamps of the groups'
  /// directories do not show everything that a restore changes.
  func isRestored(since status: File.Status) -> Bool { restoredAtNanoseconds > status.modifiedAtNanoseconds }

  var isAudited: Bool { (try? directory.contents(of: Self.auditName, bytesMax: 256)) == auditText }

  /// Creates an empty `audited` file. A request for another audit removes the file, which `noteAudited` then detects.
  func beginAudit() throws(SystemError) {
    _ = try directory.removeFile(Self.auditName)
    _ = try directory.createFile(Self.auditName)
  }

  /// Records a completed audit, unless another was requested meanwhile. No sync is needed, because the record is
  /// invalid after a power cut anyway.
  func noteAudited() throws(SystemError) {
    guard try directory.removeFile(Self.auditName) else { return }
    let file = try directory.createFile(Self.auditName)
    try auditText.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
  }

  /// Makes the node of a data directory audit its index, now or after its next start.
  static func requestAudit(in root: borrowing Directory) throws(SystemError) {
    _ = try root.directory(StoreName.index)?.removeFile(auditName)
  }

  /// Removes the map's file. Readers that have the file open can continue to use it.
  func removeMap() throws(SystemError) { _ = try directory.removeFile(OrderedMap.fileName) }
}
