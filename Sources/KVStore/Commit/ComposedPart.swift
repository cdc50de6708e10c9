import KVCore
import KVHTTP
import KVLinux

/// Copies a byte range of a stored value into a new value that is composed of several parts.
///
/// The whole source is read, including the bytes outside the range, because only the whole value has a checksum. If the
/// file system can share blocks between files, the bytes are not written again.
package struct ComposedPart: ~Copyable {
  private let part: Composition.Part
  private let source: StoredValue
  private let reader: DecompressingReader
  private let checksum = Checksum()
  private var offset = 0
  private var readAhead = ReadAhead()
  /// The source offset up to which the new file already shares the source's blocks.
  private var sharedBlocksEnd = 0

  /// Returns nil if `source` does not have the part's checksum or is too short.
  package init?(_ part: Composition.Part, of source: consuming StoredValue) {
    guard source.head.checksum == part.checksum, part.offsets.upperBound <= source.head.byteCount else { return nil }
    source.file.expectSequentialReading()
    self.part = part
    reader = DecompressingReader(source.compressionLabel)
    self.source = source
  }

  /// Whether the whole source has been read.
  package var isComplete: Bool { offset == source.head.byteCount }

  /// Reads the next piece of the source and returns its length. If the piece is within the part, appends it to `value`
  /// and passes it to `look`. `byteCount` is the final length of `value`.
  package mutating func copyNextPiece(
    into value: inout StagedValue, of byteCount: Int, _ look: (RawSpan) -> Void
  ) throws(StoreError) -> Int {
    if offset == part.offsets.lowerBound {
      sharedBlocksEnd = try value.appendSharedBlocks(source, part.offsets, of: byteCount)
    }
    readAhead.advance(in: source.file, to: offset..<source.head.byteCount)
    let count: Int
    if part.offsets.contains(offset) {
      count = try value.copyPiece(
        from: source.file, by: reader, offset..<part.offsets.upperBound, sharedTo: sharedBlocksEnd
      ) {
        checksum.update($0)
        look($0)
      }
    } else {
      let end = offset < part.offsets.lowerBound ? part.offsets.lowerBound : source.head.byteCount
      count = try reader.read(source.file, offset..<end) { checksum.update($0) }
    }
    guard count > 0 else { throw .damaged(detail: "the file of '\(part.key)' ends at \(offset) bytes") }
    offset += count
    // Without this check, damaged bytes would get a valid checksum in the new value.
    if isComplete, checksum.value != part.checksum {
      throw .damaged(detail: "'\(part.key)' has not the bytes that were stored")
    }
    return count
  }
}
