import CLinux
import Glibc
import KVCore
import KVHTTP

/// Sequential reads and writes at the current file position, for files, pipes and terminals.
extension File {
  /// This process's standard input.
  package static func standardInput() throws(SystemError) -> File { try duplicate(STDIN_FILENO) }

  /// This process's standard output.
  package static func standardOutput() throws(SystemError) -> File { try duplicate(STDOUT_FILENO) }

  /// Returns a new descriptor for the same open file.
  package func duplicate() throws(SystemError) -> File { try Self.duplicate(descriptor.number) }

  private static func duplicate(_ number: CInt) throws(SystemError) -> File {
    File(owning: FileDescriptor(owning: try systemCall("fcntl") { clinux_duplicate(number) }))
  }

  /// Returns the current file position, or nil for a pipe or a terminal (lseek(2)).
  package func position() -> Int? {
    let offset = lseek(descriptor.number, 0, SEEK_CUR)
    return offset >= 0 ? Int(offset) : nil
  }

  /// Reads up to `bytesMax` bytes into the buffer, blocking until some are available. Returns their number, which is 0
  /// at the end of the input.
  package func readNext(into bytes: inout MutableRawSpan, bytesMax: Int = .max) throws(SystemError) -> Int {
    try bytes.withUnsafeMutableBytes { buffer throws(SystemError) in
      try whenReady(POLLIN) { () throws(SystemError) in
        try systemCall("read") { Glibc.read(descriptor.number, buffer.baseAddress, min(buffer.count, bytesMax)) }
      }
    }
  }

  /// Reads a file or a pipe to its end, or standard input if `path` is `-`. If the input exceeds `bytesMax`, reading
  /// stops early and the result is longer than `bytesMax`, so that the caller can detect it.
  package static func input(named path: String, bytesMax: Int) throws(SystemError) -> [UInt8] {
    let file = path == "-" ? try standardInput() : try File(path: path, waiting: true)
    var contents: [UInt8] = []
    while contents.count <= bytesMax {
      let count = try ThreadBuffer.withBytes { bytes throws(SystemError) in
        let count = try file.readNext(into: &bytes)
        contents.append(copying: bytes.bytes.extracting(first: count))
        return count
      }
      if count == 0 { break }
    }
    return contents
  }

  /// Writes all the bytes, blocking as long as necessary.
  package func writeNext(_ bytes: RawSpan) throws(SystemError) {
    try bytes.withUnsafeBytes { buffer throws(SystemError) in
      var written = 0
      while written < buffer.count {
        written += try whenReady(POLLOUT) { () throws(SystemError) in
          try systemCall("write") {
            Glibc.write(descriptor.number, buffer.baseAddress?.advanced(by: written), buffer.count - written)
          }
        }
      }
    }
  }

  /// Retries `call` after poll(2) whenever it fails with EAGAIN. Another process that shares the descriptor may have
  /// made it non-blocking.
  private func whenReady(_ events: CInt, _ call: () throws(SystemError) -> Int) throws(SystemError) -> Int {
    while true {
      do throws(SystemError) {
        return try call()
      } catch  where error.code == EAGAIN {
        var entry = pollfd(fd: descriptor.number, events: Int16(events), revents: 0)
        _ = try systemCall("poll") { poll(&entry, 1, -1) }
      }
    }
  }
}
