import CLinux
import Glibc

/// A pipe through which bytes move from one socket to another without being copied (pipe(7), splice(2)).
///
/// The pipe is filled only when it is empty, so a fill that would block always means that the socket has no data. A
/// non-empty pipe can be full long before its capacity is reached, because each received fragment occupies a whole pipe
/// buffer.
package struct Pipe: ~Copyable, Sendable {
  /// The capacity to request. Larger pipes were no faster in measurements, and an unprivileged user may not exceed this
  /// size (/proc/sys/fs/pipe-max-size).
  package static let preferredCapacityBytes = 1 << 20
  /// With a capacity below this, splicing costs more than copying.
  package static let capacityBytesMin = 512 << 10

  /// The number of bytes currently in the pipe.
  package private(set) var byteCount = 0
  package let capacityBytes: Int
  private let readEnd: FileDescriptor
  private let writeEnd: FileDescriptor

  /// Creates a pipe with a capacity of at least `capacityBytesMin`. Returns nil if the user's limit on pipe memory is
  /// reached (/proc/sys/fs/pipe-user-pages-soft).
  package static func make() throws(SystemError) -> Pipe? {
    var ends: (CInt, CInt) = (-1, -1)
    _ = try systemCall("pipe2") {
      withUnsafeMutableBytes(of: &ends) { clinux_pipe($0.assumingMemoryBound(to: CInt.self).baseAddress) }
    }
    let readEnd = FileDescriptor(owning: ends.0)
    let writeEnd = FileDescriptor(owning: ends.1)
    let capacity = Int(clinux_set_pipe_size(readEnd.number, CInt(preferredCapacityBytes)))
    guard capacity >= capacityBytesMin else { return nil }
    return Pipe(capacityBytes: capacity, readEnd: readEnd, writeEnd: writeEnd)
  }

  private init(capacityBytes: Int, readEnd: consuming FileDescriptor, writeEnd: consuming FileDescriptor) {
    self.capacityBytes = capacityBytes
    self.readEnd = readEnd
    self.writeEnd = writeEnd
  }

  /// Moves up to `bytesMax` received bytes from the socket into the pipe, which must be empty.
  package mutating func fill(from socket: borrowing Socket, bytesMax: Int) throws(SystemError) -> TransferResult {
    precondition(byteCount == 0, "a pipe is filled only when it is empty")
    let result = try transferCall("splice") {
      clinux_splice(socket.descriptor.number, writeEnd.number, min(bytesMax, capacityBytes), 0)
    }
    if case .moved(let count) = result { byteCount = count }
    return result
  }

  /// Moves bytes from the pipe to the socket. Set `more` if further bytes follow immediately.
  package mutating func drain(to socket: borrowing Socket, more: Bool) throws(SystemError) -> TransferResult {
    let result = try transferCall("splice") {
      clinux_splice(readEnd.number, socket.descriptor.number, byteCount, more ? 1 : 0)
    }
    if case .moved(let count) = result { byteCount -= count }
    return result
  }
}
