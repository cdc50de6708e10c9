import KVCore
import KVHTTP
import KVLinux

extension BodyBroadcaster {
  /// One destination of a `BodyBroadcaster`. It owns its stream until `release` is called.
  package final class Sink {
    private var stream: Stream?
    private var outbox: Outbox
    private var lag = SinkLagTracker()
    private let meter: WaitMeter?
    private let holdMax: (Duration) -> Duration?
    /// Whether the sink was dropped, because it failed, responded early or was too slow.
    package private(set) var isDropped = false
    /// Whether the sink receives no bytes yet because `join` has not been called. It still counts as a remaining sink.
    package private(set) var isWaiting: Bool
    /// Whether the sink starts only at `join`. Its body is then chunked even if those of the other sinks are not.
    private let joinsLate: Bool
    /// The bytes to send before the next chunk header.
    private var pendingFraming: [UInt8] = []
    /// How many bytes of the current chunk are still to come.
    private var chunkRestBytes = 0

    /// Wraps a connection that is ready for the body. With a `meter`, `holdMax` may limit the total time for which this
    /// sink delays the others, given the time that the transfer has taken apart from those delays. A sink that
    /// `joinsLate` receives nothing until `join` is called.
    package init(
      _ stream: consuming Stream, pipes: PipePool?, meter: WaitMeter? = nil, joinsLate: Bool = false,
      holdMax: @escaping (Duration) -> Duration? = { _ in nil }
    ) {
      (self.meter, self.holdMax, self.joinsLate, isWaiting) = (meter, holdMax, joinsLate, joinsLate)
      self.stream = consume stream
      outbox = Outbox(pipes: pipes)
    }

    /// Makes a late sink receive all further bytes, preceded by `chunks`, which must be complete encoded chunks.
    package func join(after chunks: [UInt8]) { (isWaiting, pendingFraming) = (false, chunks) }

    /// Returns the framing to send before a piece. If the remaining length is known, a single chunk covers all of it.
    func framing(ofPiece byteCount: Int, restBytes: Int?, isChunked: Bool) -> [UInt8] {
      guard isChunked || joinsLate else { return [] }
      defer { chunkRestBytes -= byteCount }
      guard chunkRestBytes == 0 else { return [] }
      chunkRestBytes = restBytes ?? byteCount
      return exchange(&pendingFraming, with: ChunkHead.chunkEnd) + ChunkHead.encoded(byteCount: chunkRestBytes)
    }

    func sendEnd(trailers: HTTPFields, isChunked: Bool) {
      if isChunked || joinsLate { (pendingFraming + ChunkHead.lastChunk(with: trailers)).withBytes { send([], $0) } }
    }

    /// Returns the stream to the caller. Call it only once.
    package func release() -> Stream {
      guard let stream = stream.take() else { preconditionFailure("a sink was released twice") }
      return stream
    }

    /// Drops the sink if it responds before it has received the whole body, which can only be a refusal.
    func dropIfResponded() {
      if !isDropped, stream?.hasPendingInput == true { drop() }
    }

    /// Drops the sink, and discards its buffered bytes so that its pipe no longer counts against the pool.
    private func drop() {
      isDropped = true
      outbox = Outbox(pipes: nil)
    }

    /// Sends as much of a piece as the socket accepts, and buffers the rest.
    func send(_ framing: [UInt8], _ bytes: RawSpan) {
      guard !isDropped, let taken = stream.take() else { return }
      do throws(StreamError) { try outbox.send(framing, bytes, on: taken) } catch { drop() }
      stream = consume taken
    }

    /// Duplicates the pipe's contents and sends as much as the socket accepts. Returns false if the piece must be
    /// copied instead.
    func send(_ framing: [UInt8], sharing pipe: borrowing Pipe) -> Bool {
      guard !isDropped, let taken = stream.take() else { return true }
      let isShared = taken.canSpliceOutput && outbox.share(pipe, framing: framing)
      if isShared {
        do throws(StreamError) { try outbox.flush(on: taken) } catch { drop() }
      }
      stream = consume taken
      return isShared
    }

    func count(_ byteCount: Int) { meter?.recordTransfer(byteCount) }

    /// Returns the time limit for the next wait.
    private func waitMax(_ patience: StallLimit, at now: Instant) -> Duration {
      guard let held = meter?.total, let holdMax = holdMax(now.since(patience.began) - held) else {
        return patience.lagMax
      }
      return min(patience.lagMax, holdMax - held)
    }

    /// Whether the sink has buffered bytes that its socket has not accepted yet.
    var isBehind: Bool { !isDropped && !outbox.isEmpty }

    /// Sends all buffered bytes, waiting as needed. Drops the sink if it fails or exceeds the limits of `patience`.
    func flush(_ patience: StallLimit?) async {
      guard isBehind, let taken = stream.take() else { return }
      do throws(StreamError) {
        try outbox.flush(on: taken)
        while !outbox.isEmpty {
          let began = Instant.now
          let waitMax = patience.map { self.waitMax($0, at: began) }
          if let waitMax, waitMax <= .zero { throw .timedOut }
          defer { meter?.recordWait(since: began) }
          try await taken.wait(.writable, until: waitMax.map(began.advanced), urgency: .bulk)
          try outbox.flush(on: taken)
          guard let patience else { continue }
          let now = Instant.now
          if patience.isAlone { lag.recordWait(now.since(began)) }
          let elapsed = now.since(patience.began)
          if lag.isTooSlow(of: patience.byteCount, in: elapsed, lagMax: patience.lagMax) { throw .timedOut }
        }
      } catch {
        drop()
      }
      stream = consume taken
    }
  }

  /// The inputs for deciding whether a slow sink has delayed the others for too long.
  struct StallLimit {
    /// The limit on a single wait, and on the total delay that `SinkLagTracker` tolerates.
    let lagMax: Duration
    /// Whether this is the only sink that the transfer is waiting for.
    let isAlone: Bool
    /// When the transfer began, and how many bytes it has moved since then.
    let began: Instant
    let byteCount: Int
  }
}
