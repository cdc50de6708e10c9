import Glibc

/// A temporary directory that only this user can enter. It is removed when this value is destroyed, and also if the
/// process is interrupted or killed, because it may hold private keys or gigabytes of values.
///
/// A signal handler could not cover SIGKILL, so a child process does the removal. The child waits until its socket to
/// this process is closed, which the kernel does however this process ends.
package struct ScratchDirectory: ~Copyable {
  /// The child ignores the signals that a terminal or systemd sends to all of a command's processes, and then reports
  /// that it is ready. It retries once, because another child of a killed process may still have been creating files.
  private static let removerScript = """
    trap '' HUP INT PIPE QUIT TERM
    echo
    exec >/dev/null 2>&1
    read -r _
    rm -rf -- "$1" || { sleep 2; rm -rf -- "$1"; }
    """

  /// The absolute path, without symbolic links.
  package let path: String
  private let remover: pid_t
  private let removerSocket: FileDescriptor

  /// Creates a directory in `parent` whose name is `prefix` followed by random characters.
  package init(in parent: String, prefix: String) throws(SystemError) {
    guard let parent = Process.resolvedPath(parent) else { throw SystemError(call: "realpath", code: errno) }
    var template = Array("\(parent)/\(prefix)XXXXXX".utf8CString)
    guard mkdtemp(&template) != nil else { throw SystemError(call: "mkdtemp", code: errno) }
    let path = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
    var remover: pid_t = 0
    do throws(SystemError) { removerSocket = try Self.startRemover(of: path, process: &remover) } catch {
      rmdir(path)
      throw error
    }
    self.path = path
    self.remover = remover
  }

  /// Waits for the removal.
  deinit {
    shutdown(removerSocket.number, CInt(SHUT_WR))
    _ = try? systemCall("waitpid") { waitpid(remover, nil, 0) }
  }

  /// Returns the socket to the child once the child is safe from signals.
  private static func startRemover(of path: String, process: inout pid_t) throws(SystemError) -> FileDescriptor {
    let channel = try ChildChannel()
    let ownEnd = channel.parentEnd
    let childEnd = channel.childEnd
    process = try Process.spawn(
      ["/bin/sh", "-c", removerScript, "sh", path], input: childEnd, output: childEnd, errors: childEnd)
    // With this copy closed, the read ends if the child dies.
    _ = consume childEnd
    var byte: UInt8 = 0
    guard try systemCall("read", { read(ownEnd.number, &byte, 1) }) == 1 else {
      _ = try systemCall("waitpid") { waitpid(process, nil, 0) }
      throw SystemError(call: "posix_spawn", code: ECHILD)
    }
    return ownEnd
  }
}
