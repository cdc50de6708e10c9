import CLinux
import Glibc

extension Process {
  /// Starts the program that the first argument names, with the three descriptors as its standard streams
  /// (posix_spawnp(3)). Returns the id of the child process, which the caller must wait for.
  static func spawn(
    _ arguments: [String], input: borrowing FileDescriptor, output: borrowing FileDescriptor,
    errors: borrowing FileDescriptor
  ) throws(SystemError) -> pid_t {
    precondition(!arguments.isEmpty && !arguments.contains { $0.utf8.contains(0) }, "arguments are C strings")
    let joined = arguments.flatMap(\.utf8CString)
    return try systemCall("posix_spawn") {
      clinux_spawn(joined, CInt(arguments.count), input.number, output.number, errors.number)
    }
  }
}

/// Two connected sockets for communicating with a child process. Unlike a `Socket` they block, as programs expect of
/// their standard streams.
struct ChildChannel: ~Copyable {
  let parentEnd: FileDescriptor
  let childEnd: FileDescriptor

  init() throws(SystemError) {
    var ends: [CInt] = [-1, -1]
    _ = try systemCall("socketpair") {
      socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends)
    }
    parentEnd = FileDescriptor(owning: ends[0])
    childEnd = FileDescriptor(owning: ends[1])
  }
}
