import KVCore

/// The state machine of a quorum read: collects the owners' states of a key until a quorum reports the same ballot.
package struct QuorumRead: Sendable {
  package enum Outcome: Hashable, Sendable {
    /// This version is chosen. `holders` have its bytes; `behind` are the responding owners that hold an older version
    /// or lack the bytes.
    case chosen(AcceptedValue?, holders: [Member], behind: [Member])
    /// The owners disagree, so a round must settle the key.
    case unsettled
    /// Too few owners answered.
    case unavailable
  }

  private let view: View
  private let rules: Rules
  /// Whether the read waits for all owners, as repair does, or only for a quorum.
  private let waitsForAll: Bool
  private var answers = Tally<AcceptorState>()
  private var others: Set<Member> = []

  package init(_ view: View, waitsForAll: Bool = false, rules: Rules = .all) {
    self.view = view
    self.waitsForAll = waitsForAll
    self.rules = rules
  }

  /// The owners to ask.
  package var asked: [Member] { view.voters }

  /// Records an owner's response. Returns the outcome, or nil if more responses are needed.
  package mutating func record(_ answer: RegisterResponse, asked: Member, member: Member) -> Outcome? {
    let member = rules.contains(.countsVotesByDisk) ? member : asked
    guard view.hasVoter(member) else { return nil }
    if case .holds(let testimony) = answer { answers.set(member, testimony) } else { others.insert(member) }
    if answers.count + others.count >= view.voters.count { return end() }
    return waitsForAll ? nil : agreement()
  }

  /// Returns the outcome once no further owner will respond.
  package func end() -> Outcome {
    if let agreement = agreement() { return agreement }
    return answers.isQuorum(of: view) ? .unsettled : .unavailable
  }

  /// The ballot of a tombstone that all owners hold, which can therefore be purged; otherwise nil.
  package var purgeableBallot: Ballot? {
    guard !view.isMoving, let highest, highest.registerValue.isTombstone else { return nil }
    let isHolder = { (testimony: AcceptorState) in testimony.ballot == highest.ballot }
    let isEnough =
      rules.contains(.purgesFromAll)
      ? answers.count(where: isHolder) == view.voters.count : answers.isQuorum(of: view, where: isHolder)
    return isEnough ? highest.ballot : nil
  }

  /// The reported version with the highest ballot, whether or not it is chosen.
  package var highest: AcceptedValue? { answers.highest?.held }

  private func agreement() -> Outcome? {
    guard answers.isQuorum(of: view) else { return nil }
    if !rules.contains(.readsOnlyChosen) { return outcome(of: answers.highest) }
    // Only one ballot can have a quorum.
    for testimony in answers.entries.lazy.map(\.vote)
    where answers.isQuorum(of: view, where: { $0.ballot == testimony.ballot }) {
      // An owner with a newer version got it from a failed round. Sending it the chosen version would not repair that,
      // so a round is needed.
      if waitsForAll, let highest, highest.ballot > testimony.ballot { return nil }
      return outcome(of: testimony)
    }
    return rules.contains(.agreesOnBallots) ? nil : agreementByUpload()
  }

  private func agreementByUpload() -> Outcome? {
    for testimony in answers.entries.map(\.vote).sorted(by: { $0.ballot > $1.ballot }) {
      let upload = testimony.held?.registerValue.blob
      if answers.isQuorum(of: view, where: { $0.held?.registerValue.blob == upload }) { return outcome(of: testimony) }
    }
    return nil
  }

  private func outcome(of testimony: AcceptorState?) -> Outcome {
    let ballot = testimony?.ballot ?? .none
    let holders = answers.members { $0.ballot == ballot && $0.held?.hasBytes ?? true }
    let behind = view.voters.filter { voter in
      answers[voter].map { $0.ballot < ballot || ($0.ballot == ballot && $0.held?.hasBytes == false) } ?? false
    }
    return .chosen(testimony?.held, holders: holders, behind: behind)
  }
}
