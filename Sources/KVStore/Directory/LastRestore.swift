import KVCore
import KVLinux

/// The time at which `kvctl restore` last filled a data directory. It is an extended attribute of the directory itself,
/// so that the directory's contents stay exactly those of the backup. Unlike the `RestoreMark`, it stays, and it does
/// not depend on the cluster having any settings.
package enum LastRestore {
  private static let bytesMax = 32

  /// Records the present time. The caller must sync the file system.
  package static func record(in root: borrowing Directory) throws(SystemError) {
    try root.openFile(".")?.setAttribute(StoreName.lastRestoreAttribute, Array("\(Instant.wallMilliseconds)".utf8))
  }

  /// Returns the time of the last restore, since 1970; nil if there was none.
  package static func milliseconds(in root: borrowing Directory) throws(SystemError) -> Int64? {
    try root.openFile(".")?.attribute(StoreName.lastRestoreAttribute, bytesMax: bytesMax).flatMap {
      Int64(String(decoding: $0, as: UTF8.self))
    }
  }
}
