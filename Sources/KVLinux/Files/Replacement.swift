import CLinux
import Glibc

/// What is needed to put a new file in the place of another.
extension Directory {
  /// Makes a file without a name, of which nothing is left if the process ends (O_TMPFILE, open(2)).
  package func createUnnamedFile() throws(SystemError) -> File {
    File(owning: FileDescriptor(owning: try systemCall("openat") { clinux_create_unnamed(descriptor.number) }))
  }

  /// By a trial: ext4 no longer changes its mount flags when it stops writing after an error.
  package var isOnReadOnlyFileSystem: Bool {
    do throws(SystemError) { _ = try createUnnamedFile() } catch { return error.isReadOnly }
    return false
  }

  /// When a file was created, in nanoseconds since 1970; 0 if that is not known (statx(2)). No copy can keep this time.
  package func createdAtNanoseconds(of name: String) -> UInt64 { clinux_created_at(descriptor.number, name) }

  /// Cuts a file off at its beginning, which frees its space although others have it open.
  package func emptyFile(_ name: String) throws(SystemError) {
    let flags = O_WRONLY | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY
    _ = FileDescriptor(owning: try systemCall("openat") { clinux_open_at(descriptor.number, name, flags, 0) })
  }

  /// Gives a file without a name one here (linkat(2)).
  package func link(_ file: borrowing File, as name: String) throws(SystemError) {
    // AT_EMPTY_PATH would need a capability.
    let path = "/proc/self/fd/\(file.descriptor.number)"
    _ = try systemCall("linkat") { linkat(AT_FDCWD, path, descriptor.number, name, AT_SYMLINK_FOLLOW) }
  }
}

extension File {
  /// The kernel's limit on an attribute, and on all names together (xattr(7)).
  private static let attributeBytesMax = 64 << 10

  /// The extended attributes that a file's owner can set, by their names: those of users, and the access list.
  package func ownAttributes() throws(SystemError) -> [String: [UInt8]] {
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

  /// Takes over the mode and the times of another file, and its owner if this process is root's.
  package func copyStatus(of other: borrowing File) throws(SystemError) {
    var status = stat()
    _ = try systemCall("fstat") { fstat(other.descriptor.number, &status) }
    if geteuid() == 0 { _ = try systemCall("fchown") { fchown(descriptor.number, status.st_uid, status.st_gid) } }
    _ = try systemCall("fchmod") { fchmod(descriptor.number, status.st_mode & 0o777) }
    _ = try systemCall("futimens") { futimens(descriptor.number, [status.st_atim, status.st_mtim]) }
  }
}
