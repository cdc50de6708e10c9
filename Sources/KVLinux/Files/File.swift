import CLinux
import Glibc

/// An open regular file.
package struct File: ~Copyable, Sendable {
  let descriptor: FileDescriptor

  init(owning descriptor: consuming FileDescriptor) { self.descriptor = descriptor }

  /// Opens a file for reading by a path that an administrator gave.
  ///
  /// With `waiting`, a FIFO blocks until it has a writer, as in cat(1). Otherwise the file is opened non-blocking.
  package init(path: String, waiting: Bool = false) throws(SystemError) {
    let flags = waiting ? O_RDONLY : O_RDONLY | O_NONBLOCK
    descriptor = FileDescriptor(owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, flags, 0) })
  }

  /// Opens a file for reading and writing by a path that a user gave, creating it if it is missing.
  package init(writingPath path: String) throws(SystemError) {
    descriptor = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_RDWR | O_CREAT, 0o666) })
  }

  /// Creates a file that only its owner may read and write. Fails if the path already exists.
  package init(newPrivatePath path: String) throws(SystemError) {
    descriptor = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_RDWR | O_CREAT | O_EXCL, 0o600) })
  }

  /// Opens an existing path, such as a device or a FIFO, for writing. Neither creates nor truncates a file.
  package init(outputPath path: String) throws(SystemError) {
    descriptor = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_WRONLY | O_NOCTTY, 0) })
  }

  /// A file's metadata, as stat(2) reports it.
  package struct Status: Equatable, Sendable {
    /// The size in bytes.
    package let byteCount: Int
    /// The last change of the content, in nanoseconds since 1970.
    package let modifiedAtNanoseconds: Int64
    package let isRegular: Bool
    package let isDirectory: Bool
    package let inode: UInt
    /// The last change of the content or metadata (ctime), in nanoseconds since 1970. Programs cannot set this time.
    package let changedAtNanoseconds: Int64
    /// The number of hard links. It is 0 once the file has been deleted or replaced.
    package let linkCount: UInt
    /// The file type and permission bits.
    fileprivate let mode: mode_t
    fileprivate let userID: uid_t
    fileprivate let groupID: gid_t

    /// Whether the file belongs to this process's user.
    package var isOwn: Bool { userID == Self.ownUserID }
    /// Whether the file is group-writable or world-writable.
    package var isWritableByOthers: Bool { mode & (S_IWGRP | S_IWOTH) != 0 }
    /// Whether the file is world-readable.
    package var isReadableByAll: Bool { mode & S_IROTH != 0 }
    /// Returns whether the user and group that own `other` may read this file, judging by its mode alone.
    package func isReadable(byOwnerOf other: Status) -> Bool { grants(S_IROTH, toOwnerOf: other) }
    /// Returns whether the user and group that own `other` may enter this directory, judging by its mode alone.
    package func isSearchable(byOwnerOf other: Status) -> Bool { grants(S_IXOTH, toOwnerOf: other) }
    package func hasOwner(of other: Status) -> Bool { userID == other.userID }

    private func grants(_ permission: mode_t, toOwnerOf other: Status) -> Bool {
      let shift: mode_t = userID == other.userID ? 6 : groupID == other.groupID ? 3 : 0
      return other.userID == 0 || mode & permission << shift != 0
    }

    /// Whether the mode grants any permission to the group or to other users.
    package var isOpenToOthers: Bool { mode & (S_IRWXG | S_IRWXO) != 0 }
  }

  /// Writes all the bytes at the offset.
  package func write(_ bytes: RawSpan, at offset: Int) throws(SystemError) {
    try bytes.withUnsafeBytes { buffer throws(SystemError) in
      var written = 0
      while written < buffer.count {
        written += try systemCall("pwrite") {
          pwrite(
            descriptor.number, buffer.baseAddress?.advanced(by: written), buffer.count - written,
            off_t(offset) + off_t(written))
        }
      }
    }
  }

  /// Reads up to `bytesMax` bytes at the offset into the buffer. Returns their number, which is 0 at the end of the
  /// file.
  package func read(
    into bytes: inout MutableRawSpan, at offset: Int, bytesMax: Int = .max
  ) throws(SystemError) -> Int {
    try bytes.withUnsafeMutableBytes { buffer throws(SystemError) in
      try systemCall("pread") {
        pread(descriptor.number, buffer.baseAddress, min(buffer.count, bytesMax), off_t(offset))
      }
    }
  }

  /// Returns the file's contents, truncated to `bytesMax` bytes.
  package func contents(bytesMax: Int) throws(SystemError) -> [UInt8] {
    var contents: [UInt8] = []
    while contents.count < bytesMax {
      let count = try ThreadBuffer.withBytes { bytes throws(SystemError) in
        let count = min(try read(into: &bytes, at: contents.count), bytesMax - contents.count)
        contents.append(copying: bytes.bytes.extracting(first: count))
        return count
      }
      if count == 0 { break }
    }
    return contents
  }

  /// Returns the bytes at the offsets, or fewer if the file ends earlier. The range must not be larger than a
  /// `ThreadBuffer`.
  package func bytes(_ offsets: Range<Int>) throws(SystemError) -> [UInt8] {
    try ThreadBuffer.withBytes { bytes throws(SystemError) in
      let count = try read(into: &bytes, at: offsets.lowerBound, bytesMax: offsets.count)
      return [UInt8](copying: bytes.bytes.extracting(first: count))
    }
  }

  /// Reserves disk space for `byteCount` bytes, so that a full disk is detected before writing starts (fallocate(2)).
  ///
  /// Returns false if the file system does not support preallocation.
  package func preallocate(byteCount: Int) throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("fallocate") { clinux_fallocate(descriptor.number, off_t(byteCount)) }
      return true
    } catch  where error.code == EOPNOTSUPP {
      return false
    }
  }

  /// Clones the whole blocks among `offsets` of `source` into this file at `offset`, without copying
  /// (ioctl_ficlonerange(2)). Returns the offset in `source` up to which blocks were cloned, which is
  /// `offsets.lowerBound` if cloning is not possible.
  package func shareBlocks(of source: borrowing File, _ offsets: Range<Int>, at offset: Int) -> Int {
    let blockBytes = 4096
    let count = offsets.count / blockBytes * blockBytes
    guard count > 0, offset.isMultiple(of: blockBytes), offsets.lowerBound.isMultiple(of: blockBytes),
      clinux_share_blocks(
        source.descriptor.number, off_t(offsets.lowerBound), off_t(count), descriptor.number, off_t(offset)) == 0
    else { return offsets.lowerBound }
    return offsets.lowerBound + count
  }

  /// Starts writing a range back to the disk without waiting, so that the final sync is short (sync_file_range(2)).
  ///
  /// Errors are ignored: if the file system does not support this, the final sync does all the work.
  package func startWriteBack(offset: Int, byteCount: Int) {
    _ = clinux_write_out(descriptor.number, off_t(offset), off_t(byteCount), 0)
  }

  /// Writes the content to the disk and waits for completion (sync_file_range(2)). The disk's own write cache is not
  /// flushed.
  package func writeOut() throws(SystemError) {
    _ = try systemCall("sync_file_range") { clinux_write_out(descriptor.number, 0, 0, 1) }
  }

  /// Makes the content and attributes durable (fsync(2)). After an error, the state on disk is unknown, even if a retry
  /// succeeds.
  package func sync() throws(SystemError) { _ = try systemCall("fsync") { fsync(descriptor.number) } }

  /// Truncates the file to `byteCount` bytes (ftruncate(2)).
  package func truncate(byteCount: Int) throws(SystemError) {
    _ = try systemCall("ftruncate") { ftruncate(descriptor.number, off_t(byteCount)) }
  }

  /// Takes an exclusive lock, blocking while another process holds it. Closing the file releases the lock.
  package func waitForLock() throws(SystemError) {
    _ = try systemCall("flock") { flock(descriptor.number, LOCK_EX) }
  }

  /// Takes an exclusive lock, held until the file is closed or the process exits (flock(2)). Returns false if another
  /// process holds the lock.
  package func lock() throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("flock") { flock(descriptor.number, LOCK_EX | LOCK_NB) }
      return true
    } catch  where error.code == EWOULDBLOCK {
      return false
    }
  }

  /// Returns the file's metadata (fstat(2)).
  package func status() throws(SystemError) -> Status {
    var status = stat()
    _ = try systemCall("fstat") { fstat(descriptor.number, &status) }
    return Status(status)
  }

  /// Returns the status of a path, following symbolic links, or nil if the path does not exist (stat(2)).
  package static func status(ofPath path: String) throws(SystemError) -> Status? {
    var status = stat()
    do throws(SystemError) {
      _ = try systemCall("stat") { stat(path, &status) }
    } catch  where error.isAbsent {
      return nil
    }
    return Status(status)
  }
}

extension File.Status {
  private static let ownUserID = geteuid()

  init(_ status: stat) {
    byteCount = Int(status.st_size)
    // Any user can set a modification time that overflows 64 bits of nanoseconds. Such a time becomes the maximum.
    let (nanoseconds, isBeyond) = Int64(status.st_mtim.tv_sec).multipliedReportingOverflow(by: 1_000_000_000)
    modifiedAtNanoseconds =
      isBeyond || nanoseconds > .max - 1_000_000_000 ? .max : nanoseconds + Int64(status.st_mtim.tv_nsec)
    isRegular = status.st_mode & S_IFMT == S_IFREG
    isDirectory = status.st_mode & S_IFMT == S_IFDIR
    inode = UInt(status.st_ino)
    linkCount = UInt(status.st_nlink)
    mode = status.st_mode
    (userID, groupID) = (status.st_uid, status.st_gid)
    changedAtNanoseconds = Int64(status.st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(status.st_ctim.tv_nsec)
  }
}
