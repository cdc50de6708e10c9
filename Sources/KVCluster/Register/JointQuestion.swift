/// Has those who want to know the same at the same time find out together: one asks for all who came before he began. What he
/// hears says nothing of a write that was acknowledged since, so a reader that comes later waits for the next who asks.
package struct JointQuestion<Waiter> {
  private let rules: Rules
  /// Whether a reader asks, or is about to.
  package private(set) var isTaken = false
  /// For whom it is asked now.
  private var askedFor: [Waiter] = []
  private var waiting: [Waiter] = []

  /// A question that no reader asks yet.
  package init(rules: Rules = .all) { self.rules = rules }

  /// How many wait for the next who asks.
  package var waitingCount: Int { waiting.count }

  /// A reader arrives. True if it is to ask; else it waits.
  package mutating func take() -> Bool {
    defer { isTaken = true }
    return !isTaken
  }

  /// He waits until he is told, or is the next who asks.
  package mutating func wait(_ waiter: Waiter) {
    precondition(isTaken, "nobody would tell him")
    waiting.append(waiter)
  }

  /// The one who has taken it begins to ask.
  package mutating func begin() { (askedFor, waiting) = (waiting, []) }

  /// He knows: who else is to be told, and who asks next.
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
