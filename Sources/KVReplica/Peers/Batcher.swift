import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Combines concurrent requests to one peer into batches, because a message costs more than many requests within it.
///
/// A request is sent at once while fewer than two messages are in flight; otherwise it joins the next batch. It never
/// joins a message that has already been sent, whose response may predate an acknowledged write. A slow message stops
/// counting towards the limit, so that the file it waits for does not delay other requests.
final class Batcher<Request: Hashable & Sendable, Response: Sendable>: Sendable {
  /// Receives a response. Called exactly once, with nil if there is no response.
  typealias Listener = @Sendable (Response?) -> Void
  /// Sends one message, and returns a response for each request, or nil if the peer did not respond.
  typealias Sender = @Sendable ([Request]) async -> [Response]?

  /// Identifies the requests that may share a message. Each executor has its own routes, because waking another thread
  /// costs more than batching saves.
  struct Route: Hashable {
    private let name: String
    private let isOfAllDisks: Bool
    private let executor: ObjectIdentifier

    /// Creates the route to the named disk, or to all disks of the named host.
    init(to name: String, isOfAllDisks: Bool = false, from executor: IOExecutor) {
      (self.name, self.isOfAllDisks, self.executor) = (name, isOfAllDisks, ObjectIdentifier(executor))
    }
  }

  /// The maximum number of a route's in-flight messages that are not slow yet. `inFlightMax` includes the slow ones.
  private static var recentInFlightMax: Int { 2 }
  private static var inFlightMax: Int { 16 }
  /// The maximum number of requests that may wait on a route. Further requests fail with nil.
  static var waitingMax: Int { 2048 }

  /// The requests of one message, with their listeners.
  private struct Batch {
    let requests: [Request]
    /// The listeners of each request, in the order of `requests`.
    let listeners: [[Listener]]
    let send: Sender

    var readerCount: Int { listeners.reduce(0) { $0 + $1.count } }

    func deliver(_ answers: [Response]?) {
      let answers = answers?.count == requests.count ? answers : nil
      for index in listeners.indices { for listener in listeners[index] { listener(answers?[index]) } }
    }
  }

  /// The waiting requests and in-flight messages of one route.
  private struct Queue {
    /// The waiting requests in order of arrival, without duplicates.
    private var waiting: [Request] = []
    private var listeners: [Request: [Listener]] = [:]
    private var readerCount = 0
    /// The sender of the latest request, which has the newest snapshot of the cluster.
    private var send: Sender?
    /// When each task sent its message.
    var inFlight: [Int: Instant] = [:]
    private var lastTask = 0
    /// The task that has not taken its first batch yet, and so will send all requests that arrive until then.
    var startingTask: Int?

    /// Whether requests are waiting for an in-flight message to finish.
    var isHeldUp: Bool { !waiting.isEmpty && startingTask == nil }

    /// Queues a request. Returns false if the queue is full.
    mutating func add(_ request: Request, _ send: @escaping Sender, _ listener: @escaping Listener) -> Bool {
      guard readerCount < waitingMax else { return false }
      if listeners[request] == nil { waiting.append(request) }
      listeners[request, default: []].append(listener)
      readerCount += 1
      self.send = send
      return true
    }

    /// Registers another sending task, and returns its id. Returns nil if there are enough tasks.
    mutating func beginTask(_ now: Instant, patience: Duration) -> Int? {
      guard startingTask == nil, inFlight.count < inFlightMax,
        inFlight.values.count(where: { now.since($0) < patience }) < recentInFlightMax
      else {
        return nil
      }
      lastTask += 1
      (inFlight[lastTask], startingTask) = (now, lastTask)
      return lastTask
    }

    mutating func popBatch() -> Batch? {
      guard let send, !waiting.isEmpty else { return nil }
      let requests = Array(waiting.prefix(ReadRequest.countMax))
      waiting.removeFirst(requests.count)
      let batch = Batch(
        requests: requests, listeners: requests.map { listeners.removeValue(forKey: $0) ?? [] }, send: send)
      readerCount -= batch.readerCount
      return batch
    }
  }

  private let backgroundTasks: BackgroundTasks
  private let readersMin: Int
  private let timeout: Duration
  private let queues = Mutex<[Route: Queue]>([:])
  private let watched = Mutex<Set<Route>>([])

  /// A batch with fewer than `readersMin` listeners is not sent, and its listeners get nil. A message counts as slow
  /// after `timeout`.
  init(backgroundTasks: BackgroundTasks, readersMin: Int = 1, timeout: Duration = .milliseconds(20)) {
    (self.backgroundTasks, self.readersMin, self.timeout) = (backgroundTasks, readersMin, timeout)
  }

  /// Adds a request to the route's next batch.
  func ask(_ request: Request, _ route: Route, by send: @escaping Sender, _ listener: @escaping Listener) {
    let (isQueued, task, isHeldUp) = queues.withLock { queues -> (Bool, Int?, Bool) in
      guard queues[route, default: Queue()].add(request, send, listener) else { return (false, nil, false) }
      return (true, queues[route]?.beginTask(.now, patience: timeout), queues[route]?.isHeldUp == true)
    }
    guard isQueued else { return listener(nil) }
    if let task { start(task, route) } else if isHeldUp { startFlushTimer(route) }
  }

  /// Starts a timer that sends the waiting requests once the messages ahead of them have become slow. Without it, they
  /// would wait for a further request, which may never come.
  private func startFlushTimer(_ route: Route) {
    guard watched.withLock({ $0.insert(route).inserted }) else { return }
    let isStarted = backgroundTasks.spawn { [self] in
      let wakeup = await IOExecutor.current.wait(until: .after(timeout))
      _ = watched.withLock { $0.remove(route) }
      guard wakeup == .timedOut, queues.withLock({ $0[route]?.isHeldUp }) == true else { return }
      if let task = queues.withLock({ $0[route]?.beginTask(.now, patience: timeout) }) {
        start(task, route)
      } else {
        startFlushTimer(route)
      }
    }
    if !isStarted { _ = watched.withLock { $0.remove(route) } }
  }

  private func start(_ task: Int, _ route: Route) {
    let isStarted = backgroundTasks.spawn {
      // Yield, so that client requests that have already arrived can join the batch.
      await IOExecutor.yield()
      while let batch = self.next(route, for: task) {
        batch.deliver(batch.readerCount < self.readersMin ? nil : await batch.send(batch.requests))
      }
    }
    // The node is stopping.
    if !isStarted { while let batch = next(route, for: task) { batch.deliver(nil) } }
  }

  /// Returns the batch that a task sends next, or nil if the task must end.
  private func next(_ route: Route, for task: Int) -> Batch? {
    queues.withLock { queues in
      guard var queue = queues.removeValue(forKey: route) else { return nil }
      let batch = queue.popBatch()
      queue.inFlight[task] = batch == nil ? nil : .now
      if queue.startingTask == task { queue.startingTask = nil }
      if !queue.inFlight.isEmpty { queues[route] = queue }
      return batch
    }
  }
}
