import KVLinux

/// The file `restored`, whose presence shows that the settings in its data directory come from a backup and that the
/// cluster has not recorded the restore yet.
package enum RestoreMark {
  /// Durably creates the mark, if the directory has a `settings` file.
  static func set(in root: borrowing Directory) throws(SystemError) {
    guard try root.status(of: StoreName.settings) != nil, try root.status(of: StoreName.restored) == nil else { return }
    try root.replaceFile(StoreName.restored, by: StoreName.newRestored, [])
  }

  package static func isSet(in root: borrowing Directory) throws(SystemError) -> Bool {
    try root.status(of: StoreName.restored) != nil
  }

  /// Removes the mark. No sync is needed, because a mark that reappears after a power cut only pauses expiry again.
  package static func remove(in root: borrowing Directory) throws(SystemError) {
    _ = try root.removeFile(StoreName.restored)
  }
}
