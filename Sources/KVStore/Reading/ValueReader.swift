import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// A value open for reading. It stays as it is even when the key is overwritten or deleted meanwhile.
package struct StoredValue: ~Copyable, Sendable {
  /// The file with the value's bytes, which may be packed: `PlainReader` reads both kinds.
  package let file: File
  /// The key under which it was opened, if any.
  package let key: Key?
  /// Nil unless the file is packed.
  package let label: PackedLabel?
  /// What is told of it. The checksum is nil if the file came here by other means: it is served unverified.
  package private(set) var head: ValueHead

  /// What was recorded of it, if that is known.
  package private(set) var attribute: ValueAttribute?

  /// What the file was like before all this was read of it.
  let status: File.Status

  /// What need not be read again.
  var record: KnownValues.Record {
    KnownValues.Record(status: status, attribute: attribute, head: head, label: label)
  }

  /// A file of which all is known already; nil if that is not enough for a reader.
  init?(_ file: consuming File, _ record: KnownValues.Record, of key: Key?) {
    guard let head = record.head else { return nil }
    (self.head, attribute, status, label) = (head, record.attribute, record.status, record.label)
    self.key = key
    self.file = file
  }

  /// The same value with a descriptor of its own.
  package func duplicate() throws(StoreError) -> StoredValue {
    guard
      let value = StoredValue(
        try StoreError.reading { () throws(SystemError) in try file.duplicate() }, record, of: key)
    else { preconditionFailure("the record of an open value has its head") }
    return value
  }

  /// Makes it another version of the same bytes. The file does not change.
  mutating func describe(as attribute: ValueAttribute, _ fields: ValueFields) {
    self.attribute = attribute
    head = ValueHead(ValueVersion(attribute), fields)
  }

  /// What the conditions of a write are compared with.
  var state: ValueState { ValueState(checksum: head.checksum, modifiedAt: head.modifiedAt, version: attribute?.upload) }

  /// When it was stored, in nanoseconds since 1970.
  package var storedAtNanoseconds: Int64 { attribute?.committedAtNanoseconds ?? status.modifiedAtNanoseconds }

  /// Reads what was recorded of a value's file, or nil if it says that the key was deleted. Without the key, the
  /// record of an old version may be outdated.
  package static func read(_ file: consuming File, _ status: File.Status, of key: Key? = nil) throws(StoreError)
    -> StoredValue?
  {
    let record = try described(file, status, key)
    if record.attribute?.isDeletion == true { return nil }
    return StoredValue(file, record, of: key)
  }

  /// The bytes at the offsets, which are few.
  package func bytes(_ offsets: Range<Int>) throws(StoreError) -> [UInt8] {
    try PlainReader(label).bytes(file, offsets)
  }

  /// The same if the page cache has them plain; else nil.
  package func cachedBytes(_ offsets: Range<Int>) -> [UInt8]? { label == nil ? file.cachedBytes(offsets) : nil }

  private static func described(
    _ file: borrowing File, _ status: File.Status, _ key: Key?
  ) throws(StoreError) -> KnownValues.Record {
    let attribute: ValueAttribute?
    let label: PackedLabel?
    var fields: ValueFields?
    let markedName: [UInt8]?
    do throws(SystemError) {
      markedName = try Quarantine.markedName(file, status)
      attribute = try ValueAttribute.read(file, of: key)
      label = try PackedLabel.read(file, status, attribute)
      fields = try ValueFields.read(file)
    } catch {
      throw .failed(error)
    }
    if markedName == Quarantine.noRoomName { throw .damaged(detail: "this host had no free space for its bytes") }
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
    return KnownValues.Record(status: status, attribute: attribute, head: head, label: label)
  }
}

extension ValueHead {
  /// What readers are told of a version.
  init(_ descriptor: ValueVersion, _ fields: ValueFields) {
    self.init(
      byteCount: descriptor.valueBytes, checksum: descriptor.checksum,
      modifiedAt: HTTPDate(nanosecondsSince1970: descriptor.committedAtNanoseconds), fields: fields)
    versionRecord = descriptor.versionRecord
  }
}

extension ValueAttribute {
  /// What a file's attribute says; nil if it has none that can be understood.
  /// The key matters for the ballot and the version's record, not for what is said of the bytes.
  package static func read(_ file: borrowing File, of key: Key? = nil) throws(SystemError) -> ValueAttribute? {
    try bytes(in: file, of: key).flatMap { try? ValueAttribute(decoding: $0) }
  }

  static func bytes(in file: borrowing File, of key: Key?) throws(SystemError) -> [UInt8]? {
    if key?.isOldVersion == true, let bytes = try file.attribute(oldVersionName, bytesMax: byteCountMax) {
      return bytes
    }
    return try file.attribute(name, bytesMax: byteCountMax)
  }

  /// Records it as the key's, beside bytes that the key's twin may share.
  func write(to file: borrowing File, of key: Key) throws(SystemError) {
    try file.setAttribute(key.isOldVersion && !isDeletion ? Self.oldVersionName : Self.name, encoded)
  }
}

extension ValueFields {
  /// What is kept beside a file's bytes; nil if that is nothing.
  static func read(_ file: borrowing File) throws(SystemError) -> ValueFields? {
    try file.attribute(attributeName, bytesMax: attributeBytesMax).map { ValueFields(decoding: $0) }
  }
}

extension Directory {
  /// Whether a file stands for a key that was deleted. Only one without bytes can.
  func isDeletion(_ name: String, _ status: File.Status) throws(SystemError) -> Bool {
    guard status.isRegular, status.byteCount == 0, let file = try openFile(name) else { return false }
    return try ValueAttribute.read(file)?.isDeletion == true
  }
}

/// Which part of a large value's file need not stay in memory, while it is sent from front to back.
///
/// The page cache is the cache, and the kernel knows best what to keep, except of a value that would take much of the
/// memory: keeping that costs many others their place, and it does not stay long enough to be of use.
package struct ReadBehind {
  /// A value is dropped behind the reader when it is larger than this part of the memory.
  private static let memoryParts = 4
  /// What is still on its way through a socket cannot be dropped, so that the dropping stays so far behind.
  package static let lagBytes = 32 << 20
  /// How much is dropped at a time, at least.
  package static let stepBytes = 16 << 20

  private let isNeeded: Bool
  private var droppedTo: Int

  package init(offsets: Range<Int>, memoryBytes: Int) {
    isNeeded = offsets.count > memoryBytes / Self.memoryParts
    droppedTo = offsets.lowerBound
  }

  /// The reader has come to the offset: what can be dropped now.
  package mutating func advanced(to offset: Int) -> Range<Int>? {
    guard isNeeded, offset - Self.lagBytes - droppedTo >= Self.stepBytes else { return nil }
    defer { droppedTo = offset - Self.lagBytes }
    return droppedTo..<offset - Self.lagBytes
  }
}
