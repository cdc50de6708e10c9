import KVCore

/// In which order the voters about a key are asked to accept what is to be written.
///
/// While a group moves, its next owners are asked first, and the present ones once a quorum of those has accepted. If the next
/// list comes into force in between, the next owners refuse, and the value is nowhere: so it can be written anew, while a value
/// that only a former owner has would leave the write in doubt. What was there before is not in doubt: all are asked at once.
package struct AcceptOrder: Sendable {
  /// What an answer leads to.
  package enum Step: Hashable, Sendable {
    case wait
    /// The others are to be asked now.
    case ask([Member])
    /// The others need not be asked: there will be no quorum.
    case spare([Member])
  }

  /// The owners that are asked at once.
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

  /// Takes the answer of a disk, which may not be the one that was `asked`.
  package mutating func take(_ answer: RegisterAnswer, asked: Member, member: Member) -> Step {
    guard !others.isEmpty, let next = view.nextOwners, answer != .lacksBytes else { return .wait }
    if answer == .done, member == asked { accepted.append(asked) } else { refused.append(asked) }
    let (accepted, refused) = (accepted, refused)
    if view.isQuorum(of: next, where: accepted.contains) { return .ask(takeOthers()) }
    return view.isQuorum(of: next, where: { !refused.contains($0) }) ? .wait : .spare(takeOthers())
  }

  private mutating func takeOthers() -> [Member] {
    defer { others = [] }
    return others
  }
}
