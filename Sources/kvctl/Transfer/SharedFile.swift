import KVCore
import KVHTTP
import KVLinux

/// A regular file that several tasks read or write at offsets.
final class SharedFile: Sendable {
  private static let pieceBytes = 256 << 10

  let file: File
  /// The file's name in error messages.
  let name: String

  init(sharing file: borrowing File, name: String) throws(CommandError) {
    self.file = try CommandError.wrappingFileError(name) { () throws(SystemError) in try file.duplicate() }
    self.name = name
  }

  /// Reads a range of the file and passes each piece with its offset to `take`, stopping early if `take` returns false.
  func read(
    _ offsets: Range<Int>, to take: (ArraySlice<UInt8>, _ offset: Int) async throws(CommandError) -> Bool
  ) async throws(CommandError) {
    var buffer = [UInt8](repeating: 0, count: Self.pieceBytes)
    var offset = offsets.lowerBound
    while offset < offsets.upperBound {
      let count = try CommandError.wrappingFileError(name) { () throws(SystemError) in
        try buffer.withMutableBytes { bytes throws(SystemError) in
          try file.read(into: &bytes, at: offset, bytesMax: offsets.upperBound - offset)
        }
      }
      guard count > 0 else { throw CommandError(.failure, "\(name): it became shorter while it was read") }
      guard !Task.isCancelled else { throw CommandError(.interrupted, "\(name): it is not needed any more") }
      guard try await take(buffer[..<count], offset) else { return }
      offset += count
      if IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
    }
  }

  /// Returns the checksum of a range of the file.
  func checksum(of offsets: Range<Int>) async throws(CommandError) -> ValueChecksum {
    let checksum = Checksum()
    try await read(offsets) { piece, _ in
      piece.withBytes { checksum.update($0) }
      return true
    }
    return checksum.value
  }

  /// Sends a range of the file as a request body, and returns the response head. Sending stops early if the node
  /// refuses the rest.
  func send(
    _ offsets: Range<Int>, over connection: NodeConnection, seeing see: (ArraySlice<UInt8>, _ offset: Int) -> Void
  ) async throws(CommandError) -> HTTPResponseHead {
    try await read(offsets) { piece, offset throws(CommandError) in
      if connection.hasPendingInput { return false }
      do throws(CommandError) { try await connection.send(piece) } catch {
        // The node's response explains more than the reset.
        if connection.hasPendingInput { return false }
        throw error
      }
      see(piece, offset)
      return true
    }
    return try await connection.receiveHead()
  }
}
