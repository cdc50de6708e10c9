import CLinux
import Glibc

/// An open regular file.
package struct File: ~Copyable, Sendable {
  let descriptor: FileDescriptor

  init(owning descriptor: consuming FileDescriptor) { self.descriptor = descriptor }

  /// Opens a file for reading by its path, as an administrator named it.
  ///
  /// `waiting` makes a FIFO wait for its writers, as cat(1) does; without it, nothing blocks.
  package init(path: String, waiting: Bool = false) throws(SystemError) {
    let flags = waiting ? O_RDONLY : O_RDONLY | O_NONBLOCK
    descriptor = FileDescriptor(owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, flags, 0) })
  }

  /// Opens a file for reading and writing by its path, as a user named it; makes it first where it is missing.
  package init(writingPath path: String) throws(SystemError) {
    descriptor = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_RDWR | O_CREAT, 0o666) })
  }

  /// Makes a file that only its owner may read and write; fails if there is one of that name.
  package init(newPrivatePath path: String) throws(SystemError) {
    descriptor = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_RDWR | O_CREAT | O_EXCL, 0o600) })
  }

  /// Opens what is there for writing by its path, a device or a FIFO; makes nothing and cuts nothing off.
  package init(outputPath path: String) throws(SystemError) {
    descriptor = FileDescriptor(
      owning: try systemCall("open") { clinux_open_at(AT_FDCWD, path, O_WRONLY | O_NOCTTY, 0) })
  }

  /// What stat(2) tells of a file.
  package struct Status: Equatable, Sendable {
    /// The size in bytes.
    package let byteCount: Int
    /// The last change of the content, in nanoseconds since 1970.
    package let modifiedAtNanoseconds: Int64
    /// Whether it is a regular file.
    package let isRegular: Bool
    /// Whether it is a directory.
    package let isDirectory: Bool
    /// The file system's number for it.
    package let inode: UInt
    /// When its bytes, or what is known of them, last changed; no program can set it.
    package let changedAtNanoseconds: Int64
    /// How many names lead to it: none once it was deleted or replaced.
    package let linkCount: UInt
    /// Who may do what with it.
    fileprivate let mode: mode_t
    fileprivate let userID: uid_t
    fileprivate let groupID: gid_t

    /// Whether it belongs to this process's user.
    package var isOwn: Bool { userID == Self.ownUserID }
    /// Whether the owner's group, or any user, may write to it.
    package var isWritableByOthers: Bool { mode & (S_IWGRP | S_IWOTH) != 0 }
    /// Whether any user who is neither the owner nor of its group may read it.
    package var isReadableByAll: Bool { mode & S_IROTH != 0 }
    /// Whether the user and group that another file belongs to may read it, by its mode alone.
    package func isReadable(byOwnerOf other: Status) -> Bool { grants(S_IROTH, toOwnerOf: other) }
    /// The same for entering a directory.
    package func isSearchable(byOwnerOf other: Status) -> Bool { grants(S_IXOTH, toOwnerOf: other) }
    package func hasOwner(of other: Status) -> Bool { userID == other.userID }

    private func grants(_ permission: mode_t, toOwnerOf other: Status) -> Bool {
      let shift: mode_t = userID == other.userID ? 6 : groupID == other.groupID ? 3 : 0
      return other.userID == 0 || mode & permission << shift != 0
    }

    /// Whether the owner's group, or any user, may read or write it.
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

  /// Reads bytes at the offset into the buffer, at most so many; 0 at the end of the file.
  package func read(
    into bytes: inout MutableRawSpan, at offset: Int, bytesMax: Int = .max
  ) throws(SystemError) -> Int {
    try bytes.withUnsafeMutableBytes { buffer throws(SystemError) in
      try systemCall("pread") {
        pread(descriptor.number, buffer.baseAddress, min(buffer.count, bytesMax), off_t(offset))
      }
    }
  }

  /// The file's bytes; what is beyond the limit is left out.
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

  /// The bytes at the offsets, fewer if the file ends before. To be asked for no more than a thread buffer holds.
  package func bytes(_ offsets: Range<Int>) throws(SystemError) -> [UInt8] {
    try ThreadBuffer.withBytes { bytes throws(SystemError) in
      let count = try read(into: &bytes, at: offsets.lowerBound, bytesMax: offsets.count)
      return [UInt8](copying: bytes.bytes.extracting(first: count))
    }
  }

  /// Reserves disk space for so many bytes, so that a full disk is found out first (fallocate(2)).
  ///
  /// False if the file system cannot.
  package func preallocate(byteCount: Int) throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("fallocate") { clinux_fallocate(descriptor.number, off_t(byteCount)) }
      return true
    } catch  where error.code == EOPNOTSUPP {
      return false
    }
  }

  /// Has this file share the blocks of a part of another one from the offset on, as far as these are whole
  /// (ioctl_ficlonerange(2)). Returns up to which offset of the other file that was done: its beginning, where the file
  /// system cannot.
  package func shareBlocks(of source: borrowing File, _ offsets: Range<Int>, at offset: Int) -> Int {
    let blockBytes = 4096
    let count = offsets.count / blockBytes * blockBytes
    guard count > 0, offset.isMultiple(of: blockBytes), offsets.lowerBound.isMultiple(of: blockBytes),
      clinux_share_blocks(
        source.descriptor.number, off_t(offsets.lowerBound), off_t(count), descriptor.number, off_t(offset)) == 0
    else { return offsets.lowerBound }
    return offsets.lowerBound + count
  }

  /// Starts writing a range back to the disk without waiting, so that the sync at the end is short (sync_file_range(2)).
  ///
  /// Where the file system cannot, that sync does all the work; so nothing is reported.
  package func startWriteBack(offset: Int, byteCount: Int) {
    _ = clinux_write_out(descriptor.number, off_t(offset), off_t(byteCount), 0)
  }

  /// Writes the content to the disk, whose own cache may still have it, and waits for that (sync_file_range(2)).
  package func writeOut() throws(SystemError) {
    _ = try systemCall("sync_file_range") { clinux_write_out(descriptor.number, 0, 0, 1) }
  }

  /// Makes content and attributes durable (fsync(2)). After an error, what is on the disk is unknown for good.
  package func sync() throws(SystemError) { _ = try systemCall("fsync") { fsync(descriptor.number) } }

  /// Cuts the file off after so many bytes (ftruncate(2)).
  package func truncate(byteCount: Int) throws(SystemError) {
    _ = try systemCall("ftruncate") { ftruncate(descriptor.number, off_t(byteCount)) }
  }

  /// Takes a lock that ends with this file, and waits for the process that has it.
  package func waitForLock() throws(SystemError) {
    _ = try systemCall("flock") { flock(descriptor.number, LOCK_EX) }
  }

  /// Takes a lock that ends with the process, or says that another process holds it (flock(2)).
  package func lock() throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("flock") { flock(descriptor.number, LOCK_EX | LOCK_NB) }
      return true
    } catch  where error.code == EWOULDBLOCK {
      return false
    }
  }

  /// The file's size, time and kind.
  package func status() throws(SystemError) -> Status {
    var status = stat()
    _ = try systemCall("fstat") { fstat(descriptor.number, &status) }
    return Status(status)
  }

  /// What is at a path, symbolic links followed, or nil if there is nothing (stat(2)).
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
    // A time that 64 bits of nanoseconds cannot hold, which anyone may give a file, becomes the last that they can.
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
