import Glibc

/// Files and directories that root creates among a node's files must belong to the node's user.
extension Directory {
  /// Gives this directory the owner and group of `other`, if the process runs as root (fchown(2)).
  package func give(toOwnerOf other: borrowing Directory) throws(SystemError) {
    try descriptor.give(toOwnerOf: other.descriptor)
  }
}

extension File {
  /// Gives this file the owner and group of `directory`, if the process runs as root (fchown(2)).
  package func give(toOwnerOf directory: borrowing Directory) throws(SystemError) {
    try descriptor.give(toOwnerOf: directory.descriptor)
  }

  /// Sets the mode to 0640: the owner may read and write, and the group may read (fchmod(2)).
  package func shareWithGroup() throws(SystemError) {
    _ = try systemCall("fchmod") { fchmod(descriptor.number, S_IRUSR | S_IWUSR | S_IRGRP) }
  }

  /// Sets the modification and access times, in nanoseconds since 1970 (futimens(3)).
  package func setModified(atNanoseconds nanoseconds: Int64) throws(SystemError) {
    let unit: Int64 = 1_000_000_000
    let seconds = nanoseconds >= 0 ? nanoseconds / unit : (nanoseconds - unit + 1) / unit
    let time = timespec(tv_sec: Int(seconds), tv_nsec: Int(nanoseconds - seconds * unit))
    _ = try systemCall("futimens") { futimens(descriptor.number, [time, time]) }
  }
}

extension FileDescriptor {
  fileprivate func give(toOwnerOf other: borrowing FileDescriptor) throws(SystemError) {
    guard geteuid() == 0 else { return }
    var status = stat()
    _ = try systemCall("fstat") { fstat(other.number, &status) }
    _ = try systemCall("fchown") { fchown(number, status.st_uid, status.st_gid) }
  }
}
