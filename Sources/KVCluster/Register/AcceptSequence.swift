import KVCore

/// Determines the order in which a key's voters are asked to accept a new value.
///
/// While a group moves, its next owners are asked first, and the current owners only once a quorum of the next owners
/// has accepted. If the next list takes effect in between, the next owners refuse and no owner has the value, so the
/// write can safely be retried. A value that only a former owner had accepted would leave the write in doubt. Proposing
/// the existing value again has no such risk, so all voters are then asked at once.
package struct AcceptSequence: Sendable {
  /// The action that follows from a response.
  package enum Step: Hashable, Sendable {
    case wait
    /// Ask the remaining voters now.
    case ask([Member])
    /// Do not ask the remaining voters, because no quorum can be reached.
    case skip([Member])
  }

  /// The voters that are asked first.
  package let first: [Member]
  private let view: View
  private var others: [Member]
  private var accepted: [Member] = []
  private var refused: [Member] = []

  package init(_ members: [Member], by view: View) {
    self.view = view
    let next = members.filter { view.nextOwners?.contains($0) ?? true }
    first = next.isEmpty ? members : next
    others = next.isEmpty ? [] : members.filter { !next.contains($0) }
  }

  /// Records a response and returns the next action. The responding `member` may differ from the one that was `asked`.
  package mutating func record(_ answer: RegisterResponse, asked: Member, member: Member) -> Step {
    guard !others.isEmpty, let next = view.nextOwners, answer != .lacksBytes else { return .wait }
    if answer == .done, member == asked { accepted.append(asked) } else { refused.append(asked) }
    let (accepted, refused) = (accepted, refused)
    if view.isQuorum(of: next, where: accepted.contains) { return .ask(takeOthers()) }
    return view.isQuorum(of: next, where: { !refused.contains($0) }) ? .wait : .skip(takeOthers())
  }

  private mutating func takeOthers() -> [Member] {
    defer { others = [] }
    return others
  }
}
