import CLinux
import Glibc
import KVCore

/// Runs another program to completion and holds its result (posix_spawnp(3)). No shell is involved, and the calling
/// thread blocks.
package struct ChildProcess: Sendable {
  /// The maximum size of a program's standard output, and of its standard error.
  private static let outputBytesMax = 1 << 20
  private static let pauseMicroseconds: UInt32 = 10_000

  /// The exit status, or 128 plus the number of the signal that terminated the program.
  package let status: Int
  package let output: [UInt8]
  package let errors: [UInt8]

  /// Runs the program that the first argument names, with `input` as its standard input; the input never touches a
  /// disk. If the program exceeds `timeout` or the output limit, it is killed and an error is thrown.
  package init(running arguments: [String], input: [UInt8] = [], within timeout: Duration) throws(SystemError) {
    let source = try Self.memoryFile()
    let output = try Self.memoryFile()
    let errors = try Self.memoryFile()
    try input.withBytes { bytes throws(SystemError) in try source.write(bytes, at: 0) }
    let child = try Process.spawn(
      arguments, input: source.descriptor, output: output.descriptor, errors: errors.descriptor)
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
    status = Self.status(of: state)
    self.output = try output.contents(bytesMax: Self.outputBytesMax)
    self.errors = try errors.contents(bytesMax: Self.outputBytesMax)
  }

  /// Runs a program that may take days, and passes each line of its output to `onLine` as it arrives; `output` stays
  /// empty. A carriage return also ends a line. The program is killed if it is silent for `silenceMax`. If this process
  /// dies, the program's next write fails.
  package init(
    running arguments: [String], input: [UInt8] = [], silenceMax: Duration, onLine: (String) -> Void
  ) throws(SystemError) {
    let source = try Self.memoryFile()
    let errors = try Self.memoryFile()
    try input.withBytes { bytes throws(SystemError) in try source.write(bytes, at: 0) }
    let channel = try ChildChannel()
    let child = try Process.spawn(
      arguments, input: source.descriptor, output: channel.childEnd, errors: errors.descriptor)
    do throws(SystemError) {
      status = try Self.readLinesUntilExit(child, channel.parentEnd, errors, silenceMax, onLine)
    } catch {
      if error.call != "waitpid", waitpid(child, nil, WNOHANG) == 0 {
        kill(child, SIGKILL)
        _ = try systemCall("waitpid") { waitpid(child, nil, 0) }
      }
      throw error
    }
    // The child's end stays open in this process until here, so that only the program's exit ends the wait.
    _ = consume channel
    output = []
    self.errors = try errors.contents(bytesMax: Self.outputBytesMax)
  }

  /// Reads lines until the program has exited, and returns its status.
  private static func readLinesUntilExit(
    _ child: pid_t, _ output: borrowing FileDescriptor, _ errors: borrowing File, _ silenceMax: Duration,
    _ onLine: (String) -> Void
  ) throws(SystemError) -> Int {
    var (buffer, line) = ([UInt8](repeating: 0, count: 64 << 10), [UInt8]())
    var (deadline, state, hasEnded) = (Instant.after(silenceMax), CInt(0), false)
    var request = pollfd(fd: output.number, events: Int16(POLLIN), revents: 0)
    while true {
      if !hasEnded { hasEnded = try systemCall("waitpid") { waitpid(child, &state, WNOHANG) } != 0 }
      guard line.count <= outputBytesMax else { throw SystemError(call: "read", code: EFBIG) }
      // Too much error output kills the program but does not throw, because the first messages explain the failure.
      if !hasEnded, try errors.status().byteCount > outputBytesMax { kill(child, SIGKILL) }
      guard try systemCall("poll", { poll(&request, 1, hasEnded ? 0 : CInt(pauseMicroseconds / 1000)) }) > 0 else {
        if hasEnded { return status(of: state) }
        guard Instant.now < deadline else { throw SystemError(call: "poll", code: ETIMEDOUT) }
        continue
      }
      let count = try systemCall("read") {
        buffer.withUnsafeMutableBytes { read(request.fd, $0.baseAddress, $0.count) }
      }
      // The program has shut down its end. poll(2) skips a negative descriptor.
      if count == 0 { request.fd = -1 }
      deadline = .after(silenceMax)
      for byte in buffer[..<count] {
        if byte != UInt8(ascii: "\n"), byte != UInt8(ascii: "\r") {
          line.append(byte)
        } else if !line.isEmpty {
          onLine(String(decoding: line, as: UTF8.self))
          line.removeAll(keepingCapacity: true)
        }
      }
    }
  }

  /// Decodes a wait status by hand, because Swift cannot import macros such as WIFEXITED.
  private static func status(of state: CInt) -> Int {
    let signal = Int(state & 0x7F)
    return signal == 0 ? Int(state >> 8) & 0xFF : 128 + signal
  }

  private static func memoryFile() throws(SystemError) -> File {
    File(owning: FileDescriptor(owning: try systemCall("memfd_create") { clinux_memory_file("child") }))
  }
}
