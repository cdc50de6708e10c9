import KVCore
import KVHTTP
import KVLinux

/// Tracks a message body within a stream, for any framing. The reader reports how many of the next bytes belong to the
/// body; the caller transfers them and reports the result to `advance`.
package struct BodyReader: Sendable {
  /// The kind of input that comes next in the stream.
  package enum Step: Equatable, Sendable {
    /// Body data. Up to `bytesMax` bytes may be transferred, although they may not have arrived yet.
    case data(bytesMax: Int)
    /// More input is needed, so the caller must wait until the stream is readable.
    case wouldBlock
    /// The body has ended. Any further bytes belong to another message.
    case complete
  }

  /// The next event of a body that this process supplies itself.
  package enum SupplierEvent {
    case bytes(ArraySlice<UInt8>)
    case end
    /// The supplier failed, so the body is incomplete.
    case failed
  }

  /// The closure that supplies a body. It is safe to send, because a supplied body is only lent `inout` for one call
  /// and therefore stays with the supplying task.
  private struct Supplier: @unchecked Sendable { let next: () async -> SupplierEvent }

  /// The body's framing and the position within it.
  private enum State {
    case supplied(Supplier)
    case length(remaining: Int)
    case untilEnd
    case exactly(remaining: Int)
    case chunked(ChunkedDecoder)
    case complete
  }

  /// The number of bytes to read ahead when looking for a chunk header.
  private static let framingReadBytes = 16 * 1024

  private var state: State
  /// Whether the limit set by `pause(after:)` has been reached and the body has more data.
  package private(set) var isPaused = false
  /// The raw trailer lines that followed the last chunk.
  package private(set) var trailerLines: [UInt8] = []
  private var bytesBeforePause = Int.max

  /// Starts reading a body with the given framing.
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

  /// Starts reading a body that `next` supplies. Its stream has no socket and only holds the current piece. The reader
  /// must not leave the calling task.
  package init(suppliedBy next: @escaping () async -> SupplierEvent) { state = .supplied(Supplier(next: next)) }

  /// Whether this process supplies the bytes.
  package var isSuppliedInProcess: Bool { if case .supplied = state { true } else { false } }

  /// Waits until more of the body is available, by default for up to the stream's idle timeout.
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
    case .failed: throw .truncated
    }
  }

  /// Whether the body has ended or the reader is paused.
  package var isComplete: Bool {
    if case .complete = state { true } else { isPaused }
  }

  /// Makes a longer body appear to end after `byteCount` more bytes, until `resume` is called.
  package mutating func pause(after byteCount: Int) { bytesBeforePause = byteCount }

  /// Removes the limit set by `pause(after:)`.
  package mutating func resume() { (bytesBeforePause, isPaused) = (.max, false) }

  /// The number of bytes that remain of the declared length, or 0 if the length is unknown.
  package var announcedBytes: Int {
    switch state {
    case .length(let remaining), .exactly(let remaining): max(remaining, 0)
    case .untilEnd, .chunked, .supplied, .complete: 0
    }
  }

  /// Returns the next step, after consuming any framing that precedes it.
  package mutating func next(in stream: inout Stream) throws(BodyError) -> Step {
    guard bytesBeforePause > 0 else {
      let step = try nextConfirmingData(in: &stream)
      guard case .data = step else { return step }
      isPaused = true
      return .complete
    }
    let step = try nextByFraming(in: &stream)
    guard case .data(let bytesMax) = step else { return step }
    return .data(bytesMax: min(bytesMax, bytesBeforePause))
  }

  /// Like `next`, but returns `.data` only if a byte of the body has actually arrived.
  package mutating func nextConfirmingData(in stream: inout Stream) throws(BodyError) -> Step {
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
      return remaining > 0 ? .data(bytesMax: remaining + 1) : try checkForExcess(in: &stream)
    case .chunked(var decoder):
      let step = try Self.next(&decoder, in: &stream)
      if step == .complete { trailerLines = decoder.trailerLines }
      state = step == .complete ? .complete : .chunked(decoder)
      return step
    }
  }

  /// Records the result of a transfer. The end of the stream completes the body only if the framing allows that, and is
  /// an error otherwise.
  package mutating func advance(_ result: TransferResult) throws(BodyError) {
    if case .moved(let count) = result, bytesBeforePause != .max { bytesBeforePause -= count }
    switch (result, state) {
    case (.wouldBlock, _): return
    case (.end, .untilEnd), (.end, .exactly): state = .complete
    case (.end, _): throw .truncated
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

  /// Passes the next available body bytes to `consume` and returns their number. Returns nil if the caller must wait,
  /// and 0 at the end of the body.
  @inline(__always)
  package mutating func consumeAvailable(
    from stream: inout Stream, at offset: Int = 0, bytesMax limit: Int = .max, to consume: (RawSpan) -> Void
  ) throws(BodyError) -> Int? {
    switch try next(in: &stream) {
    case .complete: return 0
    case .wouldBlock: return nil
    case .data(let dueBytes):
      let bytesMax = min(dueBytes, limit)
      let result: TransferResult
      do throws(StreamError) {
        // The search for a chunk's header has read ahead into its data.
        if case .chunked = state, !stream.unread.isEmpty, stream.unread.count < min(bytesMax, ThreadBuffer.pieceBytes) {
          result = try stream.consumeUnreadWithMore(bytesMax: bytesMax, at: offset, to: consume)
        } else {
          result = try stream.consumeAvailable(bytesMax: bytesMax, at: offset, to: consume)
        }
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

  /// How long to wait, after the last declared byte, for the end of the stream or an excess byte. Most clients send
  /// either at once; this allows for one TCP retransmission on a local network.
  package static let endOfStreamTimeout = Duration.milliseconds(250)

  /// Checks whether more bytes follow the declared length, which happens if a file grows while it is being sent. A body
  /// that has reached its length is complete even without an end of stream, because some clients cannot signal one.
  private mutating func checkForExcess(in stream: inout Stream) throws(BodyError) -> Step {
    if !stream.unread.isEmpty { return .data(bytesMax: 1) }
    var result = TransferResult.end
    do throws(StreamError) { result = try stream.fetch(bytesMax: 1) } catch {
      guard case .tls(let reason) = error, reason.isMissingCloseNotify else { throw .stream(error) }
    }
    let deadline = stream.optionalInputDeadline ?? .after(Self.endOfStreamTimeout)
    if result == .wouldBlock, Instant.now < deadline {
      stream.optionalInputDeadline = deadline
      return .wouldBlock
    }
    stream.optionalInputDeadline = nil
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
        if result == .end { throw .truncated }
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
  case truncated
  /// The chunked framing violates RFC 9112 section 7.1.
  case malformed(HTTPSyntaxError)
}
