import KVCore
import KVLinux

/// Where an index lies: its directory, and the values that it is about.
final class IndexPlace: Sendable {
  /// The file that names the mount in which the index was last audited.
  private static let auditName = "audited"

  let directory: Directory
  let values: Directory
  let path: String
  let mountIdentity: String?
  /// If mounts cannot be told apart, each start counts as a new one.
  private let auditText: [UInt8]
  /// When the file `node` last got a new inode; 0 if that is not known. The node only writes over it and its spare.
  private let restoredAtNanoseconds: UInt64

  init(in root: borrowing Directory, path: String, elsewhere: String? = nil) throws(SystemError) {
    if let elsewhere {
      directory = try Directory(path: elsewhere, making: true).makeAndOpen(StoreName.index)
      _ = try directory.removeFile(OrderedMap.fileName)
    } else {
      directory = try root.makeAndOpen(StoreName.index)
    }
    values = try root.existing(StoreName.values)
    self.path = "\(elsewhere ?? path)/\(StoreName.index)"
    mountIdentity = root.mountIdentity
    auditText = Array("\(mountIdentity ?? String(Instant.wallNanoseconds))\n".utf8)
    restoredAtNanoseconds = max(
      root.createdAtNanoseconds(of: StoreName.node), root.createdAtNanoseconds(of: StoreName.newNode))
  }

  /// Whether a backup was restored since a file was written. The directories of the groups do not show all that it has changed.
  func isRestored(since status: File.Status) -> Bool { restoredAtNanoseconds > status.modifiedAtNanoseconds }

  var isAudited: Bool { (try? directory.contents(of: Self.auditName, bytesMax: 256)) == auditText }

  /// Leaves an empty note, which a request during the audit removes.
  func beginAudit() throws(SystemError) {
    _ = try directory.removeFile(Self.auditName)
    _ = try directory.createFile(Self.auditName)
  }

  /// It is not synced: a power cut makes it void anyway.
  func noteAudited() throws(SystemError) {
    guard try directory.removeFile(Self.auditName) else { return }
    let file = try directory.createFile(Self.auditName)
    try auditText.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
  }

  /// Has the node of a data directory audit its index, now or after its next start.
  static func requestAudit(in root: borrowing Directory) throws(SystemError) {
    _ = try root.directory(StoreName.index)?.removeFile(auditName)
  }

  /// Removes the map's file. A reader that has it open keeps it.
  func removeMap() throws(SystemError) { _ = try directory.removeFile(OrderedMap.fileName) }
}
