import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

extension LocalValues {
  /// Sends a range of a value's uncompressed bytes. Must be called inside `Store.runOutgoingTransfer`.
  func send(
    _ value: borrowing StoredValue, _ offsets: Range<Int>, to stream: borrowing Stream
  ) async throws(ExchangeError) {
    guard let label = value.compressionLabel else {
      var sending = ValueSending(offsets, of: value.file)
      try await send(value.file, of: value.key, &sending, to: stream)
      if sending.offset == offsets.upperBound { return }
      throw .broken(reason: "the stored file ends at \(sending.offset) of \(offsets.upperBound) bytes")
    }
    value.file.expectSequentialReading()
    let unpacker = Unpacker(label)
    var (rest, turn) = (offsets, TimeSlice())
    while !rest.isEmpty {
      try checkInService()
      let piece: ArraySlice<UInt8>
      do throws(StoreError) { piece = try unpacker.piece(of: value.file, rest) } catch {
        store.files.readFailures.note(error, of: value.key)
        throw .broken(reason: error.reason)
      }
      guard !piece.isEmpty else { throw .broken(reason: "the stored value ends at \(rest.lowerBound) bytes") }
      do throws(StreamError) { try await stream.send(piece) } catch {
        throw .broken(reason: "sending stopped at \(rest.lowerBound) of \(offsets.upperBound) bytes: \(error)")
      }
      rest = rest.dropFirst(piece.count)
      await turn.moved(piece.count)
    }
  }

  /// Sends a range of a file: on a transfer lane as far as it is in the page cache, and the rest on the disk threads,
  /// on which this function must be called. The offset reached is short if the file ends early.
  func send(
    _ file: borrowing File, of key: Key? = nil, _ sending: inout ValueSending, to stream: borrowing Stream
  ) async throws(ExchangeError) {
    file.expectSequentialReading()
    stream.setCorked(true)
    defer { stream.setCorked(false) }
    defer { if case .failed(let error)? = sending.failure { store.files.readFailures.note(.failed(error), of: key) } }
    if sending.checkNextIsCached(in: file) {
      try await transfers.run { () async throws(ExchangeError) in
        while store.isInService, sending.checkNextIsCached(in: file) {
          try await sending.sendNext(of: file, to: stream)
        }
      }
    }
    // Probing the page cache can itself start a read, so there are no more probes after the first miss.
    var readAhead = ReadAhead()
    while !sending.isComplete {
      try checkInService()
      readAhead.advance(in: file, to: sending.rest)
      try await sending.sendNext(of: file, to: stream)
    }
  }

  private func checkInService() throws(ExchangeError) {
    guard store.isInService else { throw .broken(reason: "the disk is out of service") }
  }
}

/// The progress of sending a range of a file with sendfile(2).
struct ValueSending {
  /// The maximum size of one sendfile(2) call. A call that reads cold pages blocks its thread until it has read them.
  private static let bytesMax = 2 << 20

  private var offsets: Range<Int>
  private(set) var offset: Int
  private(set) var failure: StreamError?
  /// The offset up to which the value was found in the page cache.
  private var cachedTo: Int
  private var readBehind: PageCacheDropBehind
  private var timeSlice = TimeSlice()

  init(_ offsets: Range<Int>, of file: borrowing File) {
    (self.offsets, offset) = (offsets, offsets.lowerBound)
    cachedTo = file.isInMemory ? offsets.upperBound : offsets.lowerBound
    readBehind = PageCacheDropBehind(offsets: offsets, memoryBytes: Process.memoryBytes)
  }

  var isComplete: Bool { offset >= offsets.upperBound }
  /// The range that remains to be sent.
  var rest: Range<Int> { offset..<offsets.upperBound }
  /// Whether sending has failed because the disk could not read the file.
  var hasDiskFault: Bool { if case .failed(let error)? = failure { error.isDiskFault } else { false } }

  /// Returns whether the next bytes are in the page cache.
  mutating func checkNextIsCached(in file: borrowing File) -> Bool {
    if isComplete { return false }
    if offset < cachedTo { return true }
    let next = offset..<min(offset + Self.bytesMax, offsets.upperBound)
    guard file.isMostlyCached(next) else { return false }
    cachedTo = next.upperBound
    return true
  }

  /// Sends as many bytes as the kernel accepts, and waits if the socket is full. If the next bytes are known to be
  /// cached, sends only those.
  mutating func sendNext(of file: borrowing File, to stream: borrowing Stream) async throws(ExchangeError) {
    let end = cachedTo > offset ? cachedTo : offsets.upperBound
    let byteCount = min(end - offset, Self.bytesMax)
    let result: TransferResult
    do throws(StreamError) {
      result = try stream.sendNow(file, at: &offset, bytesMax: byteCount)
      if stream.isSendBufferFull(after: result, of: byteCount) { try await stream.wait(.writable, urgency: .bulk) }
    } catch {
      failure = error
      throw .broken(reason: "sending stopped at \(offset) of \(offsets.upperBound) bytes: \(error)")
    }
    switch result {
    case .moved(let count):
      if let passed = readBehind.rangeToDropAfterAdvancing(to: offset) { file.dropCached(passed) }
      await timeSlice.moved(count)
    case .wouldBlock: break
    case .end: offsets = offsets.lowerBound..<offset
    }
  }
}
