import CLinux
import Glibc

/// A single path component, made of any bytes that Linux accepts in a file name. It cannot refer to anything outside
/// its directory.
package struct FileName: Hashable, Sendable, CustomStringConvertible {
  /// NAME_MAX.
  package static let bytesMax = 255

  package let bytes: [UInt8]

  /// Returns nil if the bytes are empty, `.` or `..`, longer than 255 bytes, or contain a slash or a NUL.
  package init?(_ bytes: some Collection<UInt8>) {
    guard (1...Self.bytesMax).contains(bytes.count), !bytes.contains(0), !bytes.contains(UInt8(ascii: "/")),
      !bytes.elementsEqual(".".utf8), !bytes.elementsEqual("..".utf8)
    else { return nil }
    self.bytes = Array(bytes)
  }

  /// The name as text, for messages.
  package var description: String { String(decoding: bytes, as: UTF8.self) }

  var nullTerminated: [CChar] { bytes.map { CChar(bitPattern: $0) } + [0] }
}

/// Operations on directory trees with arbitrary file names. Symbolic links are never followed (O_NOFOLLOW).
extension Directory {
  /// The name and file type of a directory entry.
  package struct Entry: Sendable {
    package enum Kind: Sendable { case file, directory, symbolicLink, other }

    package let name: FileName
    package let kind: Kind
  }

  /// Returns the directory's entries, unordered.
  package func entries() throws(SystemError) -> [Entry] {
    let number = try systemCall("openat") { clinux_open_at(descriptor.number, ".", O_RDONLY | O_DIRECTORY, 0) }
    guard let stream = fdopendir(number) else {
      let error = SystemError(call: "fdopendir", code: errno)
      close(number)
      throw error
    }
    defer { closedir(stream) }
    var entries: [Entry] = []
    while true {
      // Only errno distinguishes an error from the end of the directory (readdir(3)).
      errno = 0
      guard let entry = readdir(stream) else { break }
      let bytes = withUnsafeBytes(of: &entry.pointee.d_name) { Array($0.prefix { $0 != 0 }) }
      guard let name = FileName(bytes) else { continue }
      entries.append(Entry(name: name, kind: try kind(name, reported: CInt(entry.pointee.d_type))))
    }
    let code = errno
    if code != 0 { throw SystemError(call: "readdir", code: code) }
    return entries
  }

  private func kind(_ name: FileName, reported: CInt) throws(SystemError) -> Entry.Kind {
    switch reported {
    case CInt(DT_REG): return .file
    case CInt(DT_DIR): return .directory
    case CInt(DT_LNK): return .symbolicLink
    case CInt(DT_UNKNOWN):
      // Some file systems do not report the type in directory entries.
      var status = stat()
      _ = try systemCall("fstatat") { fstatat(descriptor.number, name.nullTerminated, &status, AT_SYMLINK_NOFOLLOW) }
      switch status.st_mode & S_IFMT {
      case S_IFREG: return .file
      case S_IFDIR: return .directory
      case S_IFLNK: return .symbolicLink
      default: return .other
      }
    default: return .other
    }
  }

  /// Opens the nested subdirectory whose path components are `names`. With `making`, creates the missing directories.
  package func descend(_ names: some Collection<FileName>, making: Bool = false) throws(SystemError) -> Directory {
    var current = try reopened()
    for name in names {
      if making {
        do throws(SystemError) {
          _ = try systemCall("mkdirat") { mkdirat(current.descriptor.number, name.nullTerminated, 0o777) }
        } catch  where error.code == EEXIST {
        }
      }
      current = try current.open(name)
    }
    return current
  }

  private func open(_ name: FileName) throws(SystemError) -> Directory {
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, name.nullTerminated, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0)
    }
    return Directory(owning: FileDescriptor(owning: number))
  }

  private func reopened() throws(SystemError) -> Directory {
    let number = try systemCall("openat") { clinux_open_at(descriptor.number, ".", O_RDONLY | O_DIRECTORY, 0) }
    return Directory(owning: FileDescriptor(owning: number))
  }

  /// Opens a file for reading. Never blocks on a FIFO.
  package func file(_ name: FileName) throws(SystemError) -> File {
    let number = try systemCall("openat") {
      clinux_open_at(descriptor.number, name.nullTerminated, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY, 0)
    }
    return File(owning: FileDescriptor(owning: number))
  }

  /// Opens a file for reading and writing, creating it if it is missing.
  package func writableFile(_ name: FileName) throws(SystemError) -> File {
    let number = try systemCall("openat") {
      clinux_open_at(
        descriptor.number, name.nullTerminated, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY, 0o666)
    }
    return File(owning: FileDescriptor(owning: number))
  }

  /// Returns the status of an entry, or nil if it does not exist. Does not follow symbolic links.
  package func status(of name: FileName) throws(SystemError) -> File.Status? {
    var status = stat()
    do throws(SystemError) {
      _ = try systemCall("fstatat") { fstatat(descriptor.number, name.nullTerminated, &status, AT_SYMLINK_NOFOLLOW) }
    } catch  where error.isAbsent {
      return nil
    }
    return File.Status(status)
  }

  /// Atomically renames a file within this directory, replacing any file named `newName`.
  package func rename(_ name: FileName, to newName: FileName) throws(SystemError) {
    _ = try systemCall("renameat") {
      renameat(descriptor.number, name.nullTerminated, descriptor.number, newName.nullTerminated)
    }
  }

  /// Removes a file.
  package func remove(_ name: FileName) throws(SystemError) {
    _ = try systemCall("unlinkat") { unlinkat(descriptor.number, name.nullTerminated, 0) }
  }
}
