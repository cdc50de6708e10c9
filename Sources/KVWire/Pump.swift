import KVCore
import KVHTTP
import KVLinux

/// Copies a body from one stream to another, at the speed of the slower one. It splices through a pipe if one is
/// available, and otherwise copies through the thread's buffer.
///
/// At most one piece is buffered, and nothing is read until the sink has accepted it.
package struct Pump {
  /// How a run ended.
  package enum End: Equatable {
    /// The whole body, of `byteCount` bytes, has been sent.
    case complete(byteCount: Int)
    /// The sink responded or failed before it had received the whole body. A response may be waiting to be read.
    case sinkResponded
    /// The source is too slow, as judged by `isSourceTooSlow`. All bytes read from it have been forwarded.
    case sourceTooSlow
  }

  /// Whether the sink has responded or failed.
  private enum SinkStatus {
    case quiet
    case responded
  }

  /// If fewer bytes than this remain, copying is cheaper than splicing.
  private static let spliceBytesMin = 64 << 10
  /// After this many bytes, the sink's socket is corked so that it sends full packets.
  private static let largeBytesMin = 256 << 10
  /// The maximum size of a copied piece. The part that a slow sink does not accept stays in memory, and there may be
  /// many slow sinks.
  private static let copyBytesMax = 128 << 10

  /// The pool of pipes for splicing. If it is nil, all bytes are copied.
  package let pipes: PipePool?
  /// Whether the body is sent with chunked framing.
  package let framesChunks: Bool
  /// Whether to watch for an early response from the sink. If so, a failure of the sink also ends the run with
  /// `.sinkResponded`.
  package let watchesSinkResponse: Bool
  /// The size limits to enforce while the body arrives, or nil if the source's framing is trusted.
  package let sizeCheck: ValueSizeCheck?
  /// How long the source may be silent. If it is nil, the source's idle timeout applies.
  package var stallMax: Duration?

  /// Meters for the time spent waiting for the source and for the sink.
  package var sourceMeter: WaitMeter?
  package var sinkMeter: WaitMeter?
  /// Decides from each completed sample of `sourceMeter` whether the source is too slow to continue.
  package var isSourceTooSlow: @Sendable (WaitMeter.Sample) -> Bool = { _ in false }

  /// Creates a pump, which can be reused for several bodies.
  package init(pipes: PipePool?, framesChunks: Bool, watchesSinkResponse: Bool, sizeCheck: ValueSizeCheck?) {
    self.pipes = pipes
    self.framesChunks = framesChunks
    self.watchesSinkResponse = watchesSinkResponse
    self.sizeCheck = sizeCheck
  }

  /// Transfers the body until it ends, the sink responds, or the source proves too slow.
  package func run(
    _ body: inout BodyReader, from source: inout Stream, to sink: borrowing Stream
  ) async throws(PumpError) -> End {
    var outbox = Outbox(pipes: pipes)
    var turn = TimeSlice()
    var byteCount = 0
    defer { if byteCount >= Self.largeBytesMin { sink.setCorked(false) } }
    while true {
      switch try next(of: &body, in: &source) {
      case .complete:
        try check(byteCount, isComplete: true)
        if framesChunks, try await sendLastChunk(to: sink, isFirst: byteCount == 0) == .responded {
          return .sinkResponded
        }
        return .complete(byteCount: byteCount)
      case .wouldBlock:
        if let end = try await pause(for: &body, in: &source, sink) { return end }
      case .data(let bytesMax):
        var sinkError: StreamError?
        let framing = Framing(isChunked: framesChunks, isFirst: byteCount == 0)
        let result = try move(bytesMax, framing, from: &source, to: sink, &outbox, &sinkError)
        if let sinkError {
          _ = try handleSinkError(sinkError)
          return .sinkResponded
        }
        do throws(BodyError) { try body.advance(result) } catch { throw .source(error) }
        if case .moved(let count) = result {
          if byteCount < Self.largeBytesMin, byteCount + count >= Self.largeBytesMin { sink.setCorked(true) }
          byteCount += count
          sourceMeter?.recordTransfer(count)
          sinkMeter?.recordTransfer(count)
          try check(byteCount, isComplete: false)
          if !outbox.isEmpty, try await flush(&outbox, to: sink) == .responded { return .sinkResponded }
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

  /// Moves up to `bytesMax` received bytes into the outbox. A copied piece is also sent as far as the sink accepts it,
  /// and an error in sending is stored in `sinkError`.
  private func move(
    _ bytesMax: Int, _ framing: Framing, from source: inout Stream, to sink: borrowing Stream,
    _ outbox: inout Outbox, _ sinkError: inout StreamError?
  ) throws(PumpError) -> TransferResult {
    do throws(StreamError) {
      // Bytes that were read along with the head are already in memory, and small amounts are cheaper to copy than to
      // splice.
      if source.unread.isEmpty, bytesMax >= Self.spliceBytesMin, source.canSpliceInput, sink.canSpliceOutput,
        let result = try outbox.splice(from: source, bytesMax: bytesMax, framing: framing.bytes)
      {
        return result
      }
      return try source.consumeAvailable(bytesMax: min(bytesMax, Self.copyBytesMax)) { bytes in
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

  /// Produces the chunk framing that precedes a piece. The end of one chunk is sent with the header of the next, which
  /// saves a system call per chunk.
  private struct Framing {
    let isChunked: Bool
    let isFirst: Bool

    func bytes(_ byteCount: Int) -> [UInt8] {
      guard isChunked else { return [] }
      return (isFirst ? [] : ChunkHead.chunkEnd) + ChunkHead.encoded(byteCount: byteCount)
    }
  }

  private func sendLastChunk(to sink: borrowing Stream, isFirst: Bool) async throws(PumpError) -> SinkStatus {
    do throws(StreamError) {
      try await sink.send((isFirst ? [] : ChunkHead.chunkEnd) + ChunkHead.lastChunk)
      return .quiet
    } catch {
      guard case .failed = error else { throw .sink(error) }
      return try handleSinkError(error)
    }
  }

  private func flush(_ outbox: inout Outbox, to sink: borrowing Stream) async throws(PumpError) -> SinkStatus {
    while true {
      do throws(StreamError) {
        try outbox.flush(on: sink)
      } catch {
        return try handleSinkError(error)
      }
      if outbox.isEmpty { return .quiet }
      if try await waitForSink(sink) == .responded { return .responded }
    }
  }

  private func waitForSink(_ sink: borrowing Stream) async throws(PumpError) -> SinkStatus {
    let began = Instant.now
    defer { sinkMeter?.recordWait(since: began) }
    do throws(StreamError) {
      try await sink.wait(watchesSinkResponse ? .readableOrWritable : .writable, urgency: .bulk)
    } catch {
      throw .sink(error)
    }
    return watchesSinkResponse ? try checkForResponse(to: sink) : .quiet
  }

  /// Waits for the source. Returns how the run ends, or nil if it continues.
  private func pause(
    for body: inout BodyReader, in source: inout Stream, _ sink: borrowing Stream
  ) async throws(PumpError) -> End? {
    let began = Instant.now
    let heard: SinkStatus
    do throws(PumpError) { heard = try await wait(for: &body, in: &source, orSink: sink) } catch {
      sourceMeter?.recordWait(since: began)
      throw error
    }
    if heard == .responded { return .sinkResponded }
    return sourceMeter?.recordWait(since: began).map(isSourceTooSlow) == true ? .sourceTooSlow : nil
  }

  private func wait(
    for body: inout BodyReader, in source: inout Stream, orSink sink: borrowing Stream
  ) async throws(PumpError) -> SinkStatus {
    guard watchesSinkResponse, !body.isSuppliedInProcess else {
      do throws(BodyError) { try await body.wait(in: &source, until: stallMax.map { .after($0) }) } catch {
        throw .source(error)
      }
      // A sink that knows the length may respond before the supplier has reported the end of the body.
      if body.isComplete, !framesChunks { return .quiet }
      return watchesSinkResponse ? try checkForResponse(to: sink) : .quiet
    }
    do throws(StreamError) { try await source.waitReadable(or: sink, urgency: .bulk) } catch {
      throw .source(.stream(error))
    }
    return try checkForResponse(to: sink)
  }

  private func checkForResponse(to sink: borrowing Stream) throws(PumpError) -> SinkStatus {
    do throws(StreamError) { return try sink.peek() ? .responded : .quiet } catch { return try handleSinkError(error) }
  }

  /// Treats an error of a watched sink as a possible early response, because the sink may have responded before it
  /// closed the connection. A TCP timeout is thrown instead.
  private func handleSinkError(_ error: StreamError) throws(PumpError) -> SinkStatus {
    guard watchesSinkResponse else { throw .sink(error) }
    if case .failed(let cause) = error, cause.isTimeout { throw .sink(.timedOut) }
    return .responded
  }

  private func check(_ byteCount: Int, isComplete: Bool) throws(PumpError) {
    guard let sizeCheck else { return }
    do throws(Failure) {
      try isComplete ? sizeCheck.checkComplete(byteCount) : sizeCheck.check(byteCount)
    } catch {
      throw .refused(error)
    }
  }
}

/// Why a pump failed, distinguished by the side that caused the failure.
package enum PumpError: Error {
  /// The body could not be read to its end.
  case source(BodyError)
  /// Bytes that were read from the source could not be sent to the sink.
  case sink(StreamError)
  /// The body's size differs from the declared size or exceeds the limit.
  case refused(Failure)
}
