import KVCore
import KVLinux

/// The limit on the size of a value's stored headers on this disk. ext4 stores all attributes of a file in one block,
/// which may be as small as 1024 bytes.
extension Store {
  /// The maximum size of the fields of a value that also has a version record, on this disk.
  package var versionFieldsBytesMax: Int {
    (fieldsBytesMax ?? ValueFields.attributeBytesMax) - (ValueFields.attributeBytesMax - VersionRecord.fieldsBytesMax)
  }

  /// Throws if fields of this size exceed the file system's limit, which does not depend on the free space.
  package func checkFields(byteCount: Int) throws(StoreError) {
    guard let bytesMax = fieldsBytesMax, byteCount > bytesMax else { return }
    throw .fieldsTooLarge(byteCount: byteCount, bytesMax: bytesMax)
  }
}

extension File {
  /// Measures the maximum size of fields that a new file accepts, and overwrites this file's attributes to do so.
  /// Returns nil if the disk is full, because a full disk gives the same errors as the limit.
  func fieldsBytesMax() throws(SystemError) -> Int? {
    // Reserve space for the longest attribute that a value without versions can have.
    try setAttribute(ValueAttribute.name, [UInt8](repeating: 0, count: ValueAttribute.byteCountWithToken))
    if acceptsFields(ValueFields.attributeBytesMax) { return ValueFields.attributeBytesMax }
    guard try hasSpace() else { return nil }
    var (taken, refused) = (0, ValueFields.attributeBytesMax)
    while refused - taken > 1 {
      let middle = (taken + refused) / 2
      if acceptsFields(middle) { taken = middle } else { refused = middle }
    }
    return try hasSpace() ? taken : nil
  }

  /// Returns whether the file accepts fields of this size. Any error counts as a refusal, because file systems report
  /// an oversized attribute in different ways.
  private func acceptsFields(_ byteCount: Int) -> Bool {
    (try? setAttribute(ValueFields.attributeName, [UInt8](repeating: 0, count: byteCount))) != nil
  }

  /// Returns whether the disk has a few free blocks, by allocating and releasing them.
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
