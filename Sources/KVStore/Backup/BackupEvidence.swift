import KVHTTP
import KVLinux

/// The evidence of backups in a data directory: the record of the last backup, and any snapshots. Times are in seconds
/// since 1970.
package struct BackupEvidence: Sendable {
  /// When the last complete `kvctl backup` began.
  package var lastBackupSeconds: Int?
  /// The target of the last complete backup, as printable text. Nil if a release before 0.11.0 made that backup.
  package var lastBackupTarget: String?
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
    // The target file counts only if it starts with the time in `last-backup`, which shows that both describe the same
    // backup.
    let opening = Array("\(lastBackupSeconds ?? -1) ".utf8)
    if let line = try root.contents(of: StoreName.lastBackupTarget, bytesMax: 4096), line.starts(with: opening) {
      lastBackupTarget = PrintableText.sanitize(line.dropFirst(opening.count).dropLast())
    }
  }

  /// Records a complete backup. The time and the target each have a file.
  package static func record(backupAtSeconds seconds: Int, to target: String, in root: borrowing Directory)
    throws(SystemError)
  {
    for (name, line) in [(StoreName.lastBackupTarget, "\(seconds) \(target)"), (StoreName.lastBackup, "\(seconds)")] {
      let newName = "\(name).new"
      _ = try root.removeFile(newName)
      _ = try root.createFile(newName, isReadableByAll: true)
      try root.replaceFile(name, by: newName, Array("\(line)\n".utf8))
    }
  }
}
