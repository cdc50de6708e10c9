import CLinux
import Glibc
import KVCore

/// Another program that was run to its end (posix_spawnp(3)). No shell takes part, and the calling thread waits.
package struct ChildProcess: Sendable {
  /// The most that a program may write to each of its outputs.
  private static let outputBytesMax = 1 << 20
  private static let pauseMicroseconds: UInt32 = 10_000

  /// Its exit status, or 128 and the number of the signal that ended it.
  package let status: Int
  package let output: [UInt8]
  package let errors: [UInt8]

  /// Runs the program that the first argument names, with these bytes as its standard input; they never touch a disk. A program
  /// that takes longer or writes too much is killed, and that is an error.
  package init(running arguments: [String], input: [UInt8] = [], within timeout: Duration) throws(SystemError) {
    precondition(!arguments.isEmpty && !arguments.contains { $0.utf8.contains(0) }, "arguments are C strings")
    let source = try Self.memoryFile()
    let output = try Self.memoryFile()
    let errors = try Self.memoryFile()
    try input.withBytes { bytes throws(SystemError) in try source.write(bytes, at: 0) }
    let joined = arguments.flatMap(\.utf8CString)
    let child = try systemCall("posix_spawn") {
      clinux_spawn(
        joined, CInt(arguments.count), source.descriptor.number, output.descriptor.number, errors.descriptor.number)
    }
    let deadline = Instant.after(timeout)
    var state: CInt = 0
    while try systemCall("waitpid", { waitpid(child, &state, WNOHANG) }) == 0 {
      let byteCount = max(try output.status().byteCount, try errors.status().byteCount)
      guard Instant.now < deadline, byteCount <= Self.outputBytesMax else {
        kill(child, SIGKILL)
        _ = try systemCall("waitpid") { waitpid(child, &state, 0) }
        throw SystemError(call: "waitpid", code: byteCount > Self.outputBytesMax ? EFBIG : ETIMEDOUT)
      }
      usleep(Self.pauseMicroseconds)
    }
    // WIFEXITED and the like are macros, which Swift does not see.
    let signal = Int(state & 0x7F)
    status = signal == 0 ? Int(state >> 8) & 0xFF : 128 + signal
    self.output = try output.contents(bytesMax: Self.outputBytesMax)
    self.errors = try errors.contents(bytesMax: Self.outputBytesMax)
  }

  private static func memoryFile() throws(SystemError) -> File {
    File(owning: FileDescriptor(owning: try systemCall("memfd_create") { clinux_memory_file("child") }))
  }
}
