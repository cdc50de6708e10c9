import KVDialect
import KVHTTP

/// The chain commands and chunk framing that a `BlobSender` has yet to send. They are held until they can be sent
/// together with other bytes, because each separate packet wakes the owner.
struct HeldFraming {
  /// Begins with the request for progress reports, which an owner of the previous release needs with its first command.
  private var bytes = ChainCommand.report.chunk[...]
  /// Whether the bytes include a command that the owner must receive before the sender waits.
  private(set) var hasCommand = false

  mutating func add(_ command: ChainCommand) {
    bytes += command.chunk
    hasCommand = true
  }

  /// Removes and returns the held bytes.
  mutating func take() -> ArraySlice<UInt8> {
    hasCommand = false
    return exchange(&bytes, with: [])
  }

  /// Returns the bytes that must precede a chunk's data, and holds the bytes that must follow it.
  mutating func beginChunk(byteCount: Int) -> ArraySlice<UInt8> {
    defer { bytes = ChunkHead.chunkEnd[...] }
    return take() + ChunkHead.encoded(byteCount: byteCount)
  }
}
