import KVLinux

/// The empty file `last-restore`, whose modification time says when `kvctl restore` last filled the data directory.
/// Unlike the `RestoreMark`, it stays, and it does not depend on the cluster having any settings.
package enum LastRestore {
  package static func record(in root: borrowing Directory) throws(SystemError) {
    try root.replaceFile(StoreName.lastRestore, by: StoreName.newLastRestore, [])
  }

  /// Returns the time of the last restore, since 1970; nil if there was none.
  package static func milliseconds(in root: borrowing Directory) throws(SystemError) -> Int64? {
    try root.status(of: StoreName.lastRestore).map { Int64($0.modifiedAtNanoseconds / 1_000_000) }
  }
}
