import KVCore
import KVLinux

/// Where an index lies: its directory, and the values that it is about.
final class IndexPlace: Sendable {
  let directory: Directory
  let values: Directory
  let path: String
  let mountIdentity: String?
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
    restoredAtNanoseconds = max(
      root.createdAtNanoseconds(of: StoreName.node), root.createdAtNanoseconds(of: StoreName.newNode))
  }

  /// Whether a backup was restored since a file was written. The directories of the groups do not show all that it has changed.
  func isRestored(since status: File.Status) -> Bool { restoredAtNanoseconds > status.modifiedAtNanoseconds }

  /// Removes the map's file. A reader that has it open keeps it.
  func removeMap() throws(SystemError) { _ = try directory.removeFile(OrderedMap.fileName) }
}
