import KVCore
import KVHTTP
import KVLinux

/// Moves a body from one stream to several at once, as fast as the slowest of them: what one does not take is held back,
/// one piece at most, and nothing is read meanwhile. One that fails, or takes next to nothing for too long, is left out, as
/// long as enough remain.
///
/// `tap` sees each piece, and says whether to go on; the sinks get it through pipes where those are to be had, without
/// copying, else through the thread's buffer.
package struct Fan {
  /// Why a fan stopped.
  package enum Failure: Error, Equatable {
    /// The body could not be read to its end.
    case source(BodyError)
    /// Too few sinks are left.
    case tooFew
    /// The tap has said so.
    case stopped
  }

  /// What is held for a slow sink of each piece, in memory and in a pipe. Pieces twice as large cost a twentieth less, since
  /// there is half as much waiting for each other.
  private static let copiedBytesMax = 256 << 10
  private static let splicedBytesMax = 512 << 10
  /// Below so many bytes left, pipes cost more than copies.
  private static let spliceBytesMin = 64 << 10

  private let sinks: [Sink]
  private let pipes: PipePool?
  /// Whether the body goes out in chunks.
  private let framesChunks: Bool
  /// The length of the body, if its framing guarantees one. Then one chunk holds all of it.
  package var bodyBytes: Int?
  /// How many sinks must remain.
  private let countMin: Int
  /// For how long one that takes nothing, or next to nothing, holds up the others, where enough remain without it.
  private let lagMax: Duration?
  private let began = Instant.now

  /// A fan to those sinks, of which so many must remain; nil for the pipes copies everything.
  package init(to sinks: [Sink], pipes: PipePool?, framesChunks: Bool, countMin: Int, lagMax: Duration? = nil) {
    self.sinks = sinks
    self.pipes = pipes
    self.framesChunks = framesChunks
    self.countMin = countMin
    self.lagMax = lagMax
  }

  /// Moves the body to its end and returns how many bytes it has; `tap` sees them all, in order. After each piece `pace` gets
  /// their number so far, and may hold the next one back. `end` must follow.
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
        for sink in sinks { sink.heed() }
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

  /// Sends the last chunk of a body of so many bytes, if it goes out in chunks.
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
    // What was read along with the head is in memory already.
    if source.unread.isEmpty, bytesMax >= Self.spliceBytesMin, !sinks.isEmpty, source.fillsPipes, let pipes,
      var pipe = pipes.take()
    {
      let shared = share(&pipe, min(bytesMax, Self.splicedBytesMax), from: source, at: offset, tap)
      pipes.put(pipe)
      return try shared.get()
    }
    var goesOn = true
    let result: TransferResult
    do throws(StreamError) {
      result = try source.pass(bytesMax: min(bytesMax, Self.copiedBytesMax), at: offset) { bytes in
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

  /// Moves what has arrived through a pipe, of which each sink gets a duplicate. They go first: an owner that receives may be at
  /// work while this thread is.
  ///
  /// The kernel passes on the pages themselves. A client that sends from the same host could change them in between, and each
  /// sink then gets other bytes: so each has to check what it got.
  private func share(
    _ pipe: inout Pipe, _ bytesMax: Int, from source: borrowing Stream, at offset: Int, _ tap: (RawSpan) -> Bool
  ) -> Result<TransferResult, Failure> {
    do {
      let result = try source.fill(&pipe, bytesMax: bytesMax)
      guard case .moved(let count) = result else { return .success(result) }
      let others = framings(ofPiece: count, at: offset).filter { !$0.send($1, sharing: pipe) }
      let goesOn = try ThreadBuffer.withBytes(at: offset) { buffer throws(StreamError) in
        let filled = try pipe.emptied(into: &buffer)
        let bytes = buffer.bytes.extracting(first: filled)
        for (sink, framing) in others { sink.send(framing, bytes) }
        return tap(bytes)
      }
      return goesOn ? .success(result) : .failure(.stopped)
    } catch {
      return .failure(.source(.stream(error)))
    }
  }

  /// The sinks that get a piece, each with what goes out ahead of it.
  private func framings(ofPiece byteCount: Int, at offset: Int) -> [(Sink, [UInt8])] {
    sinks.filter { !$0.isWaiting }.map {
      ($0, $0.framing(ofPiece: byteCount, restBytes: bodyBytes.map { $0 - offset }, isChunked: framesChunks))
    }
  }

  private var countLeft: Int { sinks.count { !$0.isLeftOut } }

  private func flush(_ byteCount: Int) async throws(Failure) {
    // A sink that gets nothing does not show that this host's own link is fast.
    let behindCount = sinks.count { $0.isBehind || $0.isWaiting }
    for sink in sinks where sink.isBehind {
      let patience = countLeft > countMin ? lagMax : nil
      await sink.flush(
        patience.map { Patience(lagMax: $0, isAlone: behindCount == 1, began: began, byteCount: byteCount) })
    }
    guard countLeft >= countMin else { throw .tooFew }
  }

  private func wait(for body: inout BodyReader, in source: inout Stream) async throws(Failure) {
    do throws(BodyError) { try await body.wait(in: &source) } catch { throw .source(error) }
  }
}

extension Pipe {
  /// Moves all that it holds into the buffer, and returns how much that is.
  fileprivate mutating func emptied(into buffer: inout MutableRawSpan) throws(StreamError) -> Int {
    do throws(SystemError) { return try empty(into: &buffer) } catch { throw .failed(error) }
  }
}
