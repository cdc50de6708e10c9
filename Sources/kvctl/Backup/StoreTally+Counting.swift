import KVCore
import KVLinux
import KVStore

extension StoreTally {
  private mutating func add(fileOf bytes: Int, isValue: Bool) {
    (valueCount, fileCount, byteCount) = (valueCount + (isValue ? 1 : 0), fileCount + 1, byteCount &+ bytes)
  }

  /// Counts a directory of this host, without rsync. `distinctBytes` has a file with two names once.
  static func count(at path: String) throws(CommandError) -> (tally: StoreTally, distinctBytes: Int) {
    var (tally, distinctBytes) = (StoreTally(), 0)
    func walk(_ directory: borrowing Directory, below top: String?) throws(SystemError) {
      var inodes: Set<UInt> = []
      for name in top == nil ? try StoreReplacement.ownNames(in: directory) : try directory.namesByInode() {
        guard let status = try directory.status(of: name) else { throw .absent(call: "fstatat") }
        if status.isDirectory, let inner = try directory.directory(name) { try walk(inner, below: top ?? name) }
        guard status.isRegular else { continue }
        tally.add(fileOf: status.byteCount, isValue: top == StoreName.values)
        if inodes.insert(status.inode).inserted { distinctBytes += status.byteCount }
      }
    }
    try CommandError.naming(path) { () throws(SystemError) in try walk(try Directory(path: path), below: nil) }
    return (tally, distinctBytes)
  }

  /// Fails unless a copy holds exactly as much.
  func verify(_ copy: BackupPlace) throws(CommandError) {
    var found = StoreTally()
    try Rsync.list(copy, []) {
      if $0.isFile { found.add(fileOf: $0.byteCount, isValue: $0.path.hasPrefix("\(StoreName.values)/")) }
    }
    try verify(found, in: "\(copy)")
  }

  func verify(_ found: StoreTally, in place: String) throws(CommandError) {
    guard found == self else { throw CommandError(.failure, "\(place) has \(found), but the snapshot had \(self)") }
  }
}
