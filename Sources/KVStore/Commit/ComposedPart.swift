import KVCore
import KVHTTP
import KVLinux

/// A part of a value on its way into another one.
///
/// All bytes of its source are read, also those around the part: only the whole has a checksum. Where the file system can have two
/// files share their blocks, they are not written once more.
package struct ComposedPart: ~Copyable {
  private let part: Composition.Part
  private let source: StoredValue
  private let reader: PlainReader
  private let checksum = Checksum()
  private var offset = 0
  private var readAhead = ReadAhead()
  /// Up to where the new file has the blocks already.
  private var sharedTo = 0

  /// Nil if the value is not the one that is meant, or is too short.
  package init?(_ part: Composition.Part, of source: consuming StoredValue) {
    guard source.head.checksum == part.checksum, part.offsets.upperBound <= source.head.byteCount else { return nil }
    source.file.expectSequentialReading()
    self.part = part
    reader = PlainReader(source.label)
    self.source = source
  }

  /// Whether all of it has been moved.
  package var isComplete: Bool { offset == source.head.byteCount }

  /// Moves the next piece into a value that is to have so many bytes, and shows it to `look`. Returns how long it is.
  package mutating func move(
    into value: inout StagedValue, of byteCount: Int, _ look: (RawSpan) -> Void
  ) throws(StoreError) -> Int {
    if offset == part.offsets.lowerBound { sharedTo = try value.share(source, part.offsets, of: byteCount) }
    readAhead.advance(in: source.file, to: offset..<source.head.byteCount)
    let count: Int
    if part.offsets.contains(offset) {
      count = try value.take(from: source.file, by: reader, offset..<part.offsets.upperBound, sharedTo: sharedTo) {
        checksum.update($0)
        look($0)
      }
    } else {
      let end = offset < part.offsets.lowerBound ? part.offsets.lowerBound : source.head.byteCount
      count = try reader.read(source.file, offset..<end) { checksum.update($0) }
    }
    guard count > 0 else { throw .damaged(detail: "the file of '\(part.key)' ends at \(offset) bytes") }
    offset += count
    // Damaged bytes would have a right checksum from now on.
    if isComplete, checksum.value != part.checksum {
      throw .damaged(detail: "'\(part.key)' has not the bytes that were stored")
    }
    return count
  }
}
