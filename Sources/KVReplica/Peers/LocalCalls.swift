import KVCluster
import KVCore
import KVLinux
import Synchronization

/// A disk of this host, as the target of messages.
package protocol LocalMember: AnyObject, Sendable {
  /// Handles a message. Returns nil if the disk cannot answer.
  nonisolated(nonsending) func handle(_ request: PeerRequest) async -> PeerResponse?
  /// Returns the vote if it is available without waiting for the disk, and otherwise nil.
  func answerAtOnce(_ vote: BatchedDiskRequest.Vote) -> ReadResponse?
}

/// Runs calls to this host's own disks. A system call on a hung disk cannot be cancelled, so each call runs as a
/// separate task, for which the caller waits only until a deadline.
package final class LocalCalls: Sendable {
  /// Returns the message handler of the disk with the given number, or nil while that disk is out of service.
  package typealias Handlers = @Sendable (Int) -> (any LocalMember)?

  /// The host's tasks rather than a disk's, because calls must outlive a disk that is taken out of service.
  package let backgroundTasks: BackgroundTasks
  let handler: Handlers
  /// The number of running calls for each disk, including calls that no caller waits for any more.
  private let counts = Mutex([Int](repeating: 0, count: MemberName.diskNumbers.upperBound + 1))

  init(_ backgroundTasks: BackgroundTasks, handlers: @escaping Handlers) {
    (self.backgroundTasks, handler) = (backgroundTasks, handlers)
  }

  /// Starts a call. Returns false if the disk has too many calls or the node is stopping.
  package func start(atDisk number: Int, _ limits: Limits, _ call: @escaping @Sendable () async -> Void) -> Bool {
    // A client's request may lead to a vote and to a listing at the same disk.
    let countMax = 3 * max(limits.connectionsMax, 256)
    let hasRoom = counts.withLock { counts in
      guard counts[number] < countMax else { return false }
      counts[number] += 1
      return true
    }
    return hasRoom
      && backgroundTasks.spawn { [self] in
        await call()
        counts.withLock { $0[number] -= 1 }
      }
  }
}

/// Calls to a local disk. Their outcomes determine the disk's health, as connections do for another host.
extension PeerLink {
  /// Starts a call to the disk. Fails at once if the disk is suspect because earlier calls timed out.
  package func startCall(_ call: @escaping @Sendable () async -> Void) throws(ExchangeError) {
    try checkNotSuspect()
    guard peers.calls.start(atDisk: peer.diskNumber, limits, call) else {
      throw recordFailure(.turnedAway(reason: "too many requests wait for it"))
    }
  }

  /// Returns the next message of a call. The default timeout is `IdleTimeout=`.
  nonisolated(nonsending) package func next<Message>(of messages: Mailbox<Message>, within timeout: Duration? = nil)
    async throws(ExchangeError) -> Message
  {
    switch await messages.next(until: .after(timeout ?? limits.idleTimeout)) {
    case .message(let message):
      peers.watch.noteResponse(peer)
      return message
    case .timedOut:
      noteSilence(after: timeout)
      throw recordFailure(.stream(.timedOut))
    case .cancelled: throw recordFailure(.stream(.stopped))
    }
  }

  /// Makes a call that has one result.
  nonisolated(nonsending) package func call<Outcome: Sendable>(
    within timeout: Duration? = nil, _ call: @escaping @Sendable () async -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    let outcome = Mailbox<Outcome>()
    try startCall { outcome.put(await call()) }
    return try await next(of: outcome, within: timeout)
  }
}
