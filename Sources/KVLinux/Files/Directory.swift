import CLinux
import Glibc

/// An open directory. Every name given to it is one component: no path of a client's making is ever resolved,
/// and no symbolic link followed (O_NOFOLLOW).
package struct Directory: ~Copyable, Sendable {
  let descriptor: FileDescriptor

  /// What statvfs(3) tells of a file system, in bytes.
  package struct Space: Equatable, Sendable {
    /// What an unprivileged process may still use.
    package var freeBytes: Int
    /// The size of the file system.
    package let totalBytes: Int
    /// Both are 0 if the file system makes inodes as it needs them.
    package var freeInodes = 0
    package var totalInodes = 0

    /// A file system of that size.
    package init(freeBytes: Int, totalBytes: Int) {
      self.freeBytes = freeBytes
      self.totalBytes = totalBytes
    }
  }

  /// Opens a directory by its path, as an administrator configured it; makes it first, durably, where asked.
  package init(path: String, making: Bool = false) throws(SystemError) {
    let isMade = making ? try Self.make(path) : false
    let opened = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, 0) })
    if isMade { try Self.syncParent(of: opened) }
    descriptor = opened
  }

  /// Makes a directory; false if it is there already.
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

  /// Opens a directory in this one, or nil if there is none of that name.
  package func directory(_ name: String) throws(SystemError) -> Directory? {
    let number = try unlessAbsent { () throws(SystemError) in
      try systemCall("openat") {
        clinux_open_at(descriptor.number, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0)
      }
    }
    guard let number else { return nil }
    return Directory(owning: FileDescriptor(owning: number))
  }

  /// Makes a directory here; false if it is there already.
  package func makeDirectory(_ name: String) throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("mkdirat") { mkdirat(descriptor.number, name, 0o750) }
      return true
    } catch  where error.code == EEXIST {
      return false
    }
  }

  /// Opens a directory here, after making it where it is missing.
  package func makeAndOpen(_ name: String) throws(SystemError) -> Directory {
    if let directory = try directory(name) { return directory }
    _ = try makeDirectory(name)
    guard let directory = try directory(name) else { throw SystemError(call: "openat", code: ENOENT) }
    return directory
  }

  /// Makes a new file, for writing; one that every user may read who gets to it, if so said, whatever umask(2) says.
  package func createFile(_ name: String, isReadableByAll: Bool = false) throws(SystemError) -> File {
    let mode: mode_t = isReadableByAll ? 0o644 : 0o640
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, name, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW, mode)
    }
    let file = File(owning: FileDescriptor(owning: number))
    if isReadableByAll { _ = try systemCall("fchmod") { fchmod(number, mode) } }
    return file
  }

  /// Opens a file for reading, or nil if there is none. Never blocks on a FIFO.
  package func openFile(_ name: String) throws(SystemError) -> File? {
    let number = try unlessAbsent { () throws(SystemError) in
      try systemCall("openat") {
        clinux_open_for_reading(descriptor.number, name, O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
      }
    }
    guard let number else { return nil }
    return File(owning: FileDescriptor(owning: number))
  }

  /// The bytes of a small file, or nil if there is none; what is beyond the limit is left out.
  package func contents(of name: String, bytesMax: Int) throws(SystemError) -> [UInt8]? {
    guard let file = try openFile(name) else { return nil }
    return try file.contents(bytesMax: bytesMax)
  }

  /// Writes a small file anew, durably, first under another name: a crash leaves the old one or the new one, whole.
  ///
  /// With `spareBytes` a file of that size stays there under the other name, for the next call to write over: so a full disk
  /// does not keep a node from noting what it must not forget.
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
    // Some file systems cannot exchange; there, and at the first call, the other name is free again.
    let isExchanged = (try? exchange(name, with: otherName, in: self)) ?? false
    if !isExchanged { try rename(otherName, to: name, in: self) }
    do throws(SystemError) { try sync() } catch {
      // A power cut may bring the old file back, so the next call must not write over it.
      _ = try? removeFile(otherName)
      throw error
    }
    // What is written is safe; whether the next will be is as the disk has it.
    if let spare = try? openOrCreateFile(otherName) { _ = try? spare.preallocate(byteCount: spareBytes) }
  }

  /// Opens a file for reading and writing.
  package func openOrCreateFile(_ name: String) throws(SystemError) -> File {
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, name, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY, 0o640)
    }
    return File(owning: FileDescriptor(owning: number))
  }

  /// What looking for a file without the disk comes to.
  package enum CachedLookup: ~Copyable {
    case found(File)
    /// The kernel knows that there is none.
    case absent
    /// The kernel does not know every name on the way to it, or it cannot be opened so.
    case unknown
  }

  /// Opens a file for reading if that takes no disk (openat2(2), RESOLVE_CACHED).
  ///
  /// The names are joined here to save system calls; none of them can leave this directory or be a symbolic link.
  package func lookUpCached(_ names: [String]) -> CachedLookup {
    do throws(SystemError) {
      let number = try systemCall("openat2") { clinux_open_cached(descriptor.number, names.joined(separator: "/")) }
      return .found(File(owning: FileDescriptor(owning: number)))
    } catch {
      return error.isAbsent ? .absent : .unknown
    }
  }

  /// The file, where it is found so.
  package func openCachedFile(_ names: [String]) -> File? {
    switch lookUpCached(names) {
    case .found(let file): file
    case .absent: nil
    case .unknown: nil
    }
  }

  /// Moves a file to a name in another directory of the same file system, replacing what is there, at once.
  package func rename(_ name: String, to newName: String, in other: borrowing Directory) throws(SystemError) {
    _ = try systemCall("renameat") {
      renameat(descriptor.number, name, other.descriptor.number, newName)
    }
  }

  /// Has two files of the same file system change places, at once; false if either is missing (RENAME_EXCHANGE,
  /// rename(2)).
  package func exchange(
    _ name: String, with otherName: String, in other: borrowing Directory
  ) throws(SystemError) -> Bool {
    try unlessAbsent { () throws(SystemError) in
      try systemCall("renameat2") {
        clinux_exchange(descriptor.number, name, other.descriptor.number, otherName)
      }
    } != nil
  }

  /// What there is of that name, a symbolic link not followed, or nil (fstatat(2)).
  package func status(of name: String) throws(SystemError) -> File.Status? {
    var status = stat()
    let result = try unlessAbsent { () throws(SystemError) in
      try systemCall("fstatat") { fstatat(descriptor.number, name, &status, AT_SYMLINK_NOFOLLOW) }
    }
    return result.map { _ in File.Status(status) }
  }

  /// Removes a file; false if there is none.
  package func removeFile(_ name: String) throws(SystemError) -> Bool {
    try unlessAbsent { () throws(SystemError) in
      try systemCall("unlinkat") { unlinkat(descriptor.number, name, 0) }
    } != nil
  }

  /// Removes an empty directory; false if it is not there or not empty.
  package func removeDirectory(_ name: String) throws(SystemError) -> Bool {
    do throws(SystemError) {
      return try unlessAbsent { () throws(SystemError) in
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

  /// Fails if this process may not make or remove names in the directory (faccessat(2)).
  package func checkWritable() throws(SystemError) {
    _ = try systemCall("faccessat") { faccessat(descriptor.number, ".", W_OK | X_OK, AT_EACCESS) }
  }

  /// The names in the directory, in no order, without `.` and `..`.
  package func names() throws(SystemError) -> [String] { try names(max: .max).map(\.name) }

  /// The same in the order of their inodes, which is how ext4 and XFS keep those on the disk.
  package func namesByInode() throws(SystemError) -> [String] {
    try names(max: .max).sorted { $0.inode < $1.inode }.map(\.name)
  }

  /// Whether there is no name in it.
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
      // Nothing else tells an error from the end (readdir(3)).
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

  /// The space of the file system.
  package func space() throws(SystemError) -> Space {
    var status = statvfs()
    _ = try systemCall("fstatvfs") { fstatvfs(descriptor.number, &status) }
    let unit = Int(status.f_frsize)
    var space = Space(freeBytes: Int(status.f_bavail) * unit, totalBytes: Int(status.f_blocks) * unit)
    (space.freeInodes, space.totalInodes) = (Int(clamping: status.f_favail), Int(clamping: status.f_files))
    return space
  }

  private func unlessAbsent(_ call: () throws(SystemError) -> CInt) throws(SystemError) -> CInt? {
    do throws(SystemError) {
      return try call()
    } catch  where error.code == ENOENT {
      return nil
    }
  }
}
