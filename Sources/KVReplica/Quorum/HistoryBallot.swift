import KVCluster
import KVCore
import KVLinux

/// One ballot for a key and its old versions. Each of them is a register of its own, and can be written once at that ballot.
///
/// Every change of a history begins with promises for the key, so the ballots order all changes. What a change writes late, to an old
/// version, is outbid by what a later change has written there.
struct HistoryBallot {
  /// Why the change must begin again.
  enum Interruption: Error {
    /// Too few owners have agreed. `isTried` says that some may have accepted what was proposed.
    case failed(above: Ballot, isTried: Bool, hasAside: Bool)
    /// The owners are others by now.
    case moved(isTried: Bool)
    /// The ballot was used up to make something certain first.
    case spent

    var isTried: Bool {
      switch self {
      case .failed(_, let isTried, _), .moved(let isTried): isTried
      case .spent: false
      }
    }
  }

  /// What a register holds.
  struct Found {
    let descriptor: ValueVersion
    /// An owner that has the bytes.
    let holder: Member?

    var record: VersionRecord? { descriptor.versionRecord }
    /// If no owner has the bytes, a mark takes their place.
    var bytes: Coordinator.Bytes { Coordinator.Bytes(source: holder, mayLackBytes: holder == nil) }
  }

  let coordinator: Coordinator
  let layout: Layout
  let ballot: Ballot
  /// Whether the change deletes a key or a version. It must then succeed beside a full owner, as it may be what frees room.
  let acceptsMarks: Bool

  /// What is chosen, once a quorum has promised the ballot. What only some owners hold is made certain first.
  nonisolated(nonsending) func chosen(_ key: Key) async throws(Interruption) -> Found? {
    try await prepare(key).found
  }

  /// What is chosen, and at which ballot. For an absent key that is the quorum's highest floor.
  nonisolated(nonsending) func prepare(_ key: Key) async throws(Interruption) -> (found: Found?, ballot: Ballot) {
    var round = Round(.certainty, layout.view(of: key.slot))
    let first = round.step(.begin(ballot))
    switch try await run(&round, first, key, .none) {
    case .finish(.chosen(let held)):
      return (held.map { Found(descriptor: $0.descriptor, holder: round.holder) }, round.foundBallot)
    case .send(.accept(_, let descriptor), _):
      try await accept(descriptor, for: key, Found(descriptor: descriptor, holder: round.holder).bytes, isNew: false)
      throw .spent
    default: preconditionFailure("promises lead to nothing else")
    }
  }

  /// Has a quorum accept a version. Unless it `isNew`, it changes nothing that clients see.
  nonisolated(nonsending) func accept(
    _ descriptor: ValueVersion, for key: Key, _ bytes: Coordinator.Bytes, isNew: Bool
  ) async throws(Interruption) {
    var round = Round(Round.Purpose(write: descriptor), layout.view(of: key.slot))
    let first = round.start(proposingAt: ballot, acceptingMarks: acceptsMarks)
    do throws(Interruption) { _ = try await run(&round, first, key, bytes, isProposing: true) } catch {
      switch error {
      case .failed(let highest, _, let hasAside) where !isNew:
        throw .failed(above: highest, isTried: false, hasAside: hasAside)
      case .moved where !isNew: throw .moved(isTried: false)
      default: throw error
      }
    }
  }

  /// Has a tombstone of this ballot forgotten. A sole owner does so at once, as it runs no repair.
  nonisolated(nonsending) func forget(_ key: Key) async {
    let view = layout.view(of: key.slot)
    guard view.voters.count == 1, !view.isMoving else { return coordinator.missed.noteDeleted(key) }
    _ = await coordinator.answers(to: .purge(ballot), key, of: view.voters, layout)
  }

  /// Drives a round until it ends, or would propose what it has found.
  nonisolated(nonsending) private func run(
    _ round: inout Round, _ first: [Round.Effect], _ key: Key, _ bytes: Coordinator.Bytes, isProposing: Bool = false
  ) async throws(Interruption) -> Round.Effect {
    var (talk, effects) = (RoundTalk(coordinator, key, layout), first)
    while true {
      guard !effects.isEmpty else {
        effects = round.step(await talk.next() ?? .moved)
        continue
      }
      let effect = effects.removeFirst()
      switch effect {
      case .send(.accept, _) where !isProposing: return effect
      case .send(let request, let members): talk.send(request, to: members, bytes, isWrite: isProposing)
      case .supply(_, let member): effects += round.step(.unsupplied(member))
      case .wantBallot(let highest, _):
        throw .failed(above: highest, isTried: round.mayBeWritten, hasAside: talk.hasAside)
      case .finish(.moved): throw .moved(isTried: round.mayBeWritten)
      case .finish:
        if isProposing, case .finish(.chosen(let held?)) = effect { await talk.awaitSpread(of: held) }
        await talk.awaitLaggards()
        return effect
      case .sendWithoutBytes(let request, let members):
        talk.send(request, to: members, Coordinator.Bytes(source: nil, mayLackBytes: true), isWrite: false)
      }
    }
  }
}
