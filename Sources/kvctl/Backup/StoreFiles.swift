import KVCore
import KVLinux
import KVStore

/// Opens the regular files of a store or of its copy one after the other, with their extended attributes.
enum StoreFiles {
  /// A function that receives a file's path relative to the store, the open file and its status.
  typealias Visit = (_ path: [String], _ file: borrowing File, _ status: File.Status) throws(SystemError) -> Void

  /// The limits on how much of a remote store is in the temporary directory at a time. A single file may exceed them.
  private static let batchMax = (fileCount: 20_000, byteCount: 1 << 30)

  /// Visits each file of a local or remote store. If `needsValues` is false, a file in a subdirectory may be a
  /// sparse placeholder of the right length. Top-level files always have their contents.
  static func forEach(in place: BackupPlace, needsValues: Bool, _ visit: Visit) throws(CommandError) {
    if let path = place.localPath { return try forEach(at: path, visit) }
    // /tmp is often in memory, and then does not support extended attributes either.
    try ExternalProgram.withTemporaryDirectory(in: Process.environment("TMPDIR") ?? "/var/tmp") {
      scratch throws(CommandError) in
      for batch in 0..<(try listBatches(of: place, in: scratch, needsValues: needsValues)) {
        try ExternalProgram.withTemporaryDirectory(in: scratch) { path throws(CommandError) in
          try fetch(listedIn: "\(scratch)/\(batch)", from: place, to: path, needsValues: needsValues)
          try forEach(at: path, visit)
        }
      }
    }
  }

  /// Visits each file of the store in a local directory.
  static func forEach(at path: String, _ visit: Visit) throws(CommandError) {
    var current: [String] = []
    func walk(_ directory: borrowing Directory, _ above: [String]) throws(SystemError) {
      for name in above.isEmpty ? try StoreReplacement.storeEntryNames(in: directory) : try directory.namesByInode() {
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

  /// Writes the sizes and paths of all files into numbered lists, and returns how many lists there are. The listing
  /// ends before anything is fetched, since rrsync may serve only one rsync at a time.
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

  /// Fetches one batch of files. rsync cannot list extended attributes, but it applies them to an existing file of the
  /// right size without sending its contents, so placeholders are created unless `needsValues` is true.
  private static func fetch(listedIn list: String, from place: BackupPlace, to path: String, needsValues: Bool)
    throws(CommandError)
  {
    let lines = try CommandError.wrappingFileError(list) { () throws(SystemError) in
      try File(path: list).contents(bytesMax: 128 << 20)
    }
    var paths: [String] = []
    for words in lines.settingLines.map({ $0.split(separator: " ", maxSplits: 1) }) {
      let names = words[1].split(separator: "/").map(String.init)
      guard !names.contains("..") else { throw CommandError(.failure, "\(place) lists a path that leads out of it") }
      paths.append(String(words[1]))
      guard !needsValues, names.count > 1 else { continue }
      try CommandError.wrappingFileError(path) { () throws(SystemError) in
        var directory = try Directory(path: path)
        for name in names.dropLast() { directory = try directory.makeAndOpen(name) }
        try directory.createFile(names[names.count - 1]).truncate(byteCount: Int(words[0]) ?? 0)
      }
    }
    try Rsync.run(
      Rsync.attributeOptions + ["--size-only", "--files-from=-", "\(place)", "\(path)/"], input: [UInt8](lines: paths))
  }
}
