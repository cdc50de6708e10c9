import KVCore
import KVHTTP
import Synchronization

/// A queue of files that are hashed while they are being written, with the workers that hash them.
///
/// Workers read the bytes back from the page cache, so a transfer holds no buffer. If more files are waiting than there
/// are workers, one worker hashes several files at once, provided that the algorithm has SIMD lanes.
final class DigestQueue: Sendable {
  /// The computation of one digest of one file.
  ///
  /// A job is safe to share: its variables are accessed only under the queue's lock, and its digest only by the worker
  /// that has dequeued the job, or by the writer after the last piece.
  final class Job: @unchecked Sendable {
    let digest: BodyDigest
    /// The bytes to hash. Like the digest, they belong to the worker. Nil once the job has been dropped.
    fileprivate var source: DigestSource?
    /// How far the writer may be ahead of the hashing.
    fileprivate var leadBytes = unhashedBytesMax
    /// The offsets of the bytes that have been written but not yet hashed.
    fileprivate var pending = 0..<0
    fileprivate var isComplete = false
    /// Whether the job is queued or being processed by a worker.
    fileprivate var isActive = false
    fileprivate var isCancelled = false
    fileprivate var failure: SystemError?
    fileprivate var writer: CheckedContinuation<Void, Never>?

    init(_ algorithm: StatedDigest.Algorithm, of source: DigestSource) {
      (digest, self.source) = (BodyDigest(algorithm), source)
    }

    fileprivate var hasWork: Bool { failure == nil && !isCancelled && pending.count >= (isComplete ? 1 : pieceBytes) }

    /// Returns whether the writer must wait: it is more than `leadBytes` ahead, or the file is complete but not fully
    /// hashed.
    fileprivate func blocksWriter(leadBytes: Int) -> Bool { hasWork && (isComplete || pending.count > leadBytes) }
  }

  private struct State {
    var ready: [Job] = []
    /// The number of jobs that are queued or being processed.
    var activeCount = 0
    var workerCount = 0
  }

  /// The range of a job's file that a worker hashes in one step.
  private struct Piece {
    let job: Job
    let offsets: Range<Int>
    var failure: SystemError?
  }

  /// The size of a piece, chosen so that the pieces of all lanes fit in one core's cache.
  static let pieceBytes = 64 << 10
  /// How far a writer may be ahead of the hashing. The limit ensures that the pages are still cached when they are
  /// hashed, and that the wait after the last byte is short.
  static let unhashedBytesMax = 8 << 20

  private let threads: IOExecutor
  private let workersMax: Int
  private let laneCount: Int
  private let state = Mutex(State())

  init(on threads: IOExecutor, workersMax: Int, laneCount: Int) {
    (self.threads, self.workersMax, self.laneCount) = (threads, workersMax, laneCount)
  }

  /// Records the file's current length and queues the job if it has work. Returns whether the writer must call `wait`.
  func advance(_ job: Job, to byteCount: Int, leadBytes: Int, isComplete: Bool) -> Bool {
    state.withLock { state in
      (job.pending, job.isComplete) = (job.pending.lowerBound..<byteCount, isComplete)
      job.leadBytes = min(leadBytes, Self.unhashedBytesMax)
      if job.hasWork, !job.isActive {
        job.isActive = true
        state.activeCount += 1
        state.ready.append(job)
      }
      addWorker(&state)
      return job.blocksWriter(leadBytes: job.leadBytes)
    }
  }

  /// Waits until a complete file is fully hashed, or until the lead of an incomplete file's writer is at most half of
  /// its limit.
  nonisolated(nonsending) func wait(for job: Job) async {
    await withCheckedContinuation { writer in
      let isHeld = state.withLock { _ in
        if job.blocksWriter(leadBytes: job.leadBytes / 2) { job.writer = writer }
        return job.writer != nil
      }
      if !isHeld { writer.resume() }
    }
  }

  /// Returns the digest. The file must be complete, and `wait` must have returned if it was required.
  func result(of job: Job) throws(SystemError) -> StatedDigest {
    if let failure = state.withLock({ _ in job.failure }) { throw failure }
    return job.digest.result
  }

  func hashedByteCount(of job: Job) -> Int { state.withLock { _ in job.pending.lowerBound } }

  /// Cancels a job. It is dropped after its next piece.
  func cancel(_ job: Job) { state.withLock { _ in job.isCancelled = true } }

  private func addWorker(_ state: inout State) {
    guard !state.ready.isEmpty, state.workerCount < workersMax else { return }
    state.workerCount += 1
    Task(executorPreference: threads) { self.work() }
  }

  private func deactivate(_ job: Job, _ state: inout State) {
    job.isActive = false
    state.activeCount -= 1
    guard job.isCancelled else { return }
    // The last close of a deleted file blocks until its space is freed. A separate task closes the file, so that other
    // jobs are not delayed.
    let source = Handoff(job.source.take())
    Task(executorPreference: threads) { _ = source.take() }
  }

  private func work() {
    var pieces = next(after: [])
    while let byteCount = pieces.first?.offsets.count {
      ThreadBuffer.withBytes { buffer in
        for lane in pieces.indices {
          do throws(SystemError) {
            try pieces[lane].job.source?.read(pieces[lane].offsets, into: &buffer, from: lane * byteCount)
          } catch {
            pieces[lane].failure = error
          }
        }
        BodyDigest.update(pieces.map(\.job.digest), buffer.bytes, each: byteCount)
      }
      pieces = next(after: pieces)
    }
  }

  /// Records the finished pieces, requeues their jobs, and returns the next pieces, which all have the same length. If
  /// the result is empty, the worker must exit.
  private func next(after done: [Piece]) -> [Piece] {
    var writers: [CheckedContinuation<Void, Never>] = []
    defer { for writer in writers { writer.resume() } }
    return state.withLock { state in
      for piece in done {
        let job = piece.job
        (job.pending, job.failure) = (piece.offsets.upperBound..<job.pending.upperBound, piece.failure)
        if job.hasWork { state.ready.append(job) } else { deactivate(job, &state) }
        if !job.blocksWriter(leadBytes: job.leadBytes / 2), let writer = job.writer.take() {
          writers.append(writer)
        }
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
