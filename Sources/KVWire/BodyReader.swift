import KVCore
import KVHTTP
import KVLinux

/// Follows a message's body through a stream, by whatever framing it has. It moves nothing itself: it says how many bytes are the
/// body's, and is told how many were moved.
package struct BodyReader: Sendable {
  /// What the next bytes are.
  package enum Step: Equatable, Sendable {
    /// The body's, as far as they have come: at most so many may be moved.
    case data(bytesMax: Int)
    /// Framing that has not come yet: the stream must become readable first.
    case wouldBlock
    /// Another message's: the body has ended as its framing says.
    case complete
  }

  /// What comes next of a body that this process supplies.
  package enum Supply {
    case bytes(ArraySlice<UInt8>)
    case end
    /// The body breaks off.
    case failed
  }

  /// Safe to send, since a supplied body is only lent `inout` for one call, and so stays with the task that supplies it.
  private struct Supplier: @unchecked Sendable { let next: () async -> Supply }

  private enum State {
    case supplied(Supplier)
    case length(remaining: Int)
    case untilEnd
    case exactly(remaining: Int)
    case chunked(ChunkedDecoder)
    case complete
  }

  /// How much is read ahead in search of a chunk's head.
  private static let framingReadBytes = 16 * 1024

  private var state: State
  /// Whether the body goes on behind the bytes that `pause(after:)` has allowed, which have all been moved.
  package private(set) var isPaused = false
  /// The lines of the fields after the last chunk.
  package private(set) var trailerLines: [UInt8] = []
  private var bytesBeforePause = Int.max

  /// Begins a body.
  package init(_ framing: BodyFraming) {
    state =
      switch framing {
      case .none: .complete
      case .length(let byteCount): byteCount == 0 ? .complete : .length(remaining: byteCount)
      case .untilEnd: .untilEnd
      case .exactly(let byteCount): .exactly(remaining: byteCount)
      case .chunked: .chunked(ChunkedDecoder())
      }
  }

  /// Begins a body that `next` supplies. Its stream has no socket, and only holds the piece that is being moved. The reader
  /// must not leave the calling task.
  package init(suppliedBy next: @escaping () async -> Supply) { state = .supplied(Supplier(next: next)) }

  /// Whether this process supplies the bytes.
  package var isSupplied: Bool { if case .supplied = state { true } else { false } }

  /// Waits until there is more of the body, by default within the stream's idle limit.
  nonisolated(nonsending) package mutating func wait(
    in stream: inout Stream, until deadline: Instant? = nil, by interrupter: Interrupter? = nil
  ) async throws(BodyError) {
    guard case .supplied(let supplier) = state else {
      do throws(StreamError) {
        return try await stream.wait(.readable, until: deadline, urgency: .bulk, by: interrupter)
      } catch {
        throw .stream(error)
      }
    }
    switch await supplier.next() {
    case .bytes(let bytes): stream.unread = bytes
    case .end: state = .complete
    case .failed: throw .brokenOff
    }
  }

  /// Whether the next byte of the stream belongs to another message, or the reader is paused.
  package var isComplete: Bool {
    if case .complete = state { true } else { isPaused }
  }

  /// Has a longer body seem to end after so many further bytes, until `resume`.
  package mutating func pause(after byteCount: Int) { bytesBeforePause = byteCount }

  /// Goes on to the real end of the body.
  package mutating func resume() { (bytesBeforePause, isPaused) = (.max, false) }

  /// How many bytes are still to come, as far as that is known.
  package var announcedBytes: Int {
    switch state {
    case .length(let remaining), .exactly(let remaining): max(remaining, 0)
    case .untilEnd, .chunked, .supplied, .complete: 0
    }
  }

  /// Tells what the next bytes are; framing ahead of them is taken off the stream.
  package mutating func next(in stream: inout Stream) throws(BodyError) -> Step {
    guard bytesBeforePause > 0 else {
      let step = try look(in: &stream)
      guard case .data = step else { return step }
      isPaused = true
      return .complete
    }
    let step = try nextByFraming(in: &stream)
    guard case .data(let bytesMax) = step else { return step }
    return .data(bytesMax: min(bytesMax, bytesBeforePause))
  }

  /// Like `next`, but says `.data` only if a byte of the body has arrived, whatever the framing lets one expect.
  package mutating func look(in stream: inout Stream) throws(BodyError) -> Step {
    let step = try nextByFraming(in: &stream)
    guard case .data = step, stream.unread.isEmpty else { return step }
    let result: TransferResult
    do throws(StreamError) { result = try stream.fetch(bytesMax: 1) } catch { throw .stream(error) }
    if case .moved = result { return step }
    try advance(result)
    return result == .end ? .complete : .wouldBlock
  }

  private mutating func nextByFraming(in stream: inout Stream) throws(BodyError) -> Step {
    switch state {
    case .complete: return .complete
    case .supplied: return stream.unread.isEmpty ? .wouldBlock : .data(bytesMax: stream.unread.count)
    case .untilEnd: return .data(bytesMax: .max)
    case .length(let remaining): return .data(bytesMax: remaining)
    case .exactly(let remaining):
      return remaining > 0 ? .data(bytesMax: remaining + 1) : try stepBehindLast(in: &stream)
    case .chunked(var decoder):
      let step = try Self.next(&decoder, in: &stream)
      if step == .complete { trailerLines = decoder.trailerLines }
      state = step == .complete ? .complete : .chunked(decoder)
      return step
    }
  }

  /// Says what moving the bytes came to; the end of the stream is the end of the body only where its framing says so.
  package mutating func advance(_ result: TransferResult) throws(BodyError) {
    if case .moved(let count) = result, bytesBeforePause != .max { bytesBeforePause -= count }
    switch (result, state) {
    case (.wouldBlock, _): return
    case (.end, .untilEnd), (.end, .exactly): state = .complete
    case (.end, _): throw .brokenOff
    case (.moved(let count), .length(let remaining)):
      precondition(count <= remaining, "more was moved than the body has")
      state = count == remaining ? .complete : .length(remaining: remaining - count)
    case (.moved(let count), .chunked(var decoder)):
      decoder.advance(dataBytes: count)
      state = .chunked(decoder)
    case (.moved, .untilEnd), (.moved, .supplied): return
    case (.moved(let count), .exactly(let remaining)): state = .exactly(remaining: remaining - count)
    case (.moved, .complete): preconditionFailure("bytes of another message were moved")
    }
  }

  /// Hands over the next bytes of the body, if some have arrived: nil if they must be waited for, 0 at its end.
  @inline(__always)
  package mutating func pass(
    from stream: inout Stream, at offset: Int = 0, bytesMax limit: Int = .max, to consume: (RawSpan) -> Void
  ) throws(BodyError) -> Int? {
    switch try next(in: &stream) {
    case .complete: return 0
    case .wouldBlock: return nil
    case .data(let bytesMax):
      let result: TransferResult
      do throws(StreamError) {
        result = try stream.pass(bytesMax: min(bytesMax, limit), at: offset, to: consume)
      } catch {
        throw .stream(error)
      }
      try advance(result)
      switch result {
      case .moved(let count): return count
      case .wouldBlock: return nil
      case .end: return 0
      }
    }
  }

  /// How long the end of the stream, or a byte too many, is waited for after the last byte that was stated. Most clients send
  /// either at once; this is as long as TCP needs on a local network to send once more what was lost.
  package static let endWait = Duration.milliseconds(250)

  /// Finds out whether more comes than was stated: a file may grow while it is sent. What is whole by its length needs no word
  /// that it has ended, since some clients cannot give it.
  private mutating func stepBehindLast(in stream: inout Stream) throws(BodyError) -> Step {
    if !stream.unread.isEmpty { return .data(bytesMax: 1) }
    var result = TransferResult.end
    do throws(StreamError) { result = try stream.fetch(bytesMax: 1) } catch {
      guard case .tls(let reason) = error, reason.isUnannouncedEnd else { throw .stream(error) }
    }
    let deadline = stream.silenceEnd ?? .after(Self.endWait)
    if result == .wouldBlock, Instant.now < deadline {
      stream.silenceEnd = deadline
      return .wouldBlock
    }
    stream.silenceEnd = nil
    if case .moved = result { return .data(bytesMax: 1) }
    state = .complete
    return .complete
  }

  private static func next(
    _ decoder: inout ChunkedDecoder, in stream: inout Stream
  ) throws(BodyError) -> Step {
    while true {
      let step: ChunkedDecoder.Step
      do throws(HTTPSyntaxError) { step = try decoder.next(stream.unread.span) } catch { throw .malformed(error) }
      switch step {
      case .data(let framingBytes, let remainingBytes):
        stream.dropUnread(framingBytes)
        return .data(bytesMax: remainingBytes)
      case .end(let framingBytes):
        stream.dropUnread(framingBytes)
        return .complete
      case .needMore(let framingBytes):
        stream.dropUnread(framingBytes)
        let result: TransferResult
        do throws(StreamError) { result = try stream.fetch(bytesMax: framingReadBytes) } catch { throw .stream(error) }
        if result == .end { throw .brokenOff }
        if result == .wouldBlock { return .wouldBlock }
      }
    }
  }
}

/// Why a body could not be read to its end.
package enum BodyError: Error, Equatable {
  /// The connection failed.
  case stream(StreamError)
  /// The stream ended before the body did.
  case brokenOff
  /// The framing is not what RFC 9112 section 7.1 says.
  case malformed(HTTPSyntaxError)
}
