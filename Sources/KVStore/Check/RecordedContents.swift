import KVCore
import KVLinux

/// The length and the checksum that were recorded for a value's file, in its attribute or in the label of a compressed
/// file.
package struct RecordedContents {
  let label: CompressedFileHeader?
  package let checksum: ValueChecksum
  private let fileBytes: Int

  /// Reads the recorded length and checksum of a file. Returns nil if the file has neither an attribute nor a label.
  package init?(of file: borrowing File, _ status: File.Status, key: Key? = nil) throws(SystemError) {
    let attribute = try ValueAttribute.read(file, of: key)
    label = try CompressedFileHeader.read(file, status, attribute)
    guard let checksum = attribute?.checksum ?? label?.checksum,
      let fileBytes = label?.fileBytes ?? attribute?.valueBytes
    else { return nil }
    (self.checksum, self.fileBytes) = (checksum, fileBytes)
  }

  /// Returns a fault if the file's length differs from the recorded one, and nil otherwise.
  func lengthFault(_ status: File.Status) -> ScrubFinding.Fault? {
    fileBytes == status.byteCount ? nil : .length(recordedBytes: fileBytes, foundBytes: status.byteCount)
  }

  /// Reads the whole file on the calling thread and returns its fault, or nil if it matches the recorded length and
  /// checksum.
  package func fault(of file: borrowing File, _ status: File.Status) -> ScrubFinding.Fault? {
    if let fault = lengthFault(status) { return fault }
    let reader = DecompressingReader(label)
    let found = Checksum()
    var offset = 0
    do throws(StoreError) {
      while case let count = try reader.read(file, offset..<Int.max, { found.update($0) }), count > 0 {
        offset += count
      }
    } catch {
      if case .failed(let error) = error { return .unreadable(error) }
      return .packing
    }
    return found.value == checksum ? nil : .checksum(recorded: checksum, found: found.value)
  }
}
