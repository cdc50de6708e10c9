import CLinux
import Glibc

/// An open directory. Every name passed to it is a single path component, so no path built by a client is ever
/// resolved, and symbolic links are not followed (O_NOFOLLOW).
package struct Directory: ~Copyable, Sendable {
  let descriptor: FileDescriptor

  /// The capacity and free space of a file system, as statvfs(3) reports them.
  package struct Space: Equatable, Sendable {
    /// The space that is available to an unprivileged process.
    package var freeBytes: Int
    /// The size of the file system.
    package let totalBytes: Int
    /// Both inode counts are 0 if the file system allocates inodes dynamically.
    package var freeInodes = 0
    package var totalInodes = 0

    package init(freeBytes: Int, totalBytes: Int) {
      self.freeBytes = freeBytes
      self.totalBytes = totalBytes
    }
  }

  /// Opens a directory by a path that an administrator configured. With `making`, a missing one is durably created.
  package init(path: String, making: Bool = false) throws(SystemError) {
    let isMade = making ? try Self.make(path) : false
    let opened = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, 0) })
    if isMade { try Self.syncParent(of: opened) }
    descriptor = opened
  }

  /// Creates a directory. Returns false if it already exists.
  private static func make(_ path: String) throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("mkdir") { mkdir(path, 0o750) }
      return true
    } catch  where error.code == EEXIST {
      return false
    }
  }

  private static func syncParent(of descriptor: borrowing FileDescriptor) throws(SystemError) {
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, "..", O_RDONLY | O_DIRECTORY, 0)
    }
    try Directory(owning: FileDescriptor(owning: number)).sync()
  }

  init(owning descriptor: consuming FileDescriptor) { self.descriptor = descriptor }

  /// Opens a subdirectory. Returns nil if it does not exist.
  package func directory(_ name: String) throws(SystemError) -> Directory? {
    let number = try nilIfNotFound { () throws(SystemError) in
      try systemCall("openat") {
        clinux_open_at(descriptor.number, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0)
      }
    }
    guard let number else { return nil }
    return Directory(owning: FileDescriptor(owning: number))
  }

  /// Creates a subdirectory. Returns false if it already exists.
  package func makeDirectory(_ name: String) throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("mkdirat") { mkdirat(descriptor.number, name, 0o750) }
      return true
    } catch  where error.code == EEXIST {
      return false
    }
  }

  /// Opens a subdirectory, creating it if it is missing.
  package func makeAndOpen(_ name: String) throws(SystemError) -> Directory {
    if let directory = try directory(name) { return directory }
    _ = try makeDirectory(name)
    guard let directory = try directory(name) else { throw SystemError(call: "openat", code: ENOENT) }
    return directory
  }

  /// Creates and opens a new file. With `isReadableByAll`, the file is world-readable regardless of the umask.
  package func createFile(_ name: String, isReadableByAll: Bool = false) throws(SystemError) -> File {
    let mode: mode_t = isReadableByAll ? 0o644 : 0o640
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, name, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW, mode)
    }
    let file = File(owning: FileDescriptor(owning: number))
    if isReadableByAll { _ = try systemCall("fchmod") { fchmod(number, mode) } }
    return file
  }

  /// Opens a file for reading, or returns nil if it does not exist. Never blocks on a FIFO.
  package func openFile(_ name: String) throws(SystemError) -> File? {
    let number = try nilIfNotFound { () throws(SystemError) in
      try systemCall("openat") {
        clinux_open_for_reading(descriptor.number, name, O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
      }
    }
    guard let number else { return nil }
    return File(owning: FileDescriptor(owning: number))
  }

  /// Returns up to `bytesMax` bytes of a small file, or nil if it does not exist.
  package func contents(of name: String, bytesMax: Int) throws(SystemError) -> [UInt8]? {
    guard let file = try openFile(name) else { return nil }
    return try file.contents(bytesMax: bytesMax)
  }

  /// Atomically and durably replaces a small file via `otherName`: a crash leaves the whole old or new file.
  ///
  /// With `spareBytes`, a preallocated file of that size remains under `otherName` for the next call to overwrite, so
  /// that a node can record essential state even when the disk is full.
  package func replaceFile(
    _ name: String, by otherName: String, _ bytes: [UInt8], spareBytes: Int = 0
  ) throws(SystemError) {
    let file = try openOrCreateFile(otherName)
    try bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
    try file.truncate(byteCount: bytes.count)
    try file.sync()
    guard spareBytes > 0 else {
      try rename(otherName, to: name, in: self)
      return try sync()
    }
    // The exchange fails on the first call, and on some file systems. A rename then frees `otherName`.
    let isExchanged = (try? exchange(name, with: otherName, in: self)) ?? false
    if !isExchanged { try rename(otherName, to: name, in: self) }
    do throws(SystemError) { try sync() } catch {
      // A power failure may restore the old file, so the next call must not overwrite it.
      _ = try? removeFile(otherName)
      throw error
    }
    // The new contents are durable. Preallocating the spare file for the next call is best effort.
    if let spare = try? openOrCreateFile(otherName) { _ = try? spare.preallocate(byteCount: spareBytes) }
  }

  /// Opens a file for reading and writing, creating it if it is missing.
  package func openOrCreateFile(_ name: String) throws(SystemError) -> File {
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, name, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY, 0o640)
    }
    return File(owning: FileDescriptor(owning: number))
  }

  /// The result of looking up a file in the kernel's caches, without disk access.
  package enum CachedLookup: ~Copyable {
    case found(File)
    /// The kernel knows that the file does not exist.
    case absent
    /// A path component is not cached, or the file cannot be opened this way.
    case unknown
  }

  /// Opens a file for reading if that needs no disk access (openat2(2), RESOLVE_CACHED).
  ///
  /// The names are joined into one path to save system calls. None can escape this directory or be a symbolic link.
  package func lookUpCached(_ names: [String]) -> CachedLookup {
    do throws(SystemError) {
      let number = try systemCall("openat2") { clinux_open_cached(descriptor.number, names.joined(separator: "/")) }
      return .found(File(owning: FileDescriptor(owning: number)))
    } catch {
      return error.isAbsent ? .absent : .unknown
    }
  }

  /// Returns the file if `lookUpCached` finds it, and nil otherwise.
  package func openCachedFile(_ names: [String]) -> File? {
    switch lookUpCached(names) {
    case .found(let file): file
    case .absent: nil
    case .unknown: nil
    }
  }

  /// Atomically moves a file to another directory of the same file system, replacing any file named `newName`.
  package func rename(_ name: String, to newName: String, in other: borrowing Directory) throws(SystemError) {
    _ = try systemCall("renameat") {
      renameat(descriptor.number, name, other.descriptor.number, newName)
    }
  }

  /// Atomically swaps two files of the same file system (RENAME_EXCHANGE, rename(2)). Returns false if either file is
  /// missing.
  package func exchange(
    _ name: String, with otherName: String, in other: borrowing Directory
  ) throws(SystemError) -> Bool {
    try nilIfNotFound { () throws(SystemError) in
      try systemCall("renameat2") {
        clinux_exchange(descriptor.number, name, other.descriptor.number, otherName)
      }
    } != nil
  }

  /// Returns the status of an entry, or nil if it does not exist. Does not follow symbolic links (fstatat(2)).
  package func status(of name: String) throws(SystemError) -> File.Status? {
    var status = stat()
    let result = try nilIfNotFound { () throws(SystemError) in
      try systemCall("fstatat") { fstatat(descriptor.number, name, &status, AT_SYMLINK_NOFOLLOW) }
    }
    return result.map { _ in File.Status(status) }
  }

  /// Removes a file. Returns false if it does not exist.
  package func removeFile(_ name: String) throws(SystemError) -> Bool {
    try nilIfNotFound { () throws(SystemError) in
      try systemCall("unlinkat") { unlinkat(descriptor.number, name, 0) }
    } != nil
  }

  /// Removes an empty directory. Returns false if it does not exist or is not empty.
  package func removeDirectory(_ name: String) throws(SystemError) -> Bool {
    do throws(SystemError) {
      return try nilIfNotFound { () throws(SystemError) in
        try systemCall("unlinkat") { unlinkat(descriptor.number, name, AT_REMOVEDIR) }
      } != nil
    } catch  where error.code == ENOTEMPTY || error.code == EEXIST {
      return false
    }
  }

  /// Makes the directory's entries durable (fsync(2)).
  package func sync() throws(SystemError) { _ = try systemCall("fsync") { fsync(descriptor.number) } }

  /// Makes all changes of the file system durable (syncfs(2)).
  package func syncFileSystem() throws(SystemError) {
    _ = try systemCall("syncfs") { clinux_sync_file_system(descriptor.number) }
  }

  /// Fails if this process may not create or remove entries in the directory (faccessat(2)).
  package func checkWritable() throws(SystemError) {
    _ = try systemCall("faccessat") { faccessat(descriptor.number, ".", W_OK | X_OK, AT_EACCESS) }
  }

  /// Returns the names in the directory, unordered and without `.` and `..`.
  package func names() throws(SystemError) -> [String] { try names(max: .max).map(\.name) }

  /// Returns the names in inode order, which is the order in which ext4 and XFS store the inodes on disk.
  package func namesByInode() throws(SystemError) -> [String] {
    try names(max: .max).sorted { $0.inode < $1.inode }.map(\.name)
  }

  /// Returns whether the directory has no entries.
  package func isEmpty() throws(SystemError) -> Bool { try names(max: 1).isEmpty }

  private func names(max countMax: Int) throws(SystemError) -> [(name: String, inode: ino_t)] {
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, ".", O_RDONLY | O_DIRECTORY, 0)
    }
    guard let stream = fdopendir(number) else {
      let error = SystemError(call: "fdopendir", code: errno)
      close(number)
      throw error
    }
    defer { closedir(stream) }
    var names: [(name: String, inode: ino_t)] = []
    while names.count < countMax {
      // Only errno distinguishes an error from the end of the directory (readdir(3)).
      errno = 0
      guard let entry = readdir(stream) else {
        let code = errno
        if code != 0 { throw SystemError(call: "readdir", code: code) }
        break
      }
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      if name != "." && name != ".." { names.append((name, entry.pointee.d_ino)) }
    }
    return names
  }

  /// Returns the capacity and free space of the file system.
  package func space() throws(SystemError) -> Space {
    var status = statvfs()
    _ = try systemCall("fstatvfs") { fstatvfs(descriptor.number, &status) }
    let unit = Int(status.f_frsize)
    var space = Space(freeBytes: Int(status.f_bavail) * unit, totalBytes: Int(status.f_blocks) * unit)
    (space.freeInodes, space.totalInodes) = (Int(clamping: status.f_favail), Int(clamping: status.f_files))
    return space
  }

  private func nilIfNotFound(_ call: () throws(SystemError) -> CInt) throws(SystemError) -> CInt? {
    do throws(SystemError) {
      return try call()
    } catch  where error.code == ENOENT {
      return nil
    }
  }
}
