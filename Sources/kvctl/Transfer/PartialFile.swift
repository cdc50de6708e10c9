import KVLinux

/// An incomplete download: `FILE.part`, with the value's entity tag in an extended attribute. The file is renamed to
/// FILE once it is complete and verified.
struct PartialFile: ~Copyable {
  /// The attribute that holds the entity tag as the node sent it. A download without it cannot be resumed and starts
  /// again.
  static let attributeName = "user.kvctl.etag"
  private static let attributeBytesMax = 64
  private static let openAttemptsMax = 16

  /// The number of bytes in the file.
  private(set) var byteCount = 0
  let path: String
  private let finalPath: String
  private let file: File
  private let directory: Directory
  private let name: FileName
  private let finalName: FileName

  /// Opens or creates the partial file for a download to `finalPath`. A lock keeps other processes out.
  static func open(for finalPath: String) throws(CommandError) -> PartialFile {
    let slash = finalPath.lastIndex(of: "/")
    let directoryPath = slash.map { $0 == finalPath.startIndex ? "/" : String(finalPath[..<$0]) } ?? "."
    let last = Array(finalPath[(slash.map { finalPath.index(after: $0) } ?? finalPath.startIndex)...].utf8)
    guard let finalName = FileName(last), let name = FileName(last + Array(".part".utf8)) else {
      throw CommandError(.failure, "\(finalPath).part: File name too long")
    }
    let directory = try CommandError.wrappingFileError(finalPath) { () throws(SystemError) in
      try Directory(path: directoryPath)
    }
    return try open(name, for: finalName, in: directory, path: finalPath + ".part", finalPath: finalPath)
  }

  /// Opens or creates the partial file for a download to `finalName` in `directory`. The paths are used only in
  /// messages.
  static func open(
    _ name: FileName, for finalName: FileName, in directory: consuming Directory, path: String, finalPath: String
  ) throws(CommandError) -> PartialFile {
    for _ in 0..<openAttemptsMax {
      if let file = try lock(name, in: directory, path: path) {
        return PartialFile(
          path: path, finalPath: finalPath, file: file, directory: directory, name: name, finalName: finalName)
      }
    }
    throw CommandError(.failure, "\(path): something renames it again and again")
  }

  /// Opens and locks the file. Returns nil if another kvctl completed and renamed the file before the lock was
  /// acquired.
  private static func lock(
    _ name: FileName, in directory: borrowing Directory, path: String
  ) throws(CommandError) -> File? {
    do throws(SystemError) {
      let file = try directory.writableFile(name)
      guard try file.lock() else { throw SystemError.locked }
      let status = try file.status()
      guard status.isRegular else { throw SystemError.nameTaken(call: "openat") }
      guard status.inode == (try directory.status(of: name))?.inode else { return nil }
      return consume file
    } catch {
      let reason = error == .locked ? "another kvctl is downloading to it" : error.reason
      throw CommandError(.failure, "\(path): \(reason)")
    }
  }

  /// Adds the existing bytes to `checksum` and returns the entity tag of the value that they belong to. If the download
  /// cannot be resumed, empties the file and returns nil.
  mutating func resume(
    updating checksum: borrowing Checksum, _ progress: ProgressBar
  ) throws(CommandError) -> EntityTag? {
    let (status, tag) = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      (try file.status(), try file.attribute(Self.attributeName, bytesMax: Self.attributeBytesMax))
    }
    guard status.byteCount > 0,
      let tag = tag.flatMap({ EntityTag(argument: String(decoding: $0, as: UTF8.self)) })
    else {
      try restart(entityTag: nil)
      return nil
    }
    progress.begin("checking \(path)", totalBytes: status.byteCount)
    try read(status.byteCount, into: checksum, progress)
    return tag
  }

  private mutating func read(
    _ totalBytes: Int, into checksum: borrowing Checksum, _ progress: ProgressBar
  ) throws(CommandError) {
    while byteCount < totalBytes {
      let offset = byteCount
      let count = try CommandError.wrappingFileError(path) { () throws(SystemError) in
        try ThreadBuffer.withBytes { bytes throws(SystemError) in
          let count = min(try file.read(into: &bytes, at: offset), totalBytes - offset)
          checksum.update(bytes.bytes.extracting(first: count))
          return count
        }
      }
      guard count > 0 else { throw CommandError(.failure, "\(path): it became shorter while it was read") }
      byteCount += count
      progress.addTransferredBytes(count)
    }
  }

  /// Empties the file and records the entity tag of the value that will be written to it.
  mutating func restart(entityTag: EntityTag?) throws(CommandError) {
    try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try file.removeAttribute(Self.attributeName)
      try file.truncate(byteCount: 0)
    }
    byteCount = 0
    // On a file system without extended attributes, the download still works but cannot be resumed.
    if let entityTag { try? file.setAttribute(Self.attributeName, Array("\(entityTag)".utf8)) }
  }

  /// Prepares the file for parts that are written in any order: sets its length to `byteCount`, and returns how many of
  /// those bytes already existed. The entity tag is removed, so that no later run mistakes the contents for a
  /// contiguous prefix of the value.
  mutating func share(byteCount: Int) throws(CommandError) -> (file: SharedFile, keptBytes: Int) {
    let keptBytes = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      let keptBytes = min(try file.status().byteCount, byteCount)
      try file.removeAttribute(Self.attributeName)
      try file.truncate(byteCount: byteCount)
      return keptBytes
    }
    self.byteCount = byteCount
    return (try SharedFile(sharing: file, name: path), keptBytes)
  }

  /// Appends bytes to the file.
  mutating func append(_ bytes: RawSpan) throws(CommandError) {
    let offset = byteCount
    try CommandError.wrappingFileError(path) { () throws(SystemError) in try file.write(bytes, at: offset) }
    byteCount += bytes.byteCount
  }

  /// Renames the file to its final name.
  consuming func complete() throws(CommandError) {
    do throws(SystemError) {
      try directory.rename(name, to: finalName)
    } catch {
      throw CommandError(.failure, "\(finalPath): \(error.reason)")
    }
    try? file.removeAttribute(Self.attributeName)
  }

  /// Closes the file, keeping it for a later run to resume. An empty file is removed.
  consuming func abandon() {
    if byteCount == 0 { try? directory.remove(name) }
  }

  /// Keeps the file but prevents later runs from resuming it, because its bytes do not match the value.
  consuming func markNotResumable() {
    try? file.removeAttribute(Self.attributeName)
  }
}

/// The target of a download.
enum Destination: Equatable {
  /// Standard output (`-`), a device or a FIFO, which is written as the bytes arrive.
  case stream(String)
  /// A regular file, which need not exist yet. Symbolic links in the path are resolved.
  case file(String)

  init(_ path: String) throws(CommandError) {
    guard path != "-" else {
      self = .stream(path)
      return
    }
    guard
      let status = try CommandError.wrappingFileError(path, { () throws(SystemError) in try File.status(ofPath: path) })
    else {
      self = .file(path)
      return
    }
    guard !status.isDirectory else { throw CommandError(.failure, "\(path): Is a directory") }
    self = status.isRegular ? .file(Process.resolvedPath(path) ?? path) : .stream(path)
  }
}
