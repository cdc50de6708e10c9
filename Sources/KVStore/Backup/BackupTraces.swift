import KVLinux

/// What backups have left in a data directory. Times are in seconds since 1970.
package struct BackupTraces: Sendable {
  /// When the last complete `kvctl backup` began.
  package var lastBackupSeconds: Int?
  /// When each snapshot was made, by the name of its directory.
  package var snapshotSeconds: [String: Int] = [:]

  package init() {}

  package init(in root: borrowing Directory) throws(SystemError) {
    for name in try root.names() {
      if name == StoreName.lastBackup, let text = try root.contents(of: name, bytesMax: 16) {
        lastBackupSeconds = Int(String(decoding: text.dropLast(), as: UTF8.self))
      } else if Snapshot.isSnapshot(name), let status = try root.status(of: name), status.isDirectory {
        snapshotSeconds[name] = Int(status.modifiedAtNanoseconds / 1_000_000_000)
      }
    }
  }

  /// Records a complete backup.
  package static func record(backupAtSeconds seconds: Int, in root: borrowing Directory) throws(SystemError) {
    let newName = "\(StoreName.lastBackup).new"
    _ = try root.removeFile(newName)
    _ = try root.createFile(newName, isReadableByAll: true)
    try root.replaceFile(StoreName.lastBackup, by: newName, Array("\(seconds)\n".utf8))
  }
}
