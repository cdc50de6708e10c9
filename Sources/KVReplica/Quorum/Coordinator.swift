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
    package let outcome: Round.Outcome
    /// Whether some owner may have accepted the write, if the outcome is uncertain.
    let mayBeWritten: Bool
    /// The owners that have voted for the outcome without having its bytes.
    var withoutBytes: [Member] = []
    var wasOutbid = false
    /// The owners that could not fetch the bytes of a proposal although another owner has them, each with the size of
    /// the value.
    var unsupplied: [Member: Int] = [:]

    init(outcome: Round.Outcome, mayBeWritten: Bool) {
      self.outcome = outcome
      self.mayBeWritten = mayBeWritten
    }

    /// Creates the result of a round that cannot continue.
    init(_ round: Round) {
      self.init(outcome: round.mayBeWritten ? .unknown : .notWritten, mayBeWritten: round.mayBeWritten)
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
  /// value to write.
  nonisolated(nonsending) package func run(
    _ purpose: Round.Purpose, _ key: Key, _ layout: Layout, _ bytes: Bytes = .none, mayBeWritten: Bool = false
  ) async -> Result {
    await keyLocks.withLock(of: key) {
      await runWhileLocked(purpose, key, layout, bytes, mayBeWritten: mayBeWritten)
    } ?? Result(outcome: mayBeWritten ? .unknown : .notWritten, mayBeWritten: mayBeWritten)
  }

  /// Makes the owners accept a chosen value again. The caller must hold the key's lock. Returns false if too few owners
  /// accepted it.
  nonisolated(nonsending) func confirmWhileLocked(_ key: Key, atLeast ballot: Ballot, _ layout: Layout) async -> Bool {
    let result = await runWhileLocked(.reaccepting(ofAtLeast: ballot), key, layout, .none, mayBeWritten: false)
    return if case .chosen = result.outcome { true } else { false }
  }

  nonisolated(nonsending) private func runWhileLocked(
    _ purpose: Round.Purpose, _ key: Key, _ layout: Layout, _ bytes: Bytes, mayBeWritten: Bool
  ) async -> Result {
    // A disk that may have been restored must not reuse a ballot. The caller retries after `.moved`.
    guard layouts.mayVote else { return Result(outcome: .moved, mayBeWritten: mayBeWritten) }
    var round = Round(purpose, layout.view(of: key.slot), mayBeWritten: mayBeWritten)
    var talk = RoundTransport(self, key, layout)
    var (effects, proposedBytes, unsupplied) = (round.start(), 0, [Member: Int]())
    while true {
      guard !effects.isEmpty else {
        guard let event = await talk.next() else {
          // The proposal may have been accepted.
          _ = round.step(.moved)
          return Result(round)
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
        guard let ballot = await ballot(above: highest, attempt) else { return Result(round) }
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
        if case .chosen(let held?) = outcome, held.registerValue.isTombstone { repairQueue.noteDeleted(key) }
        if case .chosen(let held?) = outcome, purpose.write != nil { await talk.awaitSpread(of: held) }
        if case .chosen = outcome { await talk.awaitLaggards() }
        // An owner that abstains may be able to vote in a moment.
        let isPassing = outcome == .notWritten && talk.hasAbstention
        var result = Result(outcome: isPassing ? .moved : outcome, mayBeWritten: round.mayBeWritten)
        (result.withoutBytes, result.wasOutbid, result.unsupplied) = (round.withoutBytes, talk.wasOutbid, unsupplied)
        return result
      }
    }
  }

  nonisolated(nonsending) func ballot(above highest: Ballot, _ attempt: Int) async -> Ballot? {
    if attempt > 1 {
      let most = Self.pauseMicroseconds << min(attempt, 8)
      _ = await IOExecutor.current.wait(until: .after(.microseconds(Int.random(in: most / 2...most))))
    }
    return await store.ballot(above: highest)
  }
}
