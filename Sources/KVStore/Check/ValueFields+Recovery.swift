import KVCore
import KVLinux

/// Recognition of part lists in a data directory that was copied without extended attributes.
///
/// A part list is normally identified by its Content-Type, which is stored in an attribute. Without that attribute, the
/// list's text would be served as the value, and its parts would be removed as unreferenced.
extension ValueFields {
  /// How many leading bytes suffice to distinguish most values from a part list.
  private static let partListProbeBytes = 16

  /// Reconstructs the fields of a file that has no attributes and contains a part list. Returns nil for any other
  /// content. The whole value's checksum and its stored headers cannot be recovered.
  static func recovered(
    from file: borrowing File, _ status: File.Status, _ label: CompressedFileHeader?
  ) throws(StoreError) -> ValueFields? {
    let (reader, byteCount) = (DecompressingReader(label), label?.valueBytes ?? status.byteCount)
    guard (partListProbeBytes...PartList.encodedBytesMax).contains(byteCount),
      PartList.hasMagicPrefix(try reader.bytes(file, 0..<partListProbeBytes)),
      let list = PartList(parsing: try reader.bytes(file, 0..<byteCount))
    else { return nil }
    return ValueFields(contentType: PartListMetadata(byteCount: list.byteCount, checksum: nil, contentType: nil).text)
  }

  /// Whether a value's file holds a list of parts.
  static func isPartList(_ file: borrowing File, _ status: File.Status) -> Bool {
    guard status.byteCount <= PartList.encodedBytesMax, let file = try? file.duplicate() else { return false }
    return (try? StoredValue.read(file, status)?.head.isPartList) == true
  }
}
