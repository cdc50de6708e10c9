import KVCore

/// The CASPaxos proposer for one key (Rystsov 2018, section 2.2), which runs until a write is chosen, refused or in
/// doubt. It has no clock and does no I/O: a driver passes it events, and performs the effects that it returns.
///
/// Once an owner may have accepted the write, it is proposed again only if a quorum shows that it was not chosen. From
/// then on the round can only end in certain success or in doubt.
package struct Round: Sendable {
  fileprivate enum State: Hashable {
    case waiting
    case preparing(Ballot, promises: Tally<AcceptorState>, others: Set<Member>)
    case accepting(Acceptances)
    case finished
  }

  /// The owners' responses to an ACCEPT.
  fileprivate struct Acceptances: Hashable {
    let held: AcceptedValue
    /// The round's outcome if a quorum accepts.
    let outcome: Outcome
    /// Whether a full owner may vote without the bytes: a client is waiting, and the outcome acknowledges no write.
    let mayLackBytes: Bool
    var answers = Tally<Answer>()

    enum Answer {
      case done
      /// The owner holds an older version and refuses the proposal.
      case outbid
      /// The owner cannot get the bytes.
      case lacking
      /// The owner was asked again, to accept without the bytes.
      case askedAgain
      case other
    }
  }

  /// A snapshot of a round's state. Rounds with the same purpose and equal snapshots behave identically from then on.
  package struct Progress: Hashable, Sendable {
    fileprivate let state: State
    fileprivate let highest: Ballot
    fileprivate let attempt: Int
    fileprivate let mayBeWritten: Bool
    fileprivate let proposal: Proposal?
  }

  /// The number of attempts after which the round gives up.
  package static let attemptsMax = 5

  /// The members that vote in the round.
  package let view: View
  private let purpose: Purpose
  private let rules: Rules
  private var state = State.waiting
  private var highest: Ballot
  private var attempt = 1
  /// The write's first proposal; nil if it is not known, for example because another node has made it.
  private(set) package var proposal: Proposal?
  /// The highest ballot or floor among the last quorum of promises.
  private(set) package var foundBallot = Ballot.none
  /// An owner that has promised and has the bytes of the version that the round found.
  private(set) package var holder: Member?
  /// The owners that were asked to accept the last proposal without its bytes.
  private(set) package var withoutBytes: [Member] = []
  /// Whether some owner may have accepted the write.
  private(set) package var mayBeWritten: Bool

  /// Creates a round. Pass true as `mayBeWritten` if an earlier round for the same write has ended in doubt, and that
  /// round's `proposal` if it is known.
  package init(
    _ purpose: Purpose, _ view: View, mayBeWritten: Bool = false, proposal: Proposal? = nil, rules: Rules = .all
  ) {
    self.purpose = purpose
    self.view = view
    self.mayBeWritten = mayBeWritten
    self.proposal = proposal
    self.rules = rules
    highest = .none
  }

  /// Returns the first effects of the round.
  package func start() -> [Effect] { [.wantBallot(above: highest, attempt: attempt)] }

  /// Starts a write without the prepare phase: the caller has promises for `ballot`, or does not depend on the current
  /// value. With `acceptingMarks`, the bytes were stored earlier and a full owner may vote without them.
  package mutating func start(proposingAt ballot: Ballot, acceptingMarks: Bool = false) -> [Effect] {
    guard let write = purpose.write else { preconditionFailure("only a write is proposed") }
    highest = ballot
    return acceptingMarks
      ? confirm(AcceptedValue(ballot: ballot, registerValue: write, hasBytes: true), at: ballot, mayLackBytes: true)
      : propose(write, at: ballot)
  }

  package var progress: Progress {
    Progress(state: state, highest: highest, attempt: attempt, mayBeWritten: mayBeWritten, proposal: proposal)
  }

  package mutating func step(_ event: Event) -> [Effect] {
    switch event {
    case .begin(let ballot): return begin(ballot)
    case .answer(let answer, let request, let asked, let member):
      return handle(answer, to: request, from: rules.contains(.countsVotesByDisk) ? member : asked)
    case .supplied(let member): return repeatAccept(to: member)
    case .unsupplied(let member): return handleMissingBytes(of: member)
    case .timedOut: return giveUpWaiting()
    case .moved: return handleLayoutChange()
    }
  }

  private mutating func begin(_ ballot: Ballot) -> [Effect] {
    guard case .waiting = state else { return [] }
    highest = max(highest, ballot)
    state = .preparing(ballot, promises: Tally(), others: [])
    return [.send(.prepare(ballot), to: view.voters)]
  }

  /// Handles a response if it belongs to the latest request. The response to a duplicated PREPARE proves nothing about
  /// the ACCEPT at the same ballot.
  private mutating func handle(_ answer: RegisterResponse, to request: RegisterRequest, from member: Member) -> [Effect]
  {
    if case .outbid(let other, _) = answer { highest = max(highest, other) }
    guard view.hasVoter(member) else { return [] }
    switch (state, request) {
    case (.preparing(let current, let promises, let others), .prepare(let ballot))
    where current == ballot || !rules.contains(.ignoresStaleResponses):
      return handlePromise(answer, member, current, promises, others)
    case (.accepting(let tally), .accept(let ballot, _))
    where tally.held.ballot == ballot || !rules.contains(.ignoresStaleResponses):
      return handleAccept(answer, member, tally)
    case (.accepting(let tally), .prepare) where !rules.contains(.ignoresStaleResponses):
      return handleAccept(answer, member, tally)
    default: return []
    }
  }

  private mutating func handlePromise(
    _ answer: RegisterResponse, _ member: Member, _ ballot: Ballot, _ promises: Tally<AcceptorState>,
    _ others: Set<Member>
  ) -> [Effect] {
    var (promises, others) = (promises, others)
    if case .promised(let testimony) = answer { promises.set(member, testimony) } else { others.insert(member) }
    state = .preparing(ballot, promises: promises, others: others)
    let hasAwaited = promises.highest?.ballot ?? .none >= purpose.awaited
    if promises.isQuorum(of: view), hasAwaited { return decide(ballot, promises) }
    return promises.count + others.count >= view.voters.count ? retry() : []
  }

  private mutating func handleAccept(_ answer: RegisterResponse, _ member: Member, _ tally: Acceptances) -> [Effect] {
    var tally = tally
    switch answer {
    case .done: tally.answers.set(member, .done)
    case .outbid(_, let accepted) where accepted < tally.held.ballot || !rules.contains(.requiresProofOfRefusal):
      if tally.answers[member] != .done { tally.answers.set(member, .outbid) }
    case .lacksBytes: return [.supply(tally.held.registerValue.blob, to: member)]
    default: if tally.answers[member] ?? .askedAgain == .askedAgain { tally.answers.set(member, .other) }
    }
    return count(tally)
  }

  private mutating func handleMissingBytes(of member: Member) -> [Effect] {
    guard case .accepting(var tally) = state, tally.answers[member] ?? .askedAgain == .askedAgain else { return [] }
    tally.answers.set(member, withoutBytes.isEmpty ? .lacking : .other)
    return count(tally)
  }

  private mutating func count(_ tally: Acceptances) -> [Effect] {
    state = .accepting(tally)
    if tally.answers.isQuorum(of: view, where: { $0 == .done }) { return finish(tally.outcome) }
    guard tally.answers.count(where: { $0 != .askedAgain }) == view.voters.count else { return [] }
    return askWithoutBytes(tally) ?? retry()
  }

  /// Asks full owners to vote without the bytes; returns nil if that would not help. This is the last resort if one
  /// owner has a value, another is full and a third is absent. Otherwise a value that may have been acknowledged could
  /// not be read.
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
    return [.sendWithoutBytes(.accept(tally.held.ballot, tally.held.registerValue), to: lacking)]
  }

  /// Decides the next step from the states of the quorum that has promised.
  private mutating func decide(_ ballot: Ballot, _ promises: Tally<AcceptorState>) -> [Effect] {
    let current = promises.highest?.held
    foundBallot = promises.entries.lazy.map(\.vote.ballotOrFloor).max() ?? .none
    holder = current.flatMap { current in promises.members { $0.hasBytes(of: current.registerValue) }.first }
    let isChosen = promises.entries.allSatisfy { $0.vote.ballot == current?.ballot ?? .none }
    guard let write = purpose.write else {
      if isChosen, !purpose.alwaysProposes { return finish(.chosen(current)) }
      return confirm(current, at: ballot, mayLackBytes: purpose.isForReader)
    }
    // Only a `HistoryChange` may replace a version, whatever this host's rules say.
    if current?.registerValue.versionRecord != nil { return finish(.refused(current)) }
    // A write is acknowledged only if a quorum has its bytes.
    let isStored = isChosen && promises.isQuorum(of: view) { $0.held?.hasBytes == true }
    let isRepeat = current.map { write.isRetryOf($0.registerValue) } == true && rules.contains(.recognisesClientRetries)
    if mayBeWritten, rules.contains(.appliesWritesAtMostOnce),
      !isRepeat || rules.contains(.recognisesRetryOnlyIfNotInFlight)
    {
      if proposal?.isUndecided(beside: current, foundBallot) == true { return propose(write, at: ballot) }
      guard current?.registerValue.blob == write.blob else { return finish(.unknown) }
      return isStored ? finish(.chosen(current)) : confirm(current, at: ballot)
    }
    if let current, isRepeat {
      return handleClientRetry(
        current, as: write, current.registerValue.hasContent(of: write) ? isStored : isChosen, at: ballot)
    }
    let visible = current?.registerValue.kind == .value ? current?.registerValue : nil
    if purpose.condition(visible) {
      proposal = Proposal(ballot: ballot, replaced: current?.registerValue)
      return propose(write, at: ballot)
    }
    if isChosen || !rules.contains(.refusesOnlyOnChosen) { return finish(.refused(current)) }
    return confirm(current, at: ballot, mayLackBytes: true, then: Outcome.refused)
  }

  /// Handles a client's retry whose idempotency key matches the current value. It succeeds if the bytes are equal, and
  /// is refused otherwise. This is not reached while the write itself may still take effect, because it could then
  /// follow the client's next operation.
  private mutating func handleClientRetry(
    _ current: AcceptedValue, as write: RegisterValue, _ isChosen: Bool, at ballot: Ballot
  ) -> [Effect] {
    let isSame = current.registerValue.hasContent(of: write)
    // If no owner is known to have the bytes, store those of the retry instead.
    if isSame, holder == nil { return propose(write, at: ballot) }
    let outcome = isSame ? Outcome.chosen : Outcome.refused
    if isChosen || !rules.contains(.recognisesRetryOnlyIfChosen) { return finish(outcome(current)) }
    return confirm(current, at: ballot, then: outcome)
  }

  private mutating func propose(_ write: RegisterValue, at ballot: Ballot) -> [Effect] {
    let held = AcceptedValue(ballot: ballot, registerValue: write, hasBytes: true)
    return accept(Acceptances(held: held, outcome: .chosen(held), mayLackBytes: false))
  }

  /// Proposes the current version again, because it may not be on a quorum yet.
  private mutating func confirm(
    _ current: AcceptedValue?, at ballot: Ballot, mayLackBytes: Bool = false,
    then outcome: (AcceptedValue?) -> Outcome = Outcome.chosen
  ) -> [Effect] {
    guard let current else { return finish(.chosen(nil)) }
    let held = AcceptedValue(ballot: ballot, registerValue: current.registerValue, hasBytes: true)
    return accept(Acceptances(held: held, outcome: outcome(held), mayLackBytes: mayLackBytes))
  }

  private mutating func accept(_ tally: Acceptances) -> [Effect] {
    (state, withoutBytes) = (.accepting(tally), [])
    return [.send(.accept(tally.held.ballot, tally.held.registerValue), to: view.voters)]
  }

  private mutating func repeatAccept(to member: Member) -> [Effect] {
    guard case .accepting(let tally) = state, tally.answers[member] != .done else { return [] }
    return [.send(.accept(tally.held.ballot, tally.held.registerValue), to: [member])]
  }

  private mutating func giveUpWaiting() -> [Effect] {
    switch state {
    case .preparing: retry()
    case .accepting(let tally): askWithoutBytes(tally) ?? retry()
    case .waiting, .finished: []
    }
  }

  /// Retries with a higher ballot after too few owners have agreed, or gives up after `attemptsMax` attempts.
  private mutating func retry() -> [Effect] {
    recordPossibleWrite()
    guard attempt < Self.attemptsMax else { return finish(mayBeWritten ? .unknown : .notWritten) }
    attempt += 1
    state = .waiting
    return [.wantBallot(above: highest, attempt: attempt)]
  }

  private mutating func handleLayoutChange() -> [Effect] {
    if case .finished = state { return [] }
    recordPossibleWrite()
    return finish(.moved)
  }

  /// Sets `mayBeWritten`, unless every voter has refused the write and reported an older version.
  private mutating func recordPossibleWrite() {
    guard case .accepting(let tally) = state, tally.held.registerValue.blob == purpose.write?.blob else { return }
    if tally.answers.count(where: { $0 == .outbid }) < view.voters.count { mayBeWritten = true }
  }

  private mutating func finish(_ outcome: Outcome) -> [Effect] {
    state = .finished
    return [.finish(outcome)]
  }
}
