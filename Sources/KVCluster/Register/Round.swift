import KVCore

/// One round about a key: what its proposer does until the write is decided, refused or in doubt (the proposer of CASPaxos;
/// Rystsov 2018, section 2.2). It knows neither clock nor network: the driver that runs it tells it what happened, and does what it
/// answers.
///
/// After an ACCEPT that may have been taken somewhere the write is proposed again only if a quorum shows that it was not chosen.
/// From then on the round ends in success, which is certain, or in doubt.
package struct Round: Sendable {
  fileprivate enum State: Hashable {
    case waiting
    case preparing(Ballot, promises: Tally<AcceptorState>, others: Set<Member>)
    case accepting(Acceptances)
    case finished
  }

  /// What the owners have said to an ACCEPT.
  fileprivate struct Acceptances: Hashable {
    let held: AcceptedVersion
    /// What a quorum makes true.
    let outcome: Outcome
    /// Whether the outcome acknowledges no write, and a client waits for it.
    let mayLackBytes: Bool
    var answers = Tally<Answer>()

    enum Answer {
      case done
      /// It holds something older, and will not take it.
      case outbid
      /// It cannot get the bytes.
      case lacking
      /// It was asked again, to accept without them.
      case askedAgain
      case other
    }
  }

  /// All that a round has come to: rounds for the same purpose that have come to the same go on in the same way.
  package struct Progress: Hashable, Sendable {
    fileprivate let state: State
    fileprivate let highest: Ballot
    fileprivate let attempt: Int
    fileprivate let mayBeWritten: Bool
    fileprivate let proposal: Proposal?
  }

  /// How often it begins anew before it gives up.
  package static let attemptsMax = 5

  /// Who votes.
  package let view: View
  private let purpose: Purpose
  private let rules: Rules
  private var state = State.waiting
  private var highest: Ballot
  private var attempt = 1
  /// Nil if another round has tried the write first.
  private var proposal: Proposal?
  /// The highest ballot or floor among the last quorum of promises.
  private(set) package var foundBallot = Ballot.none
  /// The owner that has promised and holds, with its bytes, what the round found.
  private(set) package var holder: Member?
  /// The owners that were asked to accept the last proposal without its bytes.
  private(set) package var withoutBytes: [Member] = []
  /// Whether the write may have been taken somewhere.
  private(set) package var mayBeWritten: Bool

  /// A round; `mayBeWritten` where an earlier one for the same write has ended in doubt.
  package init(_ purpose: Purpose, _ view: View, mayBeWritten: Bool = false, rules: Rules = .all) {
    self.purpose = purpose
    self.view = view
    self.mayBeWritten = mayBeWritten
    self.rules = rules
    highest = .none
  }

  /// The first thing to do.
  package func start() -> [Effect] { [.wantBallot(above: highest, attempt: attempt)] }

  /// The first thing to do if the write needs no promises: the caller has them at that ballot, or does not depend on what is there.
  /// With `acceptingMarks` the bytes were stored earlier, and a full owner may vote without them.
  package mutating func start(proposingAt ballot: Ballot, acceptingMarks: Bool = false) -> [Effect] {
    guard let write = purpose.write else { preconditionFailure("only a write is proposed") }
    highest = ballot
    return acceptingMarks
      ? confirm(AcceptedVersion(ballot: ballot, descriptor: write, hasBytes: true), at: ballot, mayLackBytes: true)
      : propose(write, at: ballot)
  }

  /// How far it has come.
  package var progress: Progress {
    Progress(state: state, highest: highest, attempt: attempt, mayBeWritten: mayBeWritten, proposal: proposal)
  }

  package mutating func step(_ event: Event) -> [Effect] {
    switch event {
    case .begin(let ballot): return begin(ballot)
    case .answer(let answer, let request, let asked, let member):
      return take(answer, to: request, from: rules.contains(.countsDisks) ? member : asked)
    case .supplied(let member): return repeatAccept(to: member)
    case .unsupplied(let member): return takeLack(of: member)
    case .timedOut: return giveUpWaiting()
    case .moved: return move()
    }
  }

  private mutating func begin(_ ballot: Ballot) -> [Effect] {
    guard case .waiting = state else { return [] }
    highest = max(highest, ballot)
    state = .preparing(ballot, promises: Tally(), others: [])
    return [.send(.prepare(ballot), to: view.voters)]
  }

  /// Only an answer to what was asked last counts. What is said to a PREPARE that came twice proves nothing of the ACCEPT
  /// at the same ballot.
  private mutating func take(_ answer: RegisterAnswer, to request: RegisterRequest, from member: Member) -> [Effect] {
    if case .outbid(let other, _) = answer { highest = max(highest, other) }
    guard view.hasVoter(member) else { return [] }
    switch (state, request) {
    case (.preparing(let current, let promises, let others), .prepare(let ballot))
    where current == ballot || !rules.contains(.tellsRequestsApart):
      return takePromise(answer, member, current, promises, others)
    case (.accepting(let tally), .accept(let ballot, _))
    where tally.held.ballot == ballot || !rules.contains(.tellsRequestsApart):
      return takeAccept(answer, member, tally)
    case (.accepting(let tally), .prepare) where !rules.contains(.tellsRequestsApart):
      return takeAccept(answer, member, tally)
    default: return []
    }
  }

  private mutating func takePromise(
    _ answer: RegisterAnswer, _ member: Member, _ ballot: Ballot, _ promises: Tally<AcceptorState>,
    _ others: Set<Member>
  ) -> [Effect] {
    var (promises, others) = (promises, others)
    if case .promised(let testimony) = answer { promises.set(member, testimony) } else { others.insert(member) }
    state = .preparing(ballot, promises: promises, others: others)
    let hasAwaited = promises.highest?.ballot ?? .none >= purpose.awaited
    if promises.isQuorum(of: view), hasAwaited { return decide(ballot, promises) }
    return promises.count + others.count >= view.voters.count ? again() : []
  }

  private mutating func takeAccept(_ answer: RegisterAnswer, _ member: Member, _ tally: Acceptances) -> [Effect] {
    var tally = tally
    switch answer {
    case .done: tally.answers.set(member, .done)
    case .outbid(_, let accepted) where accepted < tally.held.ballot || !rules.contains(.wantsProof):
      if tally.answers[member] != .done { tally.answers.set(member, .outbid) }
    case .lacksBytes: return [.supply(tally.held.descriptor.upload, to: member)]
    default: if tally.answers[member] ?? .askedAgain == .askedAgain { tally.answers.set(member, .other) }
    }
    return count(tally)
  }

  private mutating func takeLack(of member: Member) -> [Effect] {
    guard case .accepting(var tally) = state, tally.answers[member] ?? .askedAgain == .askedAgain else { return [] }
    tally.answers.set(member, withoutBytes.isEmpty ? .lacking : .other)
    return count(tally)
  }

  private mutating func count(_ tally: Acceptances) -> [Effect] {
    state = .accepting(tally)
    if tally.answers.isQuorum(of: view, where: { $0 == .done }) { return finish(tally.outcome) }
    guard tally.answers.count(where: { $0 != .askedAgain }) == view.voters.count else { return [] }
    return askWithoutBytes(tally) ?? again()
  }

  /// The last resort for a value that one owner has, while another is full and a third is away: the full one gives its vote alone.
  /// Without it the value could not be read, although it may have been acknowledged. Nil if that does not help.
  private mutating func askWithoutBytes(_ tally: Acceptances) -> [Effect]? {
    let lacking = tally.answers.members { $0 == .lacking }
    guard tally.mayLackBytes, !lacking.isEmpty, tally.answers.count(where: { $0 == .outbid }) == 0,
      tally.answers.isQuorum(of: view, where: { $0 == .done || $0 == .lacking })
    else { return nil }
    // A value that too many owners lack was never acknowledged, and must not replace one that has its copies.
    guard view.isQuorum(where: { !lacking.contains($0) }) else { return nil }
    var tally = tally
    for member in lacking { tally.answers.set(member, .askedAgain) }
    (state, withoutBytes) = (.accepting(tally), lacking)
    return [.sendWithoutBytes(.accept(tally.held.ballot, tally.held.descriptor), to: lacking)]
  }

  /// A quorum has promised: what it holds decides what goes on.
  private mutating func decide(_ ballot: Ballot, _ promises: Tally<AcceptorState>) -> [Effect] {
    let current = promises.highest?.held
    foundBallot = promises.entries.lazy.map(\.vote.ballotOrFloor).max() ?? .none
    holder = current.flatMap { current in promises.members { $0.hasBytes(of: current.descriptor) }.first }
    let isChosen = promises.entries.allSatisfy { $0.vote.ballot == current?.ballot ?? .none }
    guard let write = purpose.write else {
      if isChosen, !purpose.alwaysProposes { return finish(.chosen(current)) }
      return confirm(current, at: ballot, mayLackBytes: purpose.isForReader)
    }
    // Only a `HistoryChange` may replace a version, whatever this host's rules say.
    if current?.descriptor.versionRecord != nil { return finish(.refused(current)) }
    // A write is acknowledged only if a quorum has its bytes.
    let isStored = isChosen && promises.isQuorum(of: view) { $0.held?.hasBytes == true }
    let isRepeat = current.map { write.repeats($0.descriptor) } == true && rules.contains(.recognisesRepeats)
    if mayBeWritten, rules.contains(.triesOnce), !isRepeat || rules.contains(.recognisesOnlyUntried) {
      if proposal?.isUndecided(beside: current, foundBallot) == true { return propose(write, at: ballot) }
      guard current?.descriptor.upload == write.upload else { return finish(.unknown) }
      return isStored ? finish(.chosen(current)) : confirm(current, at: ballot)
    }
    if let current, isRepeat {
      return recognise(current, as: write, current.descriptor.hasContent(of: write) ? isStored : isChosen, at: ballot)
    }
    let visible = current?.descriptor.kind == .value ? current?.descriptor : nil
    if purpose.condition(visible) {
      proposal = Proposal(ballot: ballot, replaced: current?.descriptor)
      return propose(write, at: ballot)
    }
    if isChosen || !rules.contains(.refusesOnlyOnChosen) { return finish(.refused(current)) }
    return confirm(current, at: ballot, mayLackBytes: true, then: Outcome.refused)
  }

  /// The client has asked for this before, and it is in force, or will be: with other bytes it is not the same. Where this
  /// write itself may be made yet, it does not come to that: it could come after whatever the client does next.
  private mutating func recognise(
    _ current: AcceptedVersion, as write: ValueVersion, _ isChosen: Bool, at ballot: Ballot
  ) -> [Effect] {
    let isSame = current.descriptor.hasContent(of: write)
    // Where no owner is known to have the bytes, those that have come now are as good.
    if isSame, holder == nil { return propose(write, at: ballot) }
    let outcome = isSame ? Outcome.chosen : Outcome.refused
    if isChosen || !rules.contains(.recognisesOnlyChosen) { return finish(outcome(current)) }
    return confirm(current, at: ballot, then: outcome)
  }

  private mutating func propose(_ write: ValueVersion, at ballot: Ballot) -> [Effect] {
    let held = AcceptedVersion(ballot: ballot, descriptor: write, hasBytes: true)
    return accept(Acceptances(held: held, outcome: .chosen(held), mayLackBytes: false))
  }

  /// What may be held by too few is proposed once more, so that it is certain.
  private mutating func confirm(
    _ current: AcceptedVersion?, at ballot: Ballot, mayLackBytes: Bool = false,
    then outcome: (AcceptedVersion?) -> Outcome = Outcome.chosen
  ) -> [Effect] {
    guard let current else { return finish(.chosen(nil)) }
    let held = AcceptedVersion(ballot: ballot, descriptor: current.descriptor, hasBytes: true)
    return accept(Acceptances(held: held, outcome: outcome(held), mayLackBytes: mayLackBytes))
  }

  private mutating func accept(_ tally: Acceptances) -> [Effect] {
    (state, withoutBytes) = (.accepting(tally), [])
    return [.send(.accept(tally.held.ballot, tally.held.descriptor), to: view.voters)]
  }

  private mutating func repeatAccept(to member: Member) -> [Effect] {
    guard case .accepting(let tally) = state, tally.answers[member] != .done else { return [] }
    return [.send(.accept(tally.held.ballot, tally.held.descriptor), to: [member])]
  }

  private mutating func giveUpWaiting() -> [Effect] {
    switch state {
    case .preparing: again()
    case .accepting(let tally): askWithoutBytes(tally) ?? again()
    case .waiting, .finished: []
    }
  }

  /// Too few have agreed.
  private mutating func again() -> [Effect] {
    noteTry()
    guard attempt < Self.attemptsMax else { return finish(mayBeWritten ? .unknown : .notWritten) }
    attempt += 1
    state = .waiting
    return [.wantBallot(above: highest, attempt: attempt)]
  }

  private mutating func move() -> [Effect] {
    if case .finished = state { return [] }
    noteTry()
    return finish(.moved)
  }

  /// What was tried stays tried, unless all say that they hold something older and will not take it.
  private mutating func noteTry() {
    guard case .accepting(let tally) = state, tally.held.descriptor.upload == purpose.write?.upload else { return }
    if tally.answers.count(where: { $0 == .outbid }) < view.voters.count { mayBeWritten = true }
  }

  private mutating func finish(_ outcome: Outcome) -> [Effect] {
    state = .finished
    return [.finish(outcome)]
  }
}
