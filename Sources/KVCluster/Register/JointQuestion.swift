/// Concurrent reads of one key, coalesced: one reader asks for all that arrived before it began. What it
/// hears says nothing of a write that was acknowledged since, so a reader that comes later waits for the next question.
package struct JointQuestion<Waiter> {
  private let rules: Rules
  /// Whether a reader asks, or is about to.
  package private(set) var isTaken = false
  /// For whom it is asked now.
  private var askedFor: [Waiter] = []
  private var waiting: [Waiter] = []

  /// A question that no reader asks yet.
  package init(rules: Rules = .all) { self.rules = rules }

  /// How many wait for the next question.
  package var waitingCount: Int { waiting.count }

  /// A reader arrives. True if it is to ask; else it waits.
  package mutating func take() -> Bool {
    defer { isTaken = true }
    return !isTaken
  }

  /// The reader waits until it gets the result, or is the next to ask.
  package mutating func wait(_ waiter: Waiter) {
    precondition(isTaken, "no reader would answer it")
    waiting.append(waiter)
  }

  /// The leading reader begins to ask.
  package mutating func begin() { (askedFor, waiting) = (waiting, []) }

  /// The result is there. Returns the readers that get it, and the next to ask.
  package mutating func end() -> (told: [Waiter], next: Waiter?) {
    var told = askedFor
    askedFor = []
    if !rules.contains(.asksForEarlier) { (told, waiting) = (told + waiting, []) }
    let next = waiting.isEmpty ? nil : waiting.removeFirst()
    isTaken = next != nil
    return (told, next)
  }
}

extension JointQuestion: Sendable where Waiter: Sendable {}
