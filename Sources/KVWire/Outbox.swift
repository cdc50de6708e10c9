import KVLinux

/// The output that is pending on a stream: first the bytes that the socket did not accept, then the contents of a pipe.
/// An outbox holds memory or a pipe only while there is something to send.
struct Outbox: ~Copyable {
  private let pipes: PipePool?
  private var pending: ArraySlice<UInt8> = []
  private var pipe: Pipe?

  init(pipes: PipePool?) { self.pipes = pipes }

  /// Whether everything has been sent.
  var isEmpty: Bool { pending.isEmpty && pipe == nil }

  /// Sends the framing and then the bytes, as far as the socket accepts them, and keeps the rest. The outbox must be
  /// empty.
  mutating func send(_ framing: [UInt8], _ bytes: RawSpan, on sink: borrowing Stream) throws(StreamError) {
    precondition(isEmpty, "a piece is sent before the one ahead of it has gone")
    var sent = 0
    if case .moved(let count) = try sink.sendNow(framing, bytes) { sent = count }
    guard sent < framing.count + bytes.byteCount else { return }
    var rest = Array(framing.dropFirst(sent))
    rest.append(copying: bytes.extracting(max(sent - framing.count, 0)..<bytes.byteCount))
    pending = rest[...]
  }

  /// Splices received bytes from `source` into a pipe, to be sent after their framing. Returns nil if no pipe is
  /// available.
  mutating func splice(
    from source: borrowing Stream, bytesMax: Int, framing: (Int) -> [UInt8]
  ) throws(StreamError) -> TransferResult? {
    precondition(isEmpty, "a piece is sent before the one ahead of it has gone")
    guard let pipes, var pipe = pipes.borrow() else { return nil }
    let result: TransferResult
    do throws(StreamError) {
      result = try source.fill(&pipe, bytesMax: bytesMax)
    } catch {
      pipes.put(pipe)
      throw error
    }
    guard case .moved(let count) = result else {
      pipes.put(pipe)
      return result
    }
    pending = framing(count)[...]
    self.pipe = consume pipe
    return result
  }

  /// Sends as much of the pending output as the socket accepts, without waiting.
  mutating func flush(on sink: borrowing Stream) throws(StreamError) {
    while !pending.isEmpty {
      guard case .moved(let count) = try sink.sendNow(pending, more: pipe != nil) else { return }
      pending = pending.dropFirst(count)
    }
    guard var pipe = pipe.take() else { return }
    var result = TransferResult.wouldBlock
    repeat {
      do throws(StreamError) {
        result = try sink.drain(&pipe)
      } catch {
        pipes?.put(pipe)
        throw error
      }
    } while pipe.byteCount > 0 && result != .wouldBlock
    if pipe.byteCount == 0 { pipes?.put(pipe) } else { self.pipe = consume pipe }
  }

  deinit {
    // A remaining pipe still holds bytes, so it is closed instead of being returned to the pool.
    if pipe != nil { pipes?.recordDiscardedPipe() }
  }
}
