import Synchronization

/// Runs background jobs with limited concurrency for each key. Further jobs with the same key wait in order.
final class TaskQueues<Key: Hashable & Sendable>: Sendable {
  private struct Queue {
    var runningCount = 0
    var waiting: [BackgroundTasks.Job] = []
  }

  private let runningMax: Int
  private let waitingMax: Int
  private let backgroundTasks: BackgroundTasks
  private let queues = Mutex<[Key: Queue]>([:])

  init(runningMax: Int, waitingMax: Int, _ backgroundTasks: BackgroundTasks) {
    (self.runningMax, self.waitingMax, self.backgroundTasks) = (runningMax, waitingMax, backgroundTasks)
  }

  /// Starts or queues a job. Returns false if the key's queue is full or the node is stopping.
  func add(to key: Key, _ errand: @escaping BackgroundTasks.Job) -> Bool {
    let (isTaken, startsNow) = queues.withLock { queues in
      if queues[key]?.runningCount ?? 0 < runningMax {
        queues[key, default: Queue()].runningCount += 1
        return (true, true)
      }
      guard queues[key]?.waiting.count ?? 0 < waitingMax else { return (false, false) }
      queues[key]?.waiting.append(errand)
      return (true, false)
    }
    guard startsNow else { return isTaken }
    return backgroundTasks.spawn { [self] in
      await errand()
      while let next = next(of: key) { await next() }
    }
  }

  private func next(of key: Key) -> BackgroundTasks.Job? {
    queues.withLock { queues in
      if queues[key]?.waiting.isEmpty == false { return queues[key]?.waiting.removeFirst() }
      queues[key]?.runningCount -= 1
      if queues[key]?.runningCount == 0 { queues[key] = nil }
      return nil
    }
  }
}
