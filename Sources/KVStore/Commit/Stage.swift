import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// A value on its way into the store: a file in `staging/` that no reader sees.
///
/// It becomes the key's value by `commit`; one that goes away uncommitted is removed.
package struct StagedValue: ~Copyable {
  /// How much is written before the kernel is told to start on it, so that the sync at the end finds little to do.
  private static let writeBackBytes: Int = 8 << 20
  /// How much of a value of unknown length is written between two looks at the free space.
  private static let spaceCheckBytes: Int = 16 << 20

  /// How many bytes have been written.
  package private(set) var byteCount: Int = 0
  /// The key whose value it is to be.
  let key: Key
  /// By what the request is recognised when it comes once more, where the client has said it.
  package var request: RequestToken?
  /// When the value was first stored, in nanoseconds since 1970; nil if that is now.
  package var storedAtNanoseconds: Int64?
  /// Its name in `staging/`.
  let name: String
  let writer: ValueWriter
  let epoch: UInt64

  /// The file, which may be hashed on other threads while it grows.
  package let shared: SharedFile
  private let checksum = Checksum()
  private var isPreallocated = false
  private var writeBackFrom: Int = 0
  private var isCommitted = false
  /// What listings tell of it, once that is settled.
  private(set) var listed: ListedValue?
  /// What this value has replaced. Closing its file frees its space, which can wait until the client has its answer.
  private var replaced: Handoff<File>?

  init(key: Key, name: String, epoch: UInt64, writer: ValueWriter) throws(StoreError) {
    self.epoch = epoch
    self.key = key
    self.name = name
    self.writer = writer
    shared = try writer.freeSpace.freeingSpace { () throws(SystemError) in
      SharedFile(try writer.files.dataDirectory.staging.createFile(name))
    }
  }

  var files: ValueFiles { writer.files }

  deinit {
    if !isCommitted { writer.staging.discard(name) }
    if let replaced { writer.freeSpace.free(replaced) }
  }

  /// Has the file share the blocks of a part of another one, to be added at its end, as far as the file system can. Returns
  /// up to which offset of the part that was done. Where it was not, space is reserved for all of the value's bytes.
  package mutating func share(
    _ source: borrowing StoredValue, _ offsets: Range<Int>, of valueBytes: Int
  ) throws(StoreError) -> Int {
    let sharedTo =
      source.label == nil ? shared.file.shareBlocks(of: source.file, offsets, at: byteCount) : offsets.lowerBound
    if sharedTo == offsets.lowerBound, !isPreallocated, valueBytes > SmallContent.bytesMax {
      try writer.freeSpace.awaitSpace(for: valueBytes - byteCount)
      try reserve(byteCount: valueBytes)
    }
    return sharedTo
  }

  /// Takes over the next of those bytes of a file, which `share` may have brought here up to `sharedTo`, and shows them to
  /// `look`. Returns how many they are.
  package mutating func take(
    from file: borrowing File, by reader: PlainReader, _ offsets: Range<Int>, sharedTo: Int, _ look: (RawSpan) -> Void
  ) throws(StoreError) -> Int {
    let isShared = offsets.lowerBound < sharedTo
    return try reader.read(file, isShared ? offsets.lowerBound..<sharedTo : offsets) { piece throws(StoreError) in
      look(piece)
      try append(piece, isWritten: isShared)
    }
  }

  /// Reserves disk space for the whole value, so that a full disk is found out before the bytes come.
  mutating func reserve(byteCount: Int) throws(StoreError) {
    guard byteCount > 0 else { return }
    // In memory, reserving takes as long as writing. That is worth it only if space is scarce.
    if shared.file.isInMemory, (try? writer.freeSpace.reserve.checkSpace(for: byteCount + (2 << 30))) != nil { return }
    isPreallocated = try writer.freeSpace.freeingSpace { () throws(SystemError) in
      try shared.file.preallocate(byteCount: byteCount)
    }
  }

  /// Adds bytes at the end, which the file may have already.
  package mutating func append(_ bytes: RawSpan, isWritten: Bool = false) throws(StoreError) {
    checksum.update(bytes)
    if !isWritten { try write(bytes) }
    let before = byteCount
    byteCount += Int(bytes.byteCount)
    if files.syncs.isWanted && byteCount - writeBackFrom >= Self.writeBackBytes {
      shared.file.startWriteBack(offset: writeBackFrom, byteCount: byteCount - writeBackFrom)
      writeBackFrom = byteCount
    }
    if !isPreallocated && before / Self.spaceCheckBytes != byteCount / Self.spaceCheckBytes {
      try writer.freeSpace.awaitSpace(for: 0)
    }
  }

  private func write(_ bytes: RawSpan) throws(StoreError) {
    try writer.freeSpace.freeingSpace { () throws(SystemError) in try shared.file.write(bytes, at: byteCount) }
  }

  /// Records beside the bytes what is known of them.
  mutating func describe(_ fields: ValueFields) throws(StoreError) -> ValueAttribute {
    let attribute = try summary(fields)
    do throws(SystemError) { try shared.file.setAttribute(ValueAttribute.name, attribute.encoded) } catch {
      throw StoreError(writing: error)
    }
    return attribute
  }

  /// What is known of the bytes; beside them only the fields are recorded.
  private mutating func summary(_ fields: ValueFields) throws(StoreError) -> ValueAttribute {
    let attribute: ValueAttribute
    do throws(SystemError) {
      let ballot = try writer.votes.stamp()
      attribute = ValueAttribute(
        valueBytes: byteCount, committedAtNanoseconds: storedAtNanoseconds ?? writer.clock.nanoseconds,
        checksum: checksum.value,
        upload: VersionID(member: ballot.member, counter: ballot.counter), ballot: ballot, request: request)
      if !fields.isEmpty { try shared.file.setAttribute(ValueFields.attributeName, fields.encoded) }
    } catch {
      throw StoreError(writing: error)
    }
    listed = ListedValue(key, attribute, fields)
    return attribute
  }

  /// Ends an upload whose key others vote about too: its bytes wait under its name until they are accepted. They are made
  /// durable then at the latest, and here already where there may be many.
  package mutating func seal(
    _ fields: ValueFields, as upload: VersionID? = nil, isDurable: Bool = true
  ) async throws(StoreError) -> ValueVersion {
    var attribute = try summary(fields)
    if let upload { attribute.upload = upload }
    return try await seal(attribute, isDurable)
  }

  /// The same for one that came from elsewhere, and must be what it was there.
  package mutating func seal(
    _ fields: ValueFields, expected: ValueVersion, isDurable: Bool = true
  ) async throws(StoreError) -> ValueVersion {
    var attribute = try summary(fields)
    attribute.upload = expected.upload
    attribute.committedAtNanoseconds = expected.committedAtNanoseconds
    attribute.request = expected.request
    guard attribute.checksum == expected.checksum, byteCount == expected.valueBytes else {
      throw .damaged(detail: "\(byteCount) bytes with the checksum \(attribute.checksum) came in its place")
    }
    return try await seal(attribute, isDurable)
  }

  private mutating func seal(_ attribute: ValueAttribute, _ isDurable: Bool) async throws(StoreError) -> ValueVersion {
    let name = StoreName.upload(attribute.upload, of: key)
    do throws(SystemError) {
      try shared.file.setAttribute(ValueAttribute.name, attribute.encoded)
      // The same upload may come twice at once, and be accepted meanwhile.
      try files.locks.withLock(for: key) { () throws(SystemError) in
        try files.dataDirectory.staging.rename(self.name, to: name, in: files.dataDirectory.staging)
      }
    } catch {
      throw StoreError(writing: error)
    }
    isCommitted = true
    if isDurable { try await syncContent() }
    return ValueVersion(attribute)
  }

  /// Takes all of a small value, and what the disk is to say of it once it is accepted. Returns what listings will tell.
  mutating func take(
    _ content: SmallContent, as attribute: ValueAttribute
  ) async throws(StoreError) -> ListedValue {
    try content.bytes.withBytes { bytes throws(StoreError) in try append(bytes) }
    do throws(SystemError) {
      if !content.fields.isEmpty { try shared.file.setAttribute(ValueFields.attributeName, content.fields) }
      try shared.file.setAttribute(ValueAttribute.name, attribute.encoded)
    } catch {
      throw StoreError(writing: error)
    }
    try await syncContent()
    return ListedValue(key, attribute, ValueFields(decoding: content.fields))
  }

  /// The file has another name by now, perhaps that of an old file which is still open.
  mutating func leave(replacing oldFile: Handoff<File>? = nil) { (isCommitted, replaced) = (true, oldFile) }

  /// Makes the bytes, and what was recorded beside them, durable.
  func syncContent() async throws(StoreError) {
    do throws(SystemError) { try await files.syncs.settle(shared.file) } catch { throw StoreError(writing: error) }
  }
}
