import CLMDB
import CLinux
import Glibc

/// A failed system call and its error code (errno(3)).
package struct SystemError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The call's name, as in section 2 of the manual.
  package let call: String
  /// The value of errno right after the call, or a negative LMDB error code.
  package let code: CInt

  package init(call: String, code: CInt) {
    self.call = call
    self.code = code
  }

  /// The text for the code, in English regardless of the locale.
  package var reason: String {
    if code < 0, let text = mdb_strerror(code) { return String(cString: text) }
    return String(cString: clinux_error_text(code))
  }

  /// Returns this error with a path, given as its components, appended to the call's name.
  package func addingPath(_ path: [String]) -> SystemError {
    SystemError(call: "\(call) \(path.joined(separator: "/"))", code: code)
  }

  package var description: String { "\(call): \(reason)" }

  /// Returns the error for a file that does not exist.
  package static func absent(call: String) -> SystemError { SystemError(call: call, code: ENOENT) }

  /// Returns the error for a resource that another process has locked.
  package static func busy(call: String) -> SystemError { SystemError(call: call, code: EBUSY) }

  /// Returns the error for a name that already exists.
  package static func nameTaken(call: String) -> SystemError { SystemError(call: call, code: EEXIST) }

  /// Returns the error for a denied permission.
  package static func denied(call: String) -> SystemError { SystemError(call: call, code: EACCES) }

  /// Returns the error for a full disk.
  package static func full(call: String) -> SystemError { SystemError(call: call, code: ENOSPC) }

  /// Returns the error for something that is not a regular file.
  package static func notRegularFile(call: String) -> SystemError { SystemError(call: call, code: EINVAL) }

  /// Returns the error for a checksum mismatch.
  package static func damaged(call: String) -> SystemError { SystemError(call: call, code: EBADMSG) }

  /// The error of flock(2) when another process holds the lock.
  package static let locked = SystemError(call: "flock", code: EWOULDBLOCK)

  /// Whether the file or directory does not exist.
  package var isAbsent: Bool { code == ENOENT }
  /// Whether the file system is full, the user's disk quota is exhausted, or the file is too large.
  package var isDiskFull: Bool { code == ENOSPC || code == EDQUOT || code == EFBIG }
  /// Whether the disk failed to return its data, or its file system is damaged.
  package var isDiskFault: Bool { code == EIO || code == EBADMSG || code == EUCLEAN || code == ENODATA }
  /// The file permissions do not allow the call.
  package var isPermissionDenied: Bool { code == EACCES }
  package var isReadOnly: Bool { code == EROFS }
  package var isConnectionRefused: Bool { code == ECONNREFUSED }

  /// Whether the kernel timed out, typically because the other side acknowledged nothing.
  package var isTimeout: Bool { code == ETIMEDOUT }
  /// Whether the kernel does not support the address family.
  package var isUnsupportedFamily: Bool { code == EAFNOSUPPORT }
  /// Whether only an administrator can fix the error, because a path, its permissions or its file system are wrong.
  package var needsAdministrator: Bool {
    [EACCES, EPERM, EROFS, ENOTDIR, EISDIR, ELOOP, ENAMETOOLONG].contains(code)
  }
  /// Whether the code is one with which link(2) and renameat2(2) report that the file system does not support them.
  package var isInvalidOrNotPermitted: Bool { code == EINVAL || code == EPERM }

  /// Whether the file system or the kernel does not support the operation.
  package var isUnsupported: Bool { code == EOPNOTSUPP || code == ENOSYS }
}

/// The result of a non-blocking read or write.
package enum TransferResult: Equatable, Sendable {
  /// This many bytes were transferred, at least one.
  case moved(Int)
  /// The other side has closed its sending direction, so no more bytes will arrive.
  case end
  /// Nothing can be transferred until the descriptor is ready again.
  case wouldBlock
}

/// Makes a system call, retrying on EINTR and capturing errno before anything can overwrite it.
@inline(__always)
func systemCall<Result: SignedInteger>(_ name: String, _ call: () -> Result) throws(SystemError) -> Result {
  while true {
    let result = call()
    if result >= 0 { return result }
    let code = errno
    if code != EINTR { throw SystemError(call: name, code: code) }
  }
}

/// Like `systemCall`, for reads and writes on non-blocking descriptors.
@inline(__always)
func transferCall(_ name: String, _ call: () -> Int) throws(SystemError) -> TransferResult {
  do throws(SystemError) {
    let count = try systemCall(name, call)
    return count > 0 ? .moved(count) : .end
  } catch  where error.code == EAGAIN {
    return .wouldBlock
  }
}

/// The unique owner of an open file descriptor. It closes the descriptor exactly once, when it is destroyed.
///
/// Every descriptor of the process is created with close-on-exec set.
package struct FileDescriptor: ~Copyable, Sendable {
  /// The raw descriptor, valid only while this value is alive.
  let number: CInt

  /// Takes ownership of an open descriptor.
  package init(owning number: CInt) {
    precondition(number >= 0, "a descriptor's number is never negative")
    self.number = number
  }

  /// A placeholder for code that requires a descriptor but does not use it. Every system call on it fails.
  package static var none: FileDescriptor { FileDescriptor() }

  private init() { number = -1 }

  deinit {
    // close(2) releases the descriptor even when it reports an error, so there is nothing to retry. Files whose
    // contents matter have been synced earlier.
    if number >= 0 { close(number) }
  }

  /// The number, for messages and /proc.
  package var description: String { "fd \(number)" }
}
