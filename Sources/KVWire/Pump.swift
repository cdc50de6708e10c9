import KVCore
import KVHTTP
import KVLinux

/// Moves a body from one stream to another, as fast as the slower of them: through a pipe where one is to be
/// had, without copying, else through the thread's buffer.
///
/// What the sink does not take at once, one piece at most, is held back, and nothing is read meanwhile.
package struct Pump {
  /// How a run ended.
  package enum End: Equatable {
    /// The whole body, of so many bytes, is on its way.
    case complete(byteCount: Int)
    /// The sink spoke up, or failed, before it had everything: it may have an answer already.
    case sinkSpoke
    /// The source crawls. All that was taken from it has been sent on.
    case crawled
  }

  /// Whether the sink has something to say.
  private enum Sink {
    case quiet
    case spoke
  }

  /// Below so many bytes left, a pipe costs more than a copy.
  private static let spliceBytesMin = 64 << 10
  /// From so many bytes on, it pays to have packets filled.
  private static let largeBytesMin = 256 << 10
  /// How much is copied at a time: what a slow sink does not take of it is held in memory, and such sinks may be many.
  private static let copyBytesMax = 128 << 10

  /// The pipes to use; nil copies everything.
  package let pipes: PipePool?
  /// Whether the body goes out in chunks.
  package let framesChunks: Bool
  /// Whether the sink may have something to say meanwhile. Then its failure is its answer too.
  package let heedsSink: Bool
  /// Checks the size as it grows; nil if the source's framing is trusted.
  package let size: ValueSize?
  /// For how long nothing may come from the source; nil for its own idle limit.
  package var stallMax: Duration?

  /// They time the waits for one end.
  package var sourceMeter: WaitMeter?
  package var sinkMeter: WaitMeter?
  /// Whether to stop after this piece of the source's meter.
  package var isCrawling: @Sendable (WaitMeter.Sample) -> Bool = { _ in false }

  /// A pump for one body or several.
  package init(pipes: PipePool?, framesChunks: Bool, heedsSink: Bool, size: ValueSize?) {
    self.pipes = pipes
    self.framesChunks = framesChunks
    self.heedsSink = heedsSink
    self.size = size
  }

  /// Moves the body to its end.
  package func run(
    _ body: inout BodyReader, from source: inout Stream, to sink: borrowing Stream
  ) async throws(PumpError) -> End {
    var outbox = Outbox(pipes: pipes)
    var turn = TimeSlice()
    var byteCount = 0
    defer { if byteCount >= Self.largeBytesMin { sink.setFillsPackets(false) } }
    while true {
      switch try next(of: &body, in: &source) {
      case .complete:
        try check(byteCount, isComplete: true)
        if framesChunks, try await sendLastChunk(to: sink, isFirst: byteCount == 0) == .spoke { return .sinkSpoke }
        return .complete(byteCount: byteCount)
      case .wouldBlock:
        if let end = try await pause(for: &body, in: &source, sink) { return end }
      case .data(let bytesMax):
        var sinkError: StreamError?
        let framing = Framing(isChunked: framesChunks, isFirst: byteCount == 0)
        let result = try move(bytesMax, framing, from: &source, to: sink, &outbox, &sinkError)
        if let sinkError {
          _ = try heed(sinkError)
          return .sinkSpoke
        }
        do throws(BodyError) { try body.advance(result) } catch { throw .source(error) }
        if case .moved(let count) = result {
          if byteCount < Self.largeBytesMin, byteCount + count >= Self.largeBytesMin { sink.setFillsPackets(true) }
          byteCount += count
          sourceMeter?.moved(count)
          sinkMeter?.moved(count)
          try check(byteCount, isComplete: false)
          if !outbox.isEmpty, try await flush(&outbox, to: sink) == .spoke { return .sinkSpoke }
          await turn.moved(count)
        } else if result == .wouldBlock {
          if let end = try await pause(for: &body, in: &source, sink) { return end }
        }
      }
    }
  }

  private func next(of body: inout BodyReader, in source: inout Stream) throws(PumpError) -> BodyReader.Step {
    do throws(BodyError) { return try body.next(in: &source) } catch { throw .source(error) }
  }

  /// Moves what has arrived, at most so many bytes, into the outbox, and a copied piece as far as the sink takes it. Where
  /// that fails, the error is the sink's.
  private func move(
    _ bytesMax: Int, _ framing: Framing, from source: inout Stream, to sink: borrowing Stream,
    _ outbox: inout Outbox, _ sinkError: inout StreamError?
  ) throws(PumpError) -> TransferResult {
    do throws(StreamError) {
      // What was read along with the head is in memory already, and little is copied sooner than spliced.
      if source.unread.isEmpty, bytesMax >= Self.spliceBytesMin, source.fillsPipes, sink.drainsPipes,
        let result = try outbox.take(from: source, bytesMax: bytesMax, framing: framing.bytes)
      {
        return result
      }
      return try source.pass(bytesMax: min(bytesMax, Self.copyBytesMax)) { bytes in
        do throws(StreamError) {
          try outbox.send(framing.bytes(bytes.byteCount), bytes, on: sink)
        } catch {
          sinkError = error
        }
      }
    } catch {
      throw .source(.stream(error))
    }
  }

  /// What goes out ahead of so many bytes. The end of a chunk travels with the head of the next, which saves
  /// a system call for each.
  private struct Framing {
    let isChunked: Bool
    let isFirst: Bool

    func bytes(_ byteCount: Int) -> [UInt8] {
      guard isChunked else { return [] }
      return (isFirst ? [] : ChunkHead.chunkEnd) + ChunkHead.encoded(byteCount: byteCount)
    }
  }

  private func sendLastChunk(to sink: borrowing Stream, isFirst: Bool) async throws(PumpError) -> Sink {
    do throws(StreamError) {
      try await sink.send((isFirst ? [] : ChunkHead.chunkEnd) + ChunkHead.lastChunk)
      return .quiet
    } catch {
      guard case .failed = error else { throw .sink(error) }
      return try heed(error)
    }
  }

  private func flush(_ outbox: inout Outbox, to sink: borrowing Stream) async throws(PumpError) -> Sink {
    while true {
      do throws(StreamError) {
        try outbox.flush(on: sink)
      } catch {
        return try heed(error)
      }
      if outbox.isEmpty { return .quiet }
      if try await waitForSink(sink) == .spoke { return .spoke }
    }
  }

  private func waitForSink(_ sink: borrowing Stream) async throws(PumpError) -> Sink {
    let began = Instant.now
    defer { sinkMeter?.waited(since: began) }
    do throws(StreamError) {
      try await sink.wait(heedsSink ? .readableOrWritable : .writable, urgency: .bulk)
    } catch {
      throw .sink(error)
    }
    return heedsSink ? try listen(to: sink) : .quiet
  }

  /// Waits for the source; nil if the run goes on.
  private func pause(
    for body: inout BodyReader, in source: inout Stream, _ sink: borrowing Stream
  ) async throws(PumpError) -> End? {
    let began = Instant.now
    let heard: Sink
    do throws(PumpError) { heard = try await wait(for: &body, in: &source, orSink: sink) } catch {
      sourceMeter?.waited(since: began)
      throw error
    }
    if heard == .spoke { return .sinkSpoke }
    return sourceMeter?.waited(since: began).map(isCrawling) == true ? .crawled : nil
  }

  private func wait(
    for body: inout BodyReader, in source: inout Stream, orSink sink: borrowing Stream
  ) async throws(PumpError) -> Sink {
    guard heedsSink, !body.isSupplied else {
      do throws(BodyError) { try await body.wait(in: &source, until: stallMax.map { .after($0) }) } catch {
        throw .source(error)
      }
      // A sink that knows the length may answer before the supplier has reported its end.
      if body.isComplete, !framesChunks { return .quiet }
      return heedsSink ? try listen(to: sink) : .quiet
    }
    do throws(StreamError) { try await source.waitReadable(or: sink, urgency: .bulk) } catch {
      throw .source(.stream(error))
    }
    return try listen(to: sink)
  }

  private func listen(to sink: borrowing Stream) throws(PumpError) -> Sink {
    do throws(StreamError) { return try sink.peek() ? .spoke : .quiet } catch { return try heed(error) }
  }

  /// A sink that has failed may have answered before; not one that the kernel has given up for its silence.
  private func heed(_ error: StreamError) throws(PumpError) -> Sink {
    guard heedsSink else { throw .sink(error) }
    if case .failed(let cause) = error, cause.isTimeout { throw .sink(.timedOut) }
    return .spoke
  }

  private func check(_ byteCount: Int, isComplete: Bool) throws(PumpError) {
    guard let size else { return }
    do throws(Failure) {
      try isComplete ? size.checkComplete(byteCount) : size.check(byteCount)
    } catch {
      throw .refused(error)
    }
  }
}

/// Why a pump stopped. The cases divide by which end it was.
package enum PumpError: Error {
  /// The body could not be read to its end.
  case source(BodyError)
  /// What was read could not be sent.
  case sink(StreamError)
  /// The value is not what was stated or is allowed.
  case refused(Failure)
}
