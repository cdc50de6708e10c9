import KVCluster
import KVCore
import KVLinux
import KVStore

/// The coordinator of quorum reads and rounds of votes: it asks the owners of a key, and feeds their answers to the state machine.
///
/// A class, so that it is not copied into the frames of each request.
package final class Coordinator: Sendable {
  /// How long a round waits before it begins anew, doubled each time; a random part of it, so that two do not go on in step.
  private static let pauseMicroseconds = 500

  package let acceptors: Acceptors
  let layouts: LayoutStore
  let current: CurrentCluster
  package let store: Store
  package let network: IOExecutor
  package let backgroundTasks: BackgroundTasks
  let readings = ReadCoalescer()
  package var missed: RepairQueue { acceptors.missed }
  /// Two rounds of one node about one key would only outbid each other.
  let turns = KeyLocks()

  init(
    acceptors: Acceptors, layouts: LayoutStore, current: CurrentCluster, store: Store, network: IOExecutor,
    backgroundTasks: BackgroundTasks
  ) {
    (self.acceptors, self.layouts, self.current) = (acceptors, layouts, current)
    (self.store, self.network, self.backgroundTasks) = (store, network, backgroundTasks)
  }

  /// What came of a round.
  package struct Result: Sendable {
    package let outcome: Round.Outcome
    /// Whether the write may have been taken somewhere, where the outcome is not certain.
    let mayBeWritten: Bool
    /// The owners that have voted for the outcome without having its bytes.
    var withoutBytes: [Member] = []
    var wasOutbid = false
    /// The owners that could not get the bytes of a proposal although another one has them, with the number of these bytes.
    var unsupplied: [Member: Int] = [:]

    init(outcome: Round.Outcome, mayBeWritten: Bool) {
      self.outcome = outcome
      self.mayBeWritten = mayBeWritten
    }

    /// What can be said of a round that cannot go on.
    init(_ round: Round) {
      self.init(outcome: round.mayBeWritten ? .unknown : .notWritten, mayBeWritten: round.mayBeWritten)
    }
  }

  /// Where the bytes are that a round is about.
  package struct Bytes: Sendable {
    /// The member that has them.
    package let source: Member?
    /// They themselves, where they are few.
    package var content: SmallContent?
    /// Whether an owner may do without them: if it has no room, or they are lost and the key has versions.
    var mayLackBytes = false

    /// There are none, or the owner that holds what is found has them.
    package static let none = Bytes(source: nil)
  }

  /// Runs a round in the layout, when no other of this node's is about the key. `bytes` are those of what is written.
  nonisolated(nonsending) package func run(
    _ purpose: Round.Purpose, _ key: Key, _ layout: Layout, _ bytes: Bytes = .none, mayBeWritten: Bool = false
  ) async -> Result {
    await turns.withTurn(of: key) {
      await runInTurn(purpose, key, layout, bytes, mayBeWritten: mayBeWritten)
    } ?? Result(outcome: mayBeWritten ? .unknown : .notWritten, mayBeWritten: mayBeWritten)
  }

  /// Has the owners accept a chosen value again, for a caller that holds the key's turn. False if too few did.
  nonisolated(nonsending) func confirmInTurn(_ key: Key, atLeast ballot: Ballot, _ layout: Layout) async -> Bool {
    let result = await runInTurn(.renewal(ofAtLeast: ballot), key, layout, .none, mayBeWritten: false)
    return if case .chosen = result.outcome { true } else { false }
  }

  nonisolated(nonsending) private func runInTurn(
    _ purpose: Round.Purpose, _ key: Key, _ layout: Layout, _ bytes: Bytes, mayBeWritten: Bool
  ) async -> Result {
    // A disk that may have gone back must not use a ballot twice. The request that asks looks again.
    guard layouts.mayVote else { return Result(outcome: .moved, mayBeWritten: mayBeWritten) }
    var round = Round(purpose, layout.view(of: key.slot), mayBeWritten: mayBeWritten)
    var talk = RoundTalk(self, key, layout)
    var (effects, proposedBytes, unsupplied) = (round.start(), 0, [Member: Int]())
    while true {
      guard !effects.isEmpty else {
        guard let event = await talk.next() else {
          // What was proposed may have been accepted.
          _ = round.step(.moved)
          return Result(round)
        }
        effects = round.step(event)
        // That owner would refuse the ACCEPT too, and the write would have to wait for the slowest of the others.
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
        proposedBytes = request.descriptor?.valueBytes ?? 0
        let isWrite = request.descriptor?.upload == purpose.write?.upload
        talk.send(request, to: members, isWrite ? bytes : Bytes(source: round.holder), isWrite: isWrite)
      case .sendWithoutBytes(let request, let members):
        talk.send(request, to: members, Bytes(source: nil, mayLackBytes: true), isWrite: false)
      // An owner that lacks bytes has tried to fetch them before it says so.
      case .supply(_, let member):
        if round.holder != nil { unsupplied[member] = proposedBytes }
        effects += round.step(.unsupplied(member))
        talk.giveUpSilentOwners()
      case .finish(let outcome):
        if case .chosen(let held?) = outcome, held.descriptor.isTombstone { missed.noteDeleted(key) }
        if case .chosen(let held?) = outcome, purpose.write != nil { await talk.awaitSpread(of: held) }
        if case .chosen = outcome { await talk.awaitLaggards() }
        // An owner that gives no vote yet may do so in a moment.
        let isPassing = outcome == .notWritten && talk.hasAside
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
