import KVCore
import KVLinux

/// Lists of parts in a data directory that was copied without extended attributes.
///
/// A list is known by its Content-Type, which is an attribute. Without it, the list's text would be served as the value, and its
/// parts would be removed as unneeded.
extension ValueFields {
  /// Enough of a file to tell most values from a list.
  private static let openingBytes = 16

  /// The fields for a file that has no attributes and holds a list; nil if it holds something else. The value's checksum and
  /// its own fields are lost.
  static func recovered(
    from file: borrowing File, _ status: File.Status, _ label: PackedLabel?
  ) throws(StoreError) -> ValueFields? {
    let (reader, byteCount) = (PlainReader(label), label?.valueBytes ?? status.byteCount)
    guard (openingBytes...PartList.writtenBytesMax).contains(byteCount),
      PartList.begins(try reader.bytes(file, 0..<openingBytes)),
      let list = PartList(parsing: try reader.bytes(file, 0..<byteCount))
    else { return nil }
    return ValueFields(contentType: PartListLabel(byteCount: list.byteCount, checksum: nil, contentType: nil).text)
  }

  /// Whether a value's file holds a list of parts.
  static func isPartList(_ file: borrowing File, _ status: File.Status) -> Bool {
    guard status.byteCount <= PartList.writtenBytesMax, let file = try? file.duplicate() else { return false }
    return (try? StoredValue.read(file, status)?.head.isPartList) == true
  }
}
