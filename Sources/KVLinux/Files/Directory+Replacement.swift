import CLinux
import Glibc

/// Operations for replacing a file with a newly written one.
extension Directory {
  /// Creates an unnamed file, which disappears if the process exits before it is linked (O_TMPFILE, open(2)).
  package func createUnnamedFile() throws(SystemError) -> File {
    File(owning: FileDescriptor(owning: try systemCall("openat") { clinux_create_unnamed(descriptor.number) }))
  }

  /// Whether the file system refuses writes. This is tested by creating a file, because ext4 no longer updates its
  /// mount flags when it becomes read-only after an error.
  package var isOnReadOnlyFileSystem: Bool {
    do throws(SystemError) { _ = try createUnnamedFile() } catch { return error.isReadOnly }
    return false
  }

  /// Returns a file's creation time in nanoseconds since 1970, or 0 if it is unknown (statx(2)). Copying a file cannot
  /// preserve this time.
  package func createdAtNanoseconds(of name: String) -> UInt64 { clinux_created_at(descriptor.number, name) }

  /// Truncates a file to zero length, which frees its space even if others have it open.
  package func emptyFile(_ name: String) throws(SystemError) {
    let flags = O_WRONLY | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY
    _ = FileDescriptor(owning: try systemCall("openat") { clinux_open_at(descriptor.number, name, flags, 0) })
  }

  /// Links an unnamed file into this directory (linkat(2)).
  package func link(_ file: borrowing File, as name: String) throws(SystemError) {
    // AT_EMPTY_PATH would need a capability.
    let path = "/proc/self/fd/\(file.descriptor.number)"
    _ = try systemCall("linkat") { linkat(AT_FDCWD, path, descriptor.number, name, AT_SYMLINK_FOLLOW) }
  }
}

extension File {
  /// The kernel's limit on the size of one attribute, and on the size of the list of all names (xattr(7)).
  private static let attributeBytesMax = 64 << 10

  /// Returns the extended attributes that a file's owner can set, by name: the `user.` attributes and the access
  /// control list.
  package func ownerSettableAttributes() throws(SystemError) -> [String: [UInt8]] {
    var names = [CChar](repeating: 0, count: Self.attributeBytesMax)
    let count = try systemCall("flistxattr") {
      clinux_list_attributes(descriptor.number, &names, Self.attributeBytesMax)
    }
    var attributes: [String: [UInt8]] = [:]
    for bytes in names[..<count].split(separator: 0) {
      let name = String(decoding: bytes.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
      guard name.hasPrefix("user.") || name == "system.posix_acl_access" else { continue }
      attributes[name] = try attribute(name, bytesMax: Self.attributeBytesMax)
    }
    return attributes
  }

  /// Copies the mode and times of `other` to this file, and also its owner if the process runs as root.
  package func copyStatus(of other: borrowing File) throws(SystemError) {
    var status = stat()
    _ = try systemCall("fstat") { fstat(other.descriptor.number, &status) }
    if geteuid() == 0 { _ = try systemCall("fchown") { fchown(descriptor.number, status.st_uid, status.st_gid) } }
    _ = try systemCall("fchmod") { fchmod(descriptor.number, status.st_mode & 0o777) }
    _ = try systemCall("futimens") { futimens(descriptor.number, [status.st_atim, status.st_mtim]) }
  }
}
