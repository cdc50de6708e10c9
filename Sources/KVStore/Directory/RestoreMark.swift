import KVLinux

/// The file `restored`: the settings in its data directory come from a backup, and the cluster has not recorded that yet.
package enum RestoreMark {
  /// Marks a directory durably, if it has settings.
  static func set(in root: borrowing Directory) throws(SystemError) {
    guard try root.status(of: StoreName.settings) != nil, try root.status(of: StoreName.restored) == nil else { return }
    try root.replaceFile(StoreName.restored, by: StoreName.newRestored, [])
  }

  package static func isSet(in root: borrowing Directory) throws(SystemError) -> Bool {
    try root.status(of: StoreName.restored) != nil
  }

  /// It is not synced: a mark that comes back only pauses expiry again.
  package static func remove(in root: borrowing Directory) throws(SystemError) {
    _ = try root.removeFile(StoreName.restored)
  }
}
