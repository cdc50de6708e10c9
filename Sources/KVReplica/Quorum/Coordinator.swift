import KVCluster
import KVCore
import KVLinux
import KVStore

/// The coordinator of quorum reads and rounds of votes: it asks the owners of a key, and feeds their answers to the
/// state machine.
///
/// A class, so that it is not copied into the frames of each request.
package final class Coordinator: Sendable {
  /// The base of the backoff before a round is retried. The backoff doubles with each attempt, and is randomized so
  /// that two rounds do not retry in lockstep.
  private static let pauseMicroseconds = 500

  package let acceptors: Acceptors
  let layouts: LayoutStore
  let current: CurrentCluster
  package let store: Store
  package let network: IOExecutor
  package let backgroundTasks: BackgroundTasks
  let readCoalescer = ReadCoalescer()
  package var repairQueue: RepairQueue { acceptors.repairQueue }
  /// Serializes this node's rounds for each key, since two concurrent rounds would only outbid each other.
  let keyLocks = KeyLocks()

  init(
    acceptors: Acceptors, layouts: LayoutStore, current: CurrentCluster, store: Store, network: IOExecutor,
    backgroundTasks: BackgroundTasks
  ) {
    (self.acceptors, self.layouts, self.current) = (acceptors, layouts, current)
    (self.store, self.network, self.backgroundTasks) = (store, network, backgroundTasks)
  }

  /// The outcome of a round, with details about the owners.
  package struct Result: Sendable {
    package private(set) var outcome: Round.Outcome
    /// Whether some owner may have accepted the write, if the outcome is uncertain.
    let mayBeWritten: Bool
    /// The owners that have voted for the outcome without having its bytes.
    var withoutBytes: [Member] = []
    var wasOutbid = false
    /// The owners that could not fetch the bytes of a proposal although another owner has them, each with the size of
    /// the value.
    var unsupplied: [Member: Int] = [:]
    /// The owners that have refused the last attempt because they have no free space for the write.
    var fullOwners: [Member] = []
    /// The write's first proposal, if an owner may have accepted it.
    var proposal: Proposal?
    /// Whether the round has ended because this disk did not record its ballot.
    var lacksBallot = false

    init(outcome: Round.Outcome, mayBeWritten: Bool) {
      self.outcome = outcome
      self.mayBeWritten = mayBeWritten
    }

    /// Creates the result of a round that could not continue.
    fileprivate init(_ round: Round, _ talk: RoundTransport, lacksBallot: Bool = false) {
      self.init(outcome: round.mayBeWritten ? .unknown : .notWritten, mayBeWritten: round.mayBeWritten)
      (fullOwners, proposal) = (talk.fullOwners, round.mayBeWritten ? round.proposal : nil)
      self.lacksBallot = lacksBallot
    }

    /// Creates the result of a round that has finished.
    fileprivate init(
      _ round: Round, _ talk: RoundTransport, _ outcome: Round.Outcome, isLastAttempt: Bool, unsupplied: [Member: Int]
    ) {
      self.init(round, talk)
      // An owner that abstains may be able to vote in a moment.
      let hasGivenUp = outcome == .notWritten || outcome == .unknown && isLastAttempt
      self.outcome = hasGivenUp && talk.hasAbstention ? .moved : outcome
      (withoutBytes, wasOutbid, self.unsupplied) = (round.withoutBytes, talk.wasOutbid, unsupplied)
    }
  }

  /// The location of the bytes of the value that a round proposes.
  package struct Bytes: Sendable {
    /// The member that has the bytes.
    package let source: Member?
    /// The bytes themselves, if the value is small.
    package var content: SmallContent?
    /// Whether an owner may accept the value without its bytes: if it has no free space, or if the bytes are lost and
    /// the key has versions.
    var mayLackBytes = false

    /// No location: either there are no bytes, or they are on the owner that holds the value that the round finds.
    package static let none = Bytes(source: nil)
  }

  /// Runs a round under `layout`, after any other round of this node for the key has finished. `bytes` locates the
  /// value to write. `mayBeWritten` and `proposal` describe the write's earlier rounds. `ballotTimeout` limits each
  /// wait for this disk to record a ballot.
  nonisolated(nonsending) package func run(
    _ purpose: Round.Purpose, _ key: Key, _ layout: Layout, _ bytes: Bytes = .none, mayBeWritten: Bool = false,
    proposal: Proposal? = nil, ballotTimeout: Duration? = nil
  ) async -> Result {
    await keyLocks.withLock(of: key) {
      await runWhileLocked(
        purpose, key, layout, bytes, mayBeWritten: mayBeWritten, proposal: proposal, ballotTimeout: ballotTimeout)
    } ?? Result(outcome: mayBeWritten ? .unknown : .notWritten, mayBeWritten: mayBeWritten)
  }

  /// Makes the owners accept a chosen value again. The caller must hold the key's lock. Returns false if too few owners
  /// accepted it.
  nonisolated(nonsending) func confirmWhileLocked(_ key: Key, atLeast ballot: Ballot, _ layout: Layout) async -> Bool {
    let result = await runWhileLocked(.reaccepting(ofAtLeast: ballot), key, layout, .none, mayBeWritten: false)
    return if case .chosen = result.outcome { true } else { false }
  }

  nonisolated(nonsending) private func runWhileLocked(
    _ purpose: Round.Purpose, _ key: Key, _ layout: Layout, _ bytes: Bytes, mayBeWritten: Bool,
    proposal: Proposal? = nil, ballotTimeout: Duration? = nil
  ) async -> Result {
    // A disk that may have been restored must not reuse a ballot. The caller retries after `.moved`.
    guard layouts.mayVote else { return Result(outcome: .moved, mayBeWritten: mayBeWritten) }
    var round = Round(purpose, layout.view(of: key.slot), mayBeWritten: mayBeWritten, proposal: proposal)
    var talk = RoundTransport(self, key, layout, announcing: purpose.write)
    var (effects, proposedBytes, unsupplied, isLastAttempt) = (round.start(), 0, [Member: Int](), false)
    while true {
      guard !effects.isEmpty else {
        guard let event = await talk.next() else {
          _ = round.step(.moved)  // The proposal may have been accepted.
          return Result(round, talk)
        }
        effects = round.step(event)
        // Retry with a higher ballot: the owner that outbid the PREPARE would also refuse the ACCEPT, and the write
        // would then wait for the slowest of the others.
        if effects.isEmpty, purpose.write != nil, talk.isAtFirstPrepare, talk.wasOutbid {
          effects = round.step(.timedOut)
        }
        continue
      }
      switch effects.removeFirst() {
      case .wantBallot(let highest, let attempt):
        guard !talk.lacksSpace, let ballot = await ballot(above: highest, attempt, within: ballotTimeout) else {
          return Result(round, talk, lacksBallot: !talk.lacksSpace)
        }
        isLastAttempt = attempt == Round.attemptsMax
        effects += round.step(.begin(ballot))
      case .send(let request, let members):
        proposedBytes = request.registerValue?.valueBytes ?? 0
        let isWrite = request.registerValue?.blob == purpose.write?.blob
        talk.send(request, to: members, isWrite ? bytes : Bytes(source: round.holder), isWrite: isWrite)
      case .sendWithoutBytes(let request, let members):
        talk.send(request, to: members, Bytes(source: nil, mayLackBytes: true), isWrite: false)
      // An owner that reports missing bytes has already tried to fetch them.
      case .supply(_, let member):
        if round.holder != nil { unsupplied[member] = proposedBytes }
        effects += round.step(.unsupplied(member))
        talk.giveUpSilentOwners()
      case .finish(let outcome):
        if case .chosen(let held) = outcome { await complete(held, of: key, isWrite: purpose.write != nil, &talk) }
        return Result(round, talk, outcome, isLastAttempt: isLastAttempt, unsupplied: unsupplied)
      }
    }
  }

  /// Performs the steps between the choice of a version and the end of its round.
  nonisolated(nonsending) private func complete(
    _ chosen: AcceptedValue?, of key: Key, isWrite: Bool, _ talk: inout RoundTransport
  ) async {
    if chosen?.registerValue.isTombstone == true { repairQueue.noteDeleted(key) }
    if let chosen, isWrite { await talk.awaitSpread(of: chosen) }
    await talk.awaitLaggards()
  }

  /// Returns the ballot for an attempt, after the backoff. Returns nil if this disk fails to record the ballot, or does
  /// not do so within `timeout`.
  nonisolated(nonsending) func ballot(above highest: Ballot, _ attempt: Int, within timeout: Duration?) async -> Ballot?
  {
    if attempt > 1 {
      let most = Self.pauseMicroseconds << min(attempt, 8)
      _ = await IOExecutor.current.wait(until: .after(.microseconds(Int.random(in: most / 2...most))))
    }
    guard let timeout else { return await store.ballot(above: highest) }
    if let ballot = store.votes.ballotWithoutIO(above: highest) { return ballot }
    return await backgroundTasks.complete([nil], about: current.value.topology.ownMember, within: timeout) {
      [store] _ in await store.ballot(above: highest)
    }[0]
  }
}
