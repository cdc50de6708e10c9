import KVCore
import KVLinux

/// How much can be kept beside a value on this disk. ext4 has one block for all attributes of a file, and a block may have
/// 1024 bytes.
extension Store {
  /// The most bytes of fields that a version can have on this disk.
  package var versionFieldsBytesMax: Int {
    (fieldsBytesMax ?? ValueFields.attributeBytesMax) - (ValueFields.attributeBytesMax - VersionRecord.fieldsBytesMax)
  }

  /// Fails if the disk has no room for so many bytes of fields, however empty it is.
  package func checkFields(byteCount: Int) throws(StoreError) {
    guard let bytesMax = fieldsBytesMax, byteCount > bytesMax else { return }
    throw .fieldsTooLarge(byteCount: byteCount, bytesMax: bytesMax)
  }
}

extension File {
  /// The most bytes of fields that a new file takes; nil while the disk is full, which looks the same. The file's attributes
  /// are changed.
  func fieldsBytesMax() throws(SystemError) -> Int? {
    // The longest without versions.
    try setAttribute(ValueAttribute.name, [UInt8](repeating: 0, count: ValueAttribute.byteCountWithToken))
    if takesFields(ValueFields.attributeBytesMax) { return ValueFields.attributeBytesMax }
    guard try hasSpace() else { return nil }
    var (taken, refused) = (0, ValueFields.attributeBytesMax)
    while refused - taken > 1 {
      let middle = (taken + refused) / 2
      if takesFields(middle) { taken = middle } else { refused = middle }
    }
    return try hasSpace() ? taken : nil
  }

  /// Each file system says in its own way that an attribute is too large; one that fails does not take it either.
  private func takesFields(_ byteCount: Int) -> Bool {
    (try? setAttribute(ValueFields.attributeName, [UInt8](repeating: 0, count: byteCount))) != nil
  }

  /// Whether the disk has a few blocks left, which are given back.
  private func hasSpace() throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try preallocate(byteCount: 1 << 16)
      try truncate(byteCount: 0)
      return true
    } catch  where error.isDiskFull {
      return false
    }
  }
}
