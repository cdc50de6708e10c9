import KVCore
import KVHTTP
import KVLinux

/// Copies a body from one stream to several sinks, at the speed of the slowest. At most one piece is buffered per sink,
/// and nothing is read while a sink is behind. A sink that fails or stays too slow is dropped, as long as enough others
/// remain.
///
/// The caller's `tap` sees each piece and decides whether to continue. The sinks receive the piece through pipes
/// without copying if pipes are available, and otherwise through the thread's buffer.
package struct BodyBroadcaster {
  /// Why a fan stopped.
  package enum Failure: Error, Equatable {
    /// The body could not be read to its end.
    case source(BodyError)
    /// Too few sinks are left.
    case tooFew
    /// `tap` returned false.
    case stopped
  }

  /// The maximum size of a piece when it is copied and when it is spliced, which bounds what is buffered for a slow
  /// sink. Doubling the size saves about 5 %, because the sinks wait for each other half as often.
  private static let copiedBytesMax = 256 << 10
  private static let splicedBytesMax = 512 << 10
  /// If fewer bytes than this remain, copying is cheaper than splicing.
  private static let spliceBytesMin = 64 << 10

  private let sinks: [Sink]
  private let pipes: PipePool?
  /// Whether the body is sent with chunked framing.
  private let framesChunks: Bool
  /// The length of the body, if its framing guarantees one. The body is then sent as a single chunk.
  package var bodyBytes: Int?
  /// The minimum number of sinks that must remain.
  private let sinkCountMin: Int
  /// How long a stalled or very slow sink may delay the others, if enough sinks remain without it. Nil means no limit.
  private let lagMax: Duration?
  private let began = Instant.now

  /// Creates a fan that fails if fewer than `sinkCountMin` sinks remain. Without `pipes`, all bytes are copied.
  package init(to sinks: [Sink], pipes: PipePool?, framesChunks: Bool, sinkCountMin: Int, lagMax: Duration? = nil) {
    self.sinks = sinks
    self.pipes = pipes
    self.framesChunks = framesChunks
    self.sinkCountMin = sinkCountMin
    self.lagMax = lagMax
  }

  /// Transfers the whole body and returns its length. `tap` sees all bytes in order. After each piece, `pace` receives
  /// the total so far and may delay the next piece. The caller must call `end` afterwards.
  package func run(
    _ body: inout BodyReader, from source: inout Stream, tap: (RawSpan) -> Bool, pace: (Int) async -> Void = { _ in }
  ) async throws(Failure) -> Int {
    var turn = TimeSlice()
    var byteCount = 0
    while true {
      switch try next(of: &body, in: &source) {
      case .complete: return byteCount
      case .wouldBlock: try await wait(for: &body, in: &source)
      case .data(let bytesMax):
        for sink in sinks { sink.dropIfResponded() }
        let result = try move(bytesMax, from: &source, at: byteCount, tap)
        do throws(BodyError) { try body.advance(result) } catch { throw .source(error) }
        if case .moved(let count) = result {
          byteCount += count
          for sink in sinks { sink.count(count) }
          try await flush(byteCount)
          await pace(byteCount)
          await turn.moved(count)
        } else if result == .wouldBlock {
          try await wait(for: &body, in: &source)
        }
      }
    }
  }

  /// Sends the last chunk to the sinks that use chunked framing, and flushes all sinks. `byteCount` is the body's
  /// length.
  package func end(after byteCount: Int, trailers: HTTPFields = [:]) async throws(Failure) {
    for sink in sinks { sink.sendEnd(trailers: trailers, isChunked: framesChunks) }
    try await flush(byteCount)
  }

  private func next(of body: inout BodyReader, in source: inout Stream) throws(Failure) -> BodyReader.Step {
    do throws(BodyError) { return try body.next(in: &source) } catch { throw .source(error) }
  }

  private func move(
    _ bytesMax: Int, from source: inout Stream, at offset: Int, _ tap: (RawSpan) -> Bool
  ) throws(Failure) -> TransferResult {
    // Bytes that were read along with the head are already in memory, so they are copied.
    if source.unread.isEmpty, bytesMax >= Self.spliceBytesMin, !sinks.isEmpty, source.canSpliceInput, let pipes,
      var pipe = pipes.borrow()
    {
      let shared = spliceToSinks(&pipe, min(bytesMax, Self.splicedBytesMax), from: source, at: offset, tap)
      pipes.put(pipe)
      return try shared.get()
    }
    var goesOn = true
    let result: TransferResult
    do throws(StreamError) {
      result = try source.consumeAvailable(bytesMax: min(bytesMax, Self.copiedBytesMax), at: offset) { bytes in
        goesOn = tap(bytes)
        guard goesOn else { return }
        for (sink, framing) in framings(ofPiece: bytes.byteCount, at: offset) { sink.send(framing, bytes) }
      }
    } catch {
      throw .source(.stream(error))
    }
    guard goesOn else { throw .stopped }
    return result
  }

  /// Transfers the received bytes through a pipe, which is duplicated for each sink. The sinks are served before `tap`,
  /// so that the receiving owners can work in parallel with this thread.
  ///
  /// The kernel passes on the pages themselves. A client on the same host could modify them in transit, so that the
  /// sinks receive different bytes. Each receiver must therefore verify what it got.
  private func spliceToSinks(
    _ pipe: inout Pipe, _ bytesMax: Int, from source: borrowing Stream, at offset: Int, _ tap: (RawSpan) -> Bool
  ) -> Result<TransferResult, Failure> {
    do {
      let result = try source.fill(&pipe, bytesMax: bytesMax)
      guard case .moved(let count) = result else { return .success(result) }
      let others = framings(ofPiece: count, at: offset).filter { !$0.send($1, sharing: pipe) }
      let goesOn = try ThreadBuffer.withBytes(at: offset) { buffer throws(StreamError) in
        let filled = try pipe.readContents(into: &buffer)
        let bytes = buffer.bytes.extracting(first: filled)
        for (sink, framing) in others { sink.send(framing, bytes) }
        return tap(bytes)
      }
      return goesOn ? .success(result) : .failure(.stopped)
    } catch {
      return .failure(.source(.stream(error)))
    }
  }

  /// Returns the sinks that receive a piece, each with the framing to send before it.
  private func framings(ofPiece byteCount: Int, at offset: Int) -> [(Sink, [UInt8])] {
    sinks.filter { !$0.isWaiting }.map {
      ($0, $0.framing(ofPiece: byteCount, restBytes: bodyBytes.map { $0 - offset }, isChunked: framesChunks))
    }
  }

  private var remainingSinkCount: Int { sinks.count { !$0.isDropped } }

  private func flush(_ byteCount: Int) async throws(Failure) {
    // A sink that has not joined yet counts as behind, because it is no evidence that this host's own link is fast.
    let behindCount = sinks.count { $0.isBehind || $0.isWaiting }
    for sink in sinks where sink.isBehind {
      let patience = remainingSinkCount > sinkCountMin ? lagMax : nil
      await sink.flush(
        patience.map { StallLimit(lagMax: $0, isAlone: behindCount == 1, began: began, byteCount: byteCount) })
    }
    guard remainingSinkCount >= sinkCountMin else { throw .tooFew }
  }

  private func wait(for body: inout BodyReader, in source: inout Stream) async throws(Failure) {
    do throws(BodyError) { try await body.wait(in: &source) } catch { throw .source(error) }
  }
}

extension Pipe {
  /// Moves the pipe's contents into the buffer, and returns their length.
  fileprivate mutating func readContents(into buffer: inout MutableRawSpan) throws(StreamError) -> Int {
    do throws(SystemError) { return try empty(into: &buffer) } catch { throw .failed(error) }
  }
}
