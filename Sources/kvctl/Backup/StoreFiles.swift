import KVCore
import KVLinux
import KVStore

/// Opens the regular files of a store or of its copy one after the other, with their extended attributes.
enum StoreFiles {
  /// Is given a file's path below the store, and the open file.
  typealias Visit = (_ path: [String], _ file: borrowing File, _ status: File.Status) throws(SystemError) -> Void

  /// How much of another host's store is in the temporary directory at a time. One file may be larger.
  private static let batchMax = (fileCount: 20_000, byteCount: 1 << 30)

  /// Without `needsValues`, a file below a directory may be a hole of the right length. Those at the top always have their bytes.
  static func forEach(in place: BackupPlace, needsValues: Bool, _ visit: Visit) throws(CommandError) {
    if let path = place.localPath { return try forEach(at: path, visit) }
    // /tmp is often in memory, where there are no extended attributes either.
    try Program.withTemporaryDirectory(in: Process.environment("TMPDIR") ?? "/var/tmp") {
      scratch throws(CommandError) in
      for batch in 0..<(try listBatches(of: place, in: scratch, needsValues: needsValues)) {
        try Program.withTemporaryDirectory(in: scratch) { path throws(CommandError) in
          try fetch(listedIn: "\(scratch)/\(batch)", from: place, to: path, needsValues: needsValues)
          try forEach(at: path, visit)
        }
      }
    }
  }

  /// The same for a directory of this host.
  static func forEach(at path: String, _ visit: Visit) throws(CommandError) {
    var current: [String] = []
    func walk(_ directory: borrowing Directory, _ above: [String]) throws(SystemError) {
      for name in above.isEmpty ? try StoreReplacement.ownNames(in: directory) : try directory.namesByInode() {
        current = above + [name]
        guard let status = try directory.status(of: name) else { throw .absent(call: "fstatat") }
        if status.isDirectory, let inner = try directory.directory(name) { try walk(inner, above + [name]) }
        guard status.isRegular else { continue }
        guard let file = try directory.openFile(name) else { throw .absent(call: "openat") }
        try visit(current, file, status)
      }
    }
    do throws(SystemError) { try walk(try Directory(path: path), []) } catch {
      let shown = ([path.hasSuffix("/") ? String(path.dropLast()) : path] + current).joined(separator: "/")
      throw CommandError(.failure, "\(shown): \(error.reason)")
    }
  }

  /// Writes the sizes and paths of all files into numbered lists, and returns how many lists there are. The listing ends before
  /// anything is fetched, since rrsync may serve only one rsync at a time.
  private static func listBatches(of place: BackupPlace, in scratch: String, needsValues: Bool) throws(CommandError)
    -> Int
  {
    var (lines, byteCount, batchCount, failure) = ([String](), 0, 0, CommandError?.none)
    func endBatch() {
      do throws(CommandError) {
        try HostDirectory.write([UInt8](lines: lines), as: "\(batchCount)", in: scratch, for: .root)
      } catch { failure = error }
      (lines, byteCount, batchCount) = ([], 0, batchCount + 1)
    }
    try Rsync.list(place, []) { entry in
      guard entry.isFile else { return }
      lines.append("\(entry.byteCount) \(entry.path)")
      byteCount += needsValues ? min(entry.byteCount, batchMax.byteCount) : 0
      if lines.count == batchMax.fileCount || byteCount >= batchMax.byteCount { endBatch() }
    }
    if !lines.isEmpty { endBatch() }
    if let failure { throw failure }
    return batchCount
  }

  /// rsync has no way to list attributes. But it gives them to a file that has the right size already, and sends no bytes for it.
  private static func fetch(listedIn list: String, from place: BackupPlace, to path: String, needsValues: Bool)
    throws(CommandError)
  {
    let lines = try CommandError.naming(list) { () throws(SystemError) in
      try File(path: list).contents(bytesMax: 128 << 20)
    }
    var paths: [String] = []
    for words in lines.settingLines.map({ $0.split(separator: " ", maxSplits: 1) }) {
      let names = words[1].split(separator: "/").map(String.init)
      guard !names.contains("..") else { throw CommandError(.failure, "\(place) lists a path that leads out of it") }
      paths.append(String(words[1]))
      guard !needsValues, names.count > 1 else { continue }
      try CommandError.naming(path) { () throws(SystemError) in
        var directory = try Directory(path: path)
        for name in names.dropLast() { directory = try directory.makeAndOpen(name) }
        try directory.createFile(names[names.count - 1]).truncate(byteCount: Int(words[0]) ?? 0)
      }
    }
    try Rsync.run(
      Rsync.withAttributes + ["--size-only", "--files-from=-", "\(place)", "\(path)/"], input: [UInt8](lines: paths))
  }
}
