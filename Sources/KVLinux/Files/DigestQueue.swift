import KVCore
import KVHTTP
import Synchronization

/// A queue of files that are hashed while they grow, and the workers that do it.
///
/// Workers read the bytes back from the page cache, so a transfer holds no buffer. If more files wait than there are workers, one
/// worker hashes several at once, as far as the algorithm has lanes for them.
final class DigestQueue: Sendable {
  /// One digest of one file.
  ///
  /// Safe to share: the variables are used only under the queue's lock, and the digest only by the one worker that has taken the job
  /// from the queue, or by the writer after the last piece.
  final class Job: @unchecked Sendable {
    let digest: BodyDigest
    /// Belongs to the worker, as the digest does. Nil once the job is dropped.
    fileprivate var source: SharedFile?
    /// The bytes that are written, and not yet hashed.
    fileprivate var pending = 0..<0
    fileprivate var isComplete = false
    /// Whether it is in the queue, or with a worker.
    fileprivate var isActive = false
    fileprivate var isCancelled = false
    fileprivate var failure: SystemError?
    fileprivate var writer: CheckedContinuation<Void, Never>?

    init(_ algorithm: StatedDigest.Algorithm, of source: SharedFile) {
      (digest, self.source) = (BodyDigest(algorithm), source)
    }

    fileprivate var hasWork: Bool { failure == nil && !isCancelled && pending.count >= (isComplete ? 1 : pieceBytes) }

    /// Whether the writer has to wait if it may be so far ahead.
    fileprivate func holdsWriter(leadBytes: Int) -> Bool { hasWork && (isComplete || pending.count > leadBytes) }
  }

  private struct State {
    var ready: [Job] = []
    /// How many jobs are ready, or with a worker.
    var activeCount = 0
    var workerCount = 0
  }

  private struct Piece {
    let job: Job
    let offsets: Range<Int>
    var failure: SystemError?
  }

  /// The pieces of all lanes fit in a core's cache.
  static let pieceBytes = 64 << 10
  /// How far a writer may be ahead. So the pages are still cached, and the wait after the last byte is short.
  static let leadBytesMax = 8 << 20

  private let threads: IOExecutor
  private let workersMax: Int
  private let laneCount: Int
  private let state = Mutex(State())

  init(on threads: IOExecutor, workersMax: Int, laneCount: Int) {
    (self.threads, self.workersMax, self.laneCount) = (threads, workersMax, laneCount)
  }

  /// Says how long the file is by now. Returns whether the writer has to `wait`.
  func advance(_ job: Job, to byteCount: Int, isComplete: Bool) -> Bool {
    state.withLock { state in
      (job.pending, job.isComplete) = (job.pending.lowerBound..<byteCount, isComplete)
      if job.hasWork, !job.isActive {
        job.isActive = true
        state.activeCount += 1
        state.ready.append(job)
      }
      addWorker(&state)
      return job.holdsWriter(leadBytes: Self.leadBytesMax)
    }
  }

  /// Waits until all of a complete file is hashed, or else until the writer's lead has halved.
  nonisolated(nonsending) func wait(for job: Job) async {
    await withCheckedContinuation { writer in
      let isHeld = state.withLock { _ in
        if job.holdsWriter(leadBytes: Self.leadBytesMax / 2) { job.writer = writer }
        return job.writer != nil
      }
      if !isHeld { writer.resume() }
    }
  }

  /// The digest of a complete file that has been waited for.
  func result(of job: Job) throws(SystemError) -> StatedDigest {
    if let failure = state.withLock({ _ in job.failure }) { throw failure }
    return job.digest.result
  }

  /// Has a job dropped after its next piece.
  func cancel(_ job: Job) { state.withLock { _ in job.isCancelled = true } }

  private func addWorker(_ state: inout State) {
    guard !state.ready.isEmpty, state.workerCount < workersMax else { return }
    state.workerCount += 1
    Task(executorPreference: threads) { self.work() }
  }

  private func rest(_ job: Job, _ state: inout State) {
    job.isActive = false
    state.activeCount -= 1
    guard job.isCancelled else { return }
    // The last to close a removed file waits until its space is free, and other jobs must not wait for that.
    let source = Handoff(job.source.take())
    Task(executorPreference: threads) { _ = source.take() }
  }

  private func work() {
    var pieces = next(after: [])
    while let byteCount = pieces.first?.offsets.count {
      ThreadBuffer.withBytes { buffer in
        for lane in pieces.indices {
          do throws(SystemError) {
            try pieces[lane].job.source?.file.read(pieces[lane].offsets, into: &buffer, from: lane * byteCount)
          } catch {
            pieces[lane].failure = error
          }
        }
        BodyDigest.update(pieces.map(\.job.digest), buffer.bytes, each: byteCount)
      }
      pieces = next(after: pieces)
    }
  }

  /// Puts jobs back, and takes the next pieces, all of one length. If there are none, the worker ends.
  private func next(after done: [Piece]) -> [Piece] {
    var writers: [CheckedContinuation<Void, Never>] = []
    defer { for writer in writers { writer.resume() } }
    return state.withLock { state in
      for piece in done {
        let job = piece.job
        (job.pending, job.failure) = (piece.offsets.upperBound..<job.pending.upperBound, piece.failure)
        if job.hasWork { state.ready.append(job) } else { rest(job, &state) }
        if !job.holdsWriter(leadBytes: Self.leadBytesMax / 2), let writer = job.writer.take() { writers.append(writer) }
      }
      let share = min(laneCount, (state.activeCount + workersMax - 1) / workersMax)
      let first = state.ready.prefix(share).map { Piece(job: $0, offsets: $0.pending.prefix(Self.pieceBytes)) }
      let pieces = Array(first.prefix { $0.offsets.count == first[0].offsets.count })
      state.ready.removeFirst(pieces.count)
      if pieces.isEmpty { state.workerCount -= 1 } else { addWorker(&state) }
      return pieces
    }
  }
}
