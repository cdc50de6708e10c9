import Synchronization

/// A bounded FIFO queue that passes jobs from one producer task to several consumers. The producer waits while the
/// queue is full.
final class JobQueue<Job: Sendable>: Sendable {
  /// The queued jobs and the waiting tasks.
  private struct State {
    var jobs: [Job] = []
    var hasBegun = false
    var isFinished = false
    var waitingConsumers: [CheckedContinuation<Job?, Never>] = []
    var waitingProducer: CheckedContinuation<Void, Never>?
  }

  private let capacity: Int
  private let state = Mutex(State())

  init(capacity: Int) { self.capacity = capacity }

  /// Whether a job has ever been added.
  var hasBegun: Bool { state.withLock { $0.hasBegun } }

  /// Adds a job. Only one task may add.
  func add(_ job: Job) async {
    let isFull = state.withLock { state in
      state.hasBegun = true
      if let taker = state.waitingConsumers.popLast() {
        taker.resume(returning: job)
        return false
      }
      state.jobs.append(job)
      return state.jobs.count >= capacity
    }
    guard isFull else { return }
    await withCheckedContinuation { continuation in
      state.withLock { state in
        if state.jobs.count < capacity { continuation.resume() } else { state.waitingProducer = continuation }
      }
    }
  }

  /// Waits for the next job. Returns nil once the queue is finished and empty.
  func next() async -> Job? {
    await withCheckedContinuation { continuation in
      state.withLock { state in
        guard state.jobs.isEmpty else {
          continuation.resume(returning: state.jobs.removeFirst())
          if let giver = state.waitingProducer {
            state.waitingProducer = nil
            giver.resume()
          }
          return
        }
        if state.isFinished { continuation.resume(returning: nil) } else { state.waitingConsumers.append(continuation) }
      }
    }
  }

  /// Signals that no more jobs will be added.
  func finish() {
    state.withLock { state in
      state.isFinished = true
      for taker in state.waitingConsumers { taker.resume(returning: nil) }
      state.waitingConsumers = []
    }
  }
}
