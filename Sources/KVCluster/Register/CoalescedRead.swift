/// Coalesces concurrent reads of one key: a leading reader sends one request on behalf of all readers that arrived
/// before it began.
///
/// The response may miss a write that was acknowledged after the request was sent, so a later reader waits for the next
/// request.
package struct CoalescedRead<Waiter> {
  private let rules: Rules
  /// Whether a leading reader has a request in flight, or is about to send one.
  package private(set) var hasLeader = false
  /// The readers that the request in flight serves.
  private var inFlightWaiters: [Waiter] = []
  private var waiting: [Waiter] = []

  package init(rules: Rules = .all) { self.rules = rules }

  /// The number of readers that wait for the next request.
  package var waitingCount: Int { waiting.count }

  /// Registers an arriving reader. Returns true if it becomes the leader; otherwise it must call `wait`.
  package mutating func tryToLead() -> Bool {
    defer { hasLeader = true }
    return !hasLeader
  }

  /// Queues a reader until it receives a result or becomes the next leader.
  package mutating func wait(_ waiter: Waiter) {
    precondition(hasLeader, "no reader would answer it")
    waiting.append(waiter)
  }

  /// Records that the leader is sending its request, which serves all readers queued so far.
  package mutating func begin() { (inFlightWaiters, waiting) = (waiting, []) }

  /// Ends the request in flight. Returns the readers that receive its result, and the next leader, if any.
  package mutating func end() -> (told: [Waiter], next: Waiter?) {
    var reported = inFlightWaiters
    inFlightWaiters = []
    if !rules.contains(.coalescesOnlyEarlierReads) { (reported, waiting) = (reported + waiting, []) }
    let next = waiting.isEmpty ? nil : waiting.removeFirst()
    hasLeader = next != nil
    return (reported, next)
  }
}

extension CoalescedRead: Sendable where Waiter: Sendable {}
