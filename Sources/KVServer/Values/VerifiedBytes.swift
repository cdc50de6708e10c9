import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Reads the bytes of a `ValueSource` for this node's own use. The last bytes are withheld until all have been
/// verified, so a value that is made from damaged bytes is never completed and never gets a checksum.
final class VerifiedBytes {
  /// The reason why the stored bytes could not be delivered.
  enum Fault { case wrongBytes, unreadable }

  /// Set before `next` throws, if this copy of the value is at fault.
  private(set) var fault: Fault?
  private let pieces: SourcePieces
  private let blocks: BlockChecksums
  private let wanted: Range<Int>
  private let subject: String
  /// The range that remains to be read.
  private var rest: Range<Int>
  private var checksum = Checksum()

  /// Reads the `wanted` range from a source that supplies all the blocks that the range touches.
  init(
    _ wanted: Range<Int>, of source: ValueSource, _ blocks: BlockChecksums, about subject: String, _ store: Store
  ) {
    (self.wanted, self.blocks, self.subject, rest) = (wanted, blocks, subject, blocks.covering(wanted))
    pieces = SourcePieces(source, store)
  }

  /// Reads all bytes of a source that supplies the whole value.
  convenience init(of source: ValueSource, _ head: ValueHead, about subject: String, _ store: Store) {
    let whole = BlockChecksums(whole: head.checksum, byteCount: head.byteCount)
    self.init(0..<head.byteCount, of: source, whole, about: subject, store)
  }

  /// Reads all bytes of a local file.
  convenience init(of value: consuming StoredValue, about subject: String, _ store: Store) {
    let head = value.head
    self.init(of: .file(Handoff(value), head.offsets), head, about: subject, store)
  }

  /// Returns the next bytes, or nil at the end.
  func next() async throws(ExchangeError) -> ArraySlice<UInt8>? {
    var found: ArraySlice<UInt8> = []
    while !rest.isEmpty, found.isEmpty || rest.lowerBound >= wanted.upperBound {
      let start = rest.lowerBound
      let piece = try await read(start..<blocks.end(ofBlockAt: start))
      let kept = wanted.clamped(to: start..<rest.lowerBound)
      if !kept.isEmpty { found = piece.dropFirst(kept.lowerBound - start).prefix(kept.count) }
    }
    return found.isEmpty ? nil : found
  }

  /// Releases the source, closing a file on the store's threads. Must be called when the reading is over.
  func close() async { await pieces.close() }

  /// Runs `work`, and then calls `close` even if `work` throws.
  func closeAfter<Outcome>(_ work: () async throws(ExchangeError) -> Outcome) async throws(ExchangeError) -> Outcome {
    let outcome = await Result(of: work)
    await close()
    return try outcome.get()
  }

  /// Reads some of the remaining bytes of a block, and verifies the block once its end is reached.
  private func read(_ offsets: Range<Int>) async throws(ExchangeError) -> ArraySlice<UInt8> {
    let piece: ArraySlice<UInt8>
    do throws(SourcePieces.Failure) { piece = try await pieces.next(offsets, of: rest) } catch {
      switch error {
      case .store(.damaged(let detail)): throw failed(.wrongBytes, "is damaged: \(detail)")
      case .store(let error): throw failed(.unreadable, "cannot be read: \(error.reason)")
      case .brokenOff: throw failed(.unreadable, "cannot be read to its end", as: .unavailable)
      }
    }
    piece.withBytes { checksum.update($0) }
    rest = rest.dropFirst(piece.count)
    guard piece.count == offsets.count else { return piece }
    guard blocks.checksum(ofBlockAt: offsets.lowerBound) ?? checksum.value == checksum.value else {
      throw failed(.wrongBytes, "is damaged: it has not the bytes that were stored")
    }
    checksum = Checksum()
    return piece
  }

  private func failed(_ fault: Fault, _ reason: String, as kind: Failure.Kind = .storeFailed) -> ExchangeError {
    self.fault = fault
    return .refused(Failure(kind, "\(subject) \(reason)", outcome: WriteOutcome.none))
  }
}

/// Reads a `ValueSource` piece by piece, without verifying it.
private final class SourcePieces {
  enum Failure: Error {
    case store(StoreError)
    case brokenOff
  }

  private static let fileBytesMax = 1 << 20
  private static let peerBytesMax = 256 << 10

  private let store: Store
  private var bytes: ArraySlice<UInt8> = []
  private var file: Handoff<StoredValue>?
  private var reader: DecompressingReader?
  private var disk: DiskValue?
  private var peer: (connection: Handoff<PeerConnection>, rest: Failover, link: PeerLink?)?

  init(_ source: ValueSource, _ store: Store) {
    self.store = store
    switch source {
    case .bytes(let all): bytes = all[...]
    case .file(let opened, _): file = opened
    case .disk(let value): disk = value
    case .peer(let value): peer = (value.connection, value.failover, value.link)
    // The node's internal requests never return these sources.
    case .cache, .parts, .growing: break
    }
  }

  /// Returns a non-empty prefix of `offsets`. `rest` is the whole range that the source has yet to deliver.
  func next(_ offsets: Range<Int>, of rest: Range<Int>) async throws(Failure) -> ArraySlice<UInt8> {
    if let file { return try await read(offsets.prefix(Self.fileBytesMax), of: file) }
    if let value = disk.take() {
      switch try? await value.piece(offsets.prefix(Self.fileBytesMax), of: rest) {
      case .done(let piece)?:
        disk = value
        return piece[...]
      case .failedOver(let relayed)?: peer = (relayed.connection, relayed.failover, relayed.link)
      case nil: throw .brokenOff
      }
    }
    if peer != nil { return try await receive(min(offsets.count, Self.peerBytesMax), of: rest) }
    guard bytes.count >= offsets.count else { throw .brokenOff }
    defer { bytes = bytes.dropFirst(offsets.count) }
    return bytes.prefix(offsets.count)
  }

  func close() async {
    if let file = file.take() { await store.close(file) }
    (disk, peer) = (nil, nil)
  }

  private func read(_ offsets: Range<Int>, of opened: Handoff<StoredValue>) async throws(Failure) -> ArraySlice<UInt8> {
    let piece = await store.runOutgoingTransfer(opened) { value in
      if reader == nil { value.file.expectSequentialReading() }
      let reader = reader ?? DecompressingReader(value.compressionLabel)
      let piece: Result<[UInt8], StoreError>
      do throws(StoreError) { piece = .success(try reader.bytes(value.file, offsets)) } catch {
        store.files.readFailures.note(error, of: value.key)
        piece = .failure(error)
      }
      (self.reader, file) = (reader, Handoff(value))
      return piece
    }
    return try piece.mapError(Failure.store).get()[...]
  }

  /// Receives the next bytes from a peer. If the peer fails or stalls, the rest comes from another owner that has the
  /// same blob.
  private func receive(_ bytesMax: Int, of rest: Range<Int>) async throws(Failure) -> ArraySlice<UInt8> {
    while var (handed, others, link) = peer.take() {
      var connection = handed.take()
      let deadline = others.hasAlternative ? Instant.after(RelayAttempts.stallMax) : nil
      if connection.stream.unread.isEmpty { _ = try? await connection.stream.fill(bytesMax: bytesMax, until: deadline) }
      let piece = connection.stream.takeUnread(bytesMax)
      if piece.isEmpty {
        link?.count(.broken)
        guard let next = await others.next(rest, after: link?.peer) else { break }
        (handed, link) = (next.connection, next.link)
      } else if piece.count == rest.count {
        link?.release(connection)
        return piece
      } else {
        handed = Handoff(connection)
      }
      peer = (handed, others, link)
      if !piece.isEmpty { return piece }
    }
    throw .brokenOff
  }
}
