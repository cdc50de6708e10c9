import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Batches of concurrent questions for one peer: a message costs more than many questions in it.
///
/// A question is sent at once while fewer than two messages are in flight; otherwise it joins the next batch. It never joins a message
/// that has been sent, whose answer may predate an acknowledged write. A slow message stops counting, so that the file it waits for
/// holds up no others.
final class Batcher<Question: Hashable & Sendable, Answer: Sendable>: Sendable {
  /// Called once, with nil if there is no answer.
  typealias Listener = @Sendable (Answer?) -> Void
  /// Sends a message and returns an answer for each question; nil if the peer gave none.
  typealias Sender = @Sendable ([Question]) async -> [Answer]?

  /// The questions that may share a message. Each executor has its own: to wake another thread costs more than a batch saves.
  struct Route: Hashable {
    private let name: String
    private let isOfAllDisks: Bool
    private let executor: ObjectIdentifier

    /// The route to the disk of that name, or to all disks of that host.
    init(to name: String, isOfAllDisks: Bool = false, from executor: IOExecutor) {
      (self.name, self.isOfAllDisks, self.executor) = (name, isOfAllDisks, ObjectIdentifier(executor))
    }
  }

  /// How many messages of a route may be in flight that are not slow yet, and how many in all.
  private static var promptMax: Int { 2 }
  private static var inFlightMax: Int { 16 }
  /// How many questions of a route may wait. Further ones get no answer.
  static var waitingMax: Int { 2048 }

  private struct Batch {
    let questions: [Question]
    /// Those of each question.
    let listeners: [[Listener]]
    let send: Sender

    var readerCount: Int { listeners.reduce(0) { $0 + $1.count } }

    func deliver(_ answers: [Answer]?) {
      let answers = answers?.count == questions.count ? answers : nil
      for index in listeners.indices { for listener in listeners[index] { listener(answers?[index]) } }
    }
  }

  private struct Queue {
    /// In the order of their arrival, equal ones once.
    private var waiting: [Question] = []
    private var listeners: [Question: [Listener]] = [:]
    private var readerCount = 0
    /// That of the latest question, which has the latest snapshot of the cluster.
    private var send: Sender?
    /// When each task sent its message.
    var inFlight: [Int: Instant] = [:]
    private var lastTask = 0
    /// The task that has yet to take its first batch, and so will find whatever comes until then.
    var startingTask: Int?

    /// Whether questions wait for a message in flight.
    var isHeldUp: Bool { !waiting.isEmpty && startingTask == nil }

    /// False if the queue is full.
    mutating func add(_ question: Question, _ send: @escaping Sender, _ listener: @escaping Listener) -> Bool {
      guard readerCount < waitingMax else { return false }
      if listeners[question] == nil { waiting.append(question) }
      listeners[question, default: []].append(listener)
      readerCount += 1
      self.send = send
      return true
    }

    /// The number of a further task that sends messages; nil if there are enough.
    mutating func beginTask(_ now: Instant, patience: Duration) -> Int? {
      guard startingTask == nil, inFlight.count < inFlightMax,
        inFlight.values.count(where: { now.since($0) < patience }) < promptMax
      else {
        return nil
      }
      lastTask += 1
      (inFlight[lastTask], startingTask) = (now, lastTask)
      return lastTask
    }

    mutating func take() -> Batch? {
      guard let send, !waiting.isEmpty else { return nil }
      let questions = Array(waiting.prefix(ReadQuestion.countMax))
      waiting.removeFirst(questions.count)
      let batch = Batch(
        questions: questions, listeners: questions.map { listeners.removeValue(forKey: $0) ?? [] }, send: send)
      readerCount -= batch.readerCount
      return batch
    }
  }

  private let backgroundTasks: BackgroundTasks
  private let readersMin: Int
  private let patience: Duration
  private let queues = Mutex<[Route: Queue]>([:])
  private let watched = Mutex<Set<Route>>([])

  /// A batch with fewer readers than `readersMin` is not sent, and a message is slow after `patience`.
  init(backgroundTasks: BackgroundTasks, readersMin: Int = 1, patience: Duration = .milliseconds(20)) {
    (self.backgroundTasks, self.readersMin, self.patience) = (backgroundTasks, readersMin, patience)
  }

  /// Adds a question to the route's next batch.
  func ask(_ question: Question, _ route: Route, by send: @escaping Sender, _ listener: @escaping Listener) {
    let (isQueued, task, isHeldUp) = queues.withLock { queues -> (Bool, Int?, Bool) in
      guard queues[route, default: Queue()].add(question, send, listener) else { return (false, nil, false) }
      return (true, queues[route]?.beginTask(.now, patience: patience), queues[route]?.isHeldUp == true)
    }
    guard isQueued else { return listener(nil) }
    if let task { start(task, route) } else if isHeldUp { watch(route) }
  }

  /// Sends what still waits once the messages before it have become slow. No further question may come to do that.
  private func watch(_ route: Route) {
    guard watched.withLock({ $0.insert(route).inserted }) else { return }
    let isStarted = backgroundTasks.spawn { [self] in
      let wakeup = await IOExecutor.current.wait(until: .after(patience))
      _ = watched.withLock { $0.remove(route) }
      guard wakeup == .timedOut, queues.withLock({ $0[route]?.isHeldUp }) == true else { return }
      if let task = queues.withLock({ $0[route]?.beginTask(.now, patience: patience) }) {
        start(task, route)
      } else {
        watch(route)
      }
    }
    if !isStarted { _ = watched.withLock { $0.remove(route) } }
  }

  private func start(_ task: Int, _ route: Route) {
    let isStarted = backgroundTasks.spawn {
      // Requests that have arrived by now may add their questions.
      await IOExecutor.yield()
      while let batch = self.next(route, for: task) {
        batch.deliver(batch.readerCount < self.readersMin ? nil : await batch.send(batch.questions))
      }
    }
    // The node stops.
    if !isStarted { while let batch = next(route, for: task) { batch.deliver(nil) } }
  }

  /// The batch that a task sends next; nil ends the task.
  private func next(_ route: Route, for task: Int) -> Batch? {
    queues.withLock { queues in
      guard var queue = queues.removeValue(forKey: route) else { return nil }
      let batch = queue.take()
      queue.inFlight[task] = batch == nil ? nil : .now
      if queue.startingTask == task { queue.startingTask = nil }
      if !queue.inFlight.isEmpty { queues[route] = queue }
      return batch
    }
  }
}
