import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// A value that is open for reading. It stays readable and unchanged even if the key is overwritten or deleted.
package struct StoredValue: ~Copyable, Sendable {
  /// The file with the value's bytes, which may be compressed. `DecompressingReader` reads both kinds.
  package let file: File
  /// The key under which the value was opened, if it is known.
  package let key: Key?
  /// The label of a compressed file; nil for a plain file.
  package let compressionLabel: CompressedFileHeader?
  /// The metadata for responses to readers. Its checksum is nil if the file was not written by kvnode, and the value is
  /// then served unverified.
  package private(set) var head: ValueHead

  /// The file's attribute; nil if it has none.
  package private(set) var attribute: ValueAttribute?

  /// The file's status from before its metadata was read.
  let status: File.Status

  /// The value's metadata, for caching in `ValueFileCache`.
  var record: ValueFileCache.Record {
    ValueFileCache.Record(status: status, attribute: attribute, head: head, label: compressionLabel)
  }

  /// Creates a value from an open file and its cached metadata. Returns nil if the record has no head.
  init?(_ file: consuming File, _ record: ValueFileCache.Record, of key: Key?) {
    guard let head = record.head else { return nil }
    (self.head, attribute, status, compressionLabel) = (head, record.attribute, record.status, record.label)
    self.key = key
    self.file = file
  }

  /// Returns the same value with its own file descriptor.
  package func duplicate() throws(StoreError) -> StoredValue {
    guard
      let value = StoredValue(
        try StoreError.reading { () throws(SystemError) in try file.duplicate() }, record, of: key)
    else { preconditionFailure("the record of an open value has its head") }
    return value
  }

  /// Replaces the metadata in memory, so that this value represents another version with the same bytes. The file does
  /// not change.
  mutating func overrideMetadata(as attribute: ValueAttribute, _ fields: ValueFields) {
    self.attribute = attribute
    head = ValueHead(RegisterValue(attribute), fields)
  }

  /// The state against which the preconditions of a write are evaluated.
  var state: ValueState { ValueState(checksum: head.checksum, modifiedAt: head.modifiedAt, version: attribute?.blob) }

  /// When the value was stored, in nanoseconds since 1970.
  package var storedAtNanoseconds: Int64 { attribute?.committedAtNanoseconds ?? status.modifiedAtNanoseconds }

  /// Reads the metadata of a value's file. Returns nil if the file records a deletion. Without `key`, the attribute
  /// that is read for an old version may be outdated.
  package static func read(_ file: consuming File, _ status: File.Status, of key: Key? = nil) throws(StoreError)
    -> StoredValue?
  {
    let record = try readMetadata(file, status, key)
    if record.attribute?.isDeletion == true { return nil }
    return StoredValue(file, record, of: key)
  }

  /// Reads a small range of the value into memory.
  package func bytes(_ offsets: Range<Int>) throws(StoreError) -> [UInt8] {
    try DecompressingReader(compressionLabel).bytes(file, offsets)
  }

  /// Returns a range of the value without disk I/O. Returns nil if the file is compressed or the range is not in the
  /// page cache.
  package func cachedBytes(_ offsets: Range<Int>) -> [UInt8]? {
    compressionLabel == nil ? file.cachedBytes(offsets) : nil
  }

  private static func readMetadata(
    _ file: borrowing File, _ status: File.Status, _ key: Key?
  ) throws(StoreError) -> ValueFileCache.Record {
    let attribute: ValueAttribute?
    let label: CompressedFileHeader?
    var fields: ValueFields?
    let markedName: [UInt8]?
    do throws(SystemError) {
      markedName = try Quarantine.quarantinedFileName(file, status)
      attribute = try ValueAttribute.read(file, of: key)
      label = try CompressedFileHeader.read(file, status, attribute)
      fields = try ValueFields.read(file)
    } catch {
      throw .failed(error)
    }
    if markedName == Quarantine.noSpaceName { throw .damaged(detail: "this host had no free space for its bytes") }
    if let markedName { throw .damaged(detail: "it lies in quarantine/\(PrintableText.escape(markedName))") }
    if let fileBytes = label?.fileBytes ?? attribute?.valueBytes, fileBytes != status.byteCount {
      throw .damaged(detail: "the file has \(status.byteCount) of \(fileBytes) bytes")
    }
    if attribute == nil, fields == nil { fields = try ValueFields.recovered(from: file, status, label) }
    let modifiedAtNanoseconds = attribute?.committedAtNanoseconds ?? status.modifiedAtNanoseconds
    var head = ValueHead(
      byteCount: label?.valueBytes ?? status.byteCount, checksum: attribute?.checksum ?? label?.checksum,
      modifiedAt: HTTPDate(nanosecondsSince1970: modifiedAtNanoseconds),
      fields: fields ?? ValueFields())
    head.versionRecord = attribute?.versionRecord
    return ValueFileCache.Record(status: status, attribute: attribute, head: head, label: label)
  }
}

extension ValueHead {
  /// Creates the head of a version from its descriptor and fields.
  init(_ registerValue: RegisterValue, _ fields: ValueFields) {
    self.init(
      byteCount: registerValue.valueBytes, checksum: registerValue.checksum,
      modifiedAt: HTTPDate(nanosecondsSince1970: registerValue.committedAtNanoseconds), fields: fields)
    versionRecord = registerValue.versionRecord
  }
}

extension ValueAttribute {
  /// Reads a file's attribute. Returns nil if it is missing or cannot be decoded.
  ///
  /// `key` selects the separate attribute of an old version. This matters for the ballot and the version record, but
  /// not for the length and the checksum.
  package static func read(_ file: borrowing File, of key: Key? = nil) throws(SystemError) -> ValueAttribute? {
    try bytes(in: file, of: key).flatMap { try? ValueAttribute(decoding: $0) }
  }

  static func bytes(in file: borrowing File, of key: Key?) throws(SystemError) -> [UInt8]? {
    if key?.isOldVersion == true, let bytes = try file.attribute(oldVersionName, bytesMax: byteCountMax) {
      return bytes
    }
    return try file.attribute(name, bytesMax: byteCountMax)
  }

  /// Writes this attribute to a key's file. An old version uses a separate attribute name, because it may share the
  /// file with its current-version key.
  func write(to file: borrowing File, of key: Key) throws(SystemError) {
    try file.setAttribute(key.isOldVersion && !isDeletion ? Self.oldVersionName : Self.name, encoded)
  }
}

extension ValueFields {
  /// Reads a file's stored headers. Returns nil if it has none.
  static func read(_ file: borrowing File) throws(SystemError) -> ValueFields? {
    try file.attribute(attributeName, bytesMax: attributeBytesMax).map { ValueFields(decoding: $0) }
  }
}

extension Directory {
  /// Returns whether a file is a tombstone or a current delete marker. Only an empty file can be either.
  func isDeletion(_ name: String, _ status: File.Status) throws(SystemError) -> Bool {
    guard status.isRegular, status.byteCount == 0, let file = try openFile(name) else { return false }
    return try ValueAttribute.read(file)?.isDeletion == true
  }
}

/// Decides which part of a large file to drop from the page cache while the file is sent sequentially.
///
/// The kernel normally knows best what to cache. The exception is a value that would fill much of the memory: caching
/// it evicts many other values, and it does not stay cached long enough to be useful.
package struct PageCacheDropBehind {
  /// Pages are dropped only if the range to send is larger than the memory divided by this number.
  private static let memoryDivisor = 4
  /// How far the dropping stays behind the reader, because pages that are still in a socket's buffer cannot be dropped.
  package static let lagBytes = 32 << 20
  /// The minimum number of bytes that are dropped at a time.
  package static let stepBytes = 16 << 20

  private let isNeeded: Bool
  private var droppedTo: Int

  package init(offsets: Range<Int>, memoryBytes: Int) {
    isNeeded = offsets.count > memoryBytes / Self.memoryDivisor
    droppedTo = offsets.lowerBound
  }

  /// Records that the reader has reached `offset`, and returns the range that can be dropped now, if any.
  package mutating func rangeToDropAfterAdvancing(to offset: Int) -> Range<Int>? {
    guard isNeeded, offset - Self.lagBytes - droppedTo >= Self.stepBytes else { return nil }
    defer { droppedTo = offset - Self.lagBytes }
    return droppedTo..<offset - Self.lagBytes
  }
}
