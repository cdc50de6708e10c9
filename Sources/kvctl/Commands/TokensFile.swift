import KVCore
import KVLinux

/// The tokens file, which has one line with a hash for each access key. This type appends new lines.
struct TokensFile {
  private static let bytesMax = 1 << 20

  let path: String

  /// Creates the file if it is missing and its directory is not readable by all users. The file gets the directory's
  /// owner and group, and only they may read it. In /etc/kvnode these are root and the nodes' group.
  private func createGroupReadableIfMissing() throws(SystemError) {
    let slash = path.lastIndex(of: "/")
    let parent = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
    guard try File.status(ofPath: path) == nil, let status = try File.status(ofPath: parent), status.isDirectory,
      !status.isReadableByAll
    else { return }
    let file: File
    do throws(SystemError) { file = try File(newPrivatePath: path) } catch {
      // Another kvctl may have created the file at the same time.
      if try File.status(ofPath: path) != nil { return }
      throw error
    }
    try file.give(toOwnerOf: Directory(path: parent))
    try file.shareWithGroup()
  }

  /// Appends the access key's line under a lock. Throws if a node would reject the resulting file.
  func add(_ token: Token) throws(CommandError) {
    try CommandError.wrappingFileError(path) { () throws(SystemError) in try createGroupReadableIfMissing() }
    let file = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      let file = try File(writingPath: path)
      try file.waitForLock()
      return file
    }
    let (contents, status) = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      (try file.contents(bytesMax: Self.bytesMax + 1), try file.status())
    }
    guard !status.isWritableByOthers else {
      throw CommandError(
        .configuration, "others can write \(path), so nodes refuse it; run chmod go-w \(ShellWord(path))")
    }
    guard token.signingSecret == nil || !status.isReadableByAll else {
      throw CommandError(
        .configuration, "others could read the S3 secret in \(path); run chmod g-w,o-rwx \(ShellWord(path))")
    }
    let ending = contents.last.map { $0 == UInt8(ascii: "\n") } ?? true ? "" : "\n"
    let line = Array("\(ending)\(token.line)\n".utf8)
    do throws(ConfigurationError) { _ = try TokenList(parsing: contents + line, named: path) } catch {
      throw CommandError(.configuration, "\(error)")
    }
    try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try line.withBytes { bytes throws(SystemError) in try file.write(bytes, at: contents.count) }
      try file.sync()
    }
  }
}
