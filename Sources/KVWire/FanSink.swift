import KVCore
import KVHTTP
import KVLinux

extension Fan {
  /// A stream that takes part. It belongs to the fan until it is released.
  package final class Sink {
    private var stream: Stream?
    private var outbox: Outbox
    private var lag = Lag()
    private let meter: WaitMeter?
    private let holdMax: (Duration) -> Duration?
    /// Whether it was left out.
    package private(set) var isLeftOut = false
    /// Whether it gets no bytes yet. It counts among those that remain all the same.
    package private(set) var isWaiting: Bool
    /// Whether its body is in chunks even if those of the others are not.
    private let joinsLate: Bool
    /// Framing that goes out ahead of the next chunk.
    private var lead: [UInt8] = []
    /// How many bytes of the current chunk are still to come.
    private var chunkRestBytes = 0

    /// A connection that waits for the body. If it has a meter, `holdMax` may limit for how long it holds up the others in all,
    /// given the time that they have needed so far. One that `joinsLate` gets nothing before `join`.
    package init(
      _ stream: consuming Stream, pipes: PipePool?, meter: WaitMeter? = nil, joinsLate: Bool = false,
      holdMax: @escaping (Duration) -> Duration? = { _ in nil }
    ) {
      (self.meter, self.holdMax, self.joinsLate, isWaiting) = (meter, holdMax, joinsLate, joinsLate)
      self.stream = consume stream
      outbox = Outbox(pipes: pipes)
    }

    /// Has it get all bytes from now on, after these whole chunks.
    package func join(after chunks: [UInt8]) { (isWaiting, lead) = (false, chunks) }

    /// What goes out ahead of a piece. If it is known how many bytes are left, one chunk holds them all.
    func framing(ofPiece byteCount: Int, restBytes: Int?, isChunked: Bool) -> [UInt8] {
      guard isChunked || joinsLate else { return [] }
      defer { chunkRestBytes -= byteCount }
      guard chunkRestBytes == 0 else { return [] }
      chunkRestBytes = restBytes ?? byteCount
      return exchange(&lead, with: ChunkHead.chunkEnd) + ChunkHead.encoded(byteCount: chunkRestBytes)
    }

    func sendEnd(trailers: HTTPFields, isChunked: Bool) {
      if isChunked || joinsLate { (lead + ChunkHead.lastChunk(with: trailers)).withBytes { send([], $0) } }
    }

    /// Gives the stream back.
    package func release() -> Stream {
      guard let stream = stream.take() else { preconditionFailure("a sink was released twice") }
      return stream
    }

    /// Leaves it out if it has something to say before it has all: that can only be that it takes no more.
    func heed() {
      if !isLeftOut, stream?.hasArrived == true { leaveOut() }
    }

    /// What it holds is of no use any more, and the pipe may be of use to others.
    private func leaveOut() {
      isLeftOut = true
      outbox = Outbox(pipes: nil)
    }

    /// Sends a piece as far as the kernel takes it.
    func send(_ framing: [UInt8], _ bytes: RawSpan) {
      guard !isLeftOut, let taken = stream.take() else { return }
      do throws(StreamError) { try outbox.send(framing, bytes, on: taken) } catch { leaveOut() }
      stream = consume taken
    }

    /// Sends what a pipe holds as well, as far as the kernel takes it; false if it has to be copied.
    func send(_ framing: [UInt8], sharing pipe: borrowing Pipe) -> Bool {
      guard !isLeftOut, let taken = stream.take() else { return true }
      let isShared = taken.drainsPipes && outbox.share(pipe, framing: framing)
      if isShared {
        do throws(StreamError) { try outbox.flush(on: taken) } catch { leaveOut() }
      }
      stream = consume taken
      return isShared
    }

    func count(_ byteCount: Int) { meter?.moved(byteCount) }

    /// How long the next wait may take.
    private func waitMax(_ patience: Patience, at now: Instant) -> Duration {
      guard let held = meter?.total, let holdMax = holdMax(now.since(patience.began) - held) else {
        return patience.lagMax
      }
      return min(patience.lagMax, holdMax - held)
    }

    /// Whether it has yet to take what it was sent.
    var isBehind: Bool { !isLeftOut && !outbox.isEmpty }

    /// Sends what is left, waiting as often as needed. Where it can be left out, only as long as its patience lasts.
    func flush(_ patience: Patience?) async {
      guard isBehind, let taken = stream.take() else { return }
      do throws(StreamError) {
        try outbox.flush(on: taken)
        while !outbox.isEmpty {
          let began = Instant.now
          let waitMax = patience.map { self.waitMax($0, at: began) }
          if let waitMax, waitMax <= .zero { throw .timedOut }
          defer { meter?.waited(since: began) }
          try await taken.wait(.writable, until: waitMax.map(began.advanced), urgency: .bulk)
          try outbox.flush(on: taken)
          guard let patience else { continue }
          let now = Instant.now
          if patience.isAlone { lag.waited(now.since(began)) }
          let elapsed = now.since(patience.began)
          if lag.isTooMuch(of: patience.byteCount, in: elapsed, lagMax: patience.lagMax) { throw .timedOut }
        }
      } catch {
        leaveOut()
      }
      stream = consume taken
    }
  }

  /// How long one sink may hold up the others.
  struct Patience {
    /// For how long without taking anything, or in all.
    let lagMax: Duration
    /// Whether it is the only one that the others wait for.
    let isAlone: Bool
    /// Since when, and how many bytes have been moved since.
    let began: Instant
    let byteCount: Int
  }
}
