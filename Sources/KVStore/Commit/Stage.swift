import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// A value that is being written to a file in `staging/`, where readers cannot see it.
///
/// `commit` makes it the key's value. If it is destroyed before it is committed or sealed, the file is removed.
package struct StagedValue: ~Copyable {
  /// The number of bytes after which write-back is started, so that the final sync has little left to write.
  private static let writeBackBytes: Int = 8 << 20
  /// The number of bytes written between two checks of the free space, for a value whose space is not preallocated.
  private static let spaceCheckBytes: Int = 16 << 20

  /// How many bytes have been written.
  package private(set) var byteCount: Int = 0
  /// The key under which the value will be stored.
  let key: Key
  /// The token by which a retry of the request is recognized, if the client sent an idempotency key.
  package var request: RequestToken?
  /// When the value was first stored, in nanoseconds since 1970; nil to use the current time.
  package var storedAtNanoseconds: Int64?
  /// The name of the file in `staging/`.
  let name: String
  let writer: ValueWriter
  let epoch: UInt64

  /// The file, which may be hashed on other threads while it grows.
  package let sharedFile: SharedFile
  private let checksum = Checksum()
  private var isPreallocated = false
  private var writeBackFrom: Int = 0
  private var isCommitted = false
  /// The value's listing entry; nil until its metadata has been computed.
  private(set) var listed: ListedValue?
  /// The file that this value has replaced. Closing it frees its space, which can wait until the client has its
  /// response.
  private var replacedFile: Handoff<File>?

  init(key: Key, name: String, epoch: UInt64, writer: ValueWriter) throws(StoreError) {
    self.epoch = epoch
    self.key = key
    self.name = name
    self.writer = writer
    sharedFile = try writer.freeSpace.retryingIfDiskFull { () throws(SystemError) in
      SharedFile(try writer.files.dataDirectory.staging.createFile(name))
    }
  }

  var files: ValueFiles { writer.files }

  deinit {
    if !isCommitted { writer.staging.discard(name) }
    if let replacedFile { writer.freeSpace.free(replacedFile) }
  }

  /// Appends a range of `source` by sharing its blocks, as far as the file system can, and returns the source offset up
  /// to which blocks were shared. If none were, preallocates `valueBytes`, the final length of this value.
  package mutating func appendSharedBlocks(
    _ source: borrowing StoredValue, _ offsets: Range<Int>, of valueBytes: Int
  ) throws(StoreError) -> Int {
    let sharedTo =
      source.compressionLabel == nil
      ? sharedFile.file.shareBlocks(of: source.file, offsets, at: byteCount) : offsets.lowerBound
    if sharedTo == offsets.lowerBound, !isPreallocated, valueBytes > SmallContent.bytesMax {
      try writer.freeSpace.awaitSpace(for: valueBytes - byteCount)
      try reserve(byteCount: valueBytes)
    }
    return sharedTo
  }

  /// Appends the next piece of `offsets` from a file, passes the piece to `look`, and returns its length. Bytes below
  /// `sharedTo` are only hashed, because `appendSharedBlocks` has already added their blocks.
  package mutating func copyPiece(
    from file: borrowing File, by reader: DecompressingReader, _ offsets: Range<Int>, sharedTo: Int,
    _ look: (RawSpan) -> Void
  ) throws(StoreError) -> Int {
    let isShared = offsets.lowerBound < sharedTo
    return try reader.read(file, isShared ? offsets.lowerBound..<sharedTo : offsets) { piece throws(StoreError) in
      look(piece)
      try append(piece, isWritten: isShared)
    }
  }

  /// Preallocates disk space for the whole value, so that a full disk is detected before the bytes arrive.
  mutating func reserve(byteCount: Int) throws(StoreError) {
    guard byteCount > 0 else { return }
    // On tmpfs, preallocating takes as long as writing, so it is only worthwhile if space is scarce.
    if sharedFile.file.isInMemory, (try? writer.freeSpace.reserve.checkSpace(for: byteCount + (2 << 30))) != nil {
      return
    }
    isPreallocated = try writer.freeSpace.retryingIfDiskFull { () throws(SystemError) in
      try sharedFile.file.preallocate(byteCount: byteCount)
    }
  }

  /// Appends bytes to the value. `isWritten` means that the file already contains them, so they are only hashed and
  /// counted.
  package mutating func append(_ bytes: RawSpan, isWritten: Bool = false) throws(StoreError) {
    checksum.update(bytes)
    if !isWritten { try write(bytes) }
    let before = byteCount
    byteCount += Int(bytes.byteCount)
    if files.syncs.isEnabled && byteCount - writeBackFrom >= Self.writeBackBytes {
      sharedFile.file.startWriteBack(offset: writeBackFrom, byteCount: byteCount - writeBackFrom)
      writeBackFrom = byteCount
    }
    if !isPreallocated && before / Self.spaceCheckBytes != byteCount / Self.spaceCheckBytes {
      try writer.freeSpace.awaitSpace(for: 0)
    }
  }

  private func write(_ bytes: RawSpan) throws(StoreError) {
    try writer.freeSpace.retryingIfDiskFull { () throws(SystemError) in try sharedFile.file.write(bytes, at: byteCount)
    }
  }

  /// Assigns a new ballot, writes the value's attribute and fields to the file, and returns the attribute.
  mutating func writeAttribute(_ fields: ValueFields) throws(StoreError) -> ValueAttribute {
    let attribute = try makeAttribute(fields)
    do throws(SystemError) { try sharedFile.file.setAttribute(ValueAttribute.name, attribute.encoded) } catch {
      throw StoreError(writing: error)
    }
    return attribute
  }

  /// Builds the value's attribute with a new ballot. Writes only the fields to the file, not the attribute.
  private mutating func makeAttribute(_ fields: ValueFields) throws(StoreError) -> ValueAttribute {
    let attribute: ValueAttribute
    do throws(SystemError) {
      let ballot = try writer.votes.nextSoleOwnerBallot()
      attribute = ValueAttribute(
        valueBytes: byteCount, committedAtNanoseconds: storedAtNanoseconds ?? writer.clock.nanoseconds,
        checksum: checksum.value,
        blob: BlobID(member: ballot.member, counter: ballot.counter), ballot: ballot, requestToken: request)
      if !fields.isEmpty { try sharedFile.file.setAttribute(ValueFields.attributeName, fields.encoded) }
    } catch {
      throw StoreError(writing: error)
    }
    listed = ListedValue(key, attribute, fields)
    return attribute
  }

  /// Finishes an upload on which several owners will vote. The file stays in `staging/` under the upload's name until
  /// it is accepted. It is synced when it is accepted at the latest, and already here if `isDurable` is set, which
  /// suits large values.
  package mutating func seal(
    _ fields: ValueFields, as blob: BlobID? = nil, isDurable: Bool = true
  ) async throws(StoreError) -> RegisterValue {
    var attribute = try makeAttribute(fields)
    if let blob { attribute.blob = blob }
    return try await seal(attribute, isDurable)
  }

  /// Finishes an upload that was copied from elsewhere, as `seal(_:as:isDurable:)` does. Throws if its length or
  /// checksum differs from `expected`.
  package mutating func seal(
    _ fields: ValueFields, expected: RegisterValue, isDurable: Bool = true
  ) async throws(StoreError) -> RegisterValue {
    var attribute = try makeAttribute(fields)
    attribute.blob = expected.blob
    attribute.committedAtNanoseconds = expected.committedAtNanoseconds
    attribute.requestToken = expected.request
    guard attribute.checksum == expected.checksum, byteCount == expected.valueBytes else {
      throw .damaged(detail: "\(byteCount) bytes with the checksum \(attribute.checksum) came in its place")
    }
    return try await seal(attribute, isDurable)
  }

  private mutating func seal(_ attribute: ValueAttribute, _ isDurable: Bool) async throws(StoreError) -> RegisterValue {
    let name = StoreName.blob(attribute.blob, of: key)
    do throws(SystemError) {
      try sharedFile.file.setAttribute(ValueAttribute.name, attribute.encoded)
      // The same upload may arrive twice concurrently, and the other copy may be in the middle of being accepted.
      try files.locks.withLock(for: key) { () throws(SystemError) in
        try files.dataDirectory.staging.rename(self.name, to: name, in: files.dataDirectory.staging)
      }
    } catch {
      throw StoreError(writing: error)
    }
    isCommitted = true
    if isDurable { try await syncContent() }
    return RegisterValue(attribute)
  }

  /// Writes and syncs a complete small value, with the attribute that it will have once it is accepted. Returns its
  /// listing entry.
  mutating func writeSmallContent(
    _ content: SmallContent, as attribute: ValueAttribute
  ) async throws(StoreError) -> ListedValue {
    try content.bytes.withBytes { bytes throws(StoreError) in try append(bytes) }
    do throws(SystemError) {
      if !content.fields.isEmpty { try sharedFile.file.setAttribute(ValueFields.attributeName, content.fields) }
      try sharedFile.file.setAttribute(ValueAttribute.name, attribute.encoded)
    } catch {
      throw StoreError(writing: error)
    }
    try await syncContent()
    return ListedValue(key, attribute, ValueFields(decoding: content.fields))
  }

  /// Records that the file has been renamed out of `staging/`, so that `deinit` does not remove it. `oldFile` is the
  /// file that it replaced, which `deinit` frees.
  mutating func markCommitted(replacing oldFile: Handoff<File>? = nil) { (isCommitted, replacedFile) = (true, oldFile) }

  /// Ensures that the bytes and attributes are durable no later than the file's final name.
  func syncContent() async throws(StoreError) {
    do throws(SystemError) { try await files.syncs.syncBeforeRename(sharedFile.file) } catch {
      throw StoreError(writing: error)
    }
  }
}
