import KVCluster
import KVCore
import KVLinux

/// One ballot that covers a key and its old versions. Each of them is a separate register, and can be written once at
/// this ballot.
///
/// Every change of a history begins with promises for the key, so the ballots order all changes. A delayed write to an
/// old version is outbid by whatever a later change has written there.
struct HistoryBallot {
  /// The reason why the change must start again.
  enum Interruption: Error {
    /// Too few owners agreed. `isTried` is true if some may have accepted the proposal.
    case failed(above: Ballot, isTried: Bool, hasAbstention: Bool, fullOwners: [Member])
    /// The key's owners have changed.
    case moved(isTried: Bool)
    /// The ballot was used for a preliminary write, such as completing a value that only some owners held.
    case spent

    var isTried: Bool {
      switch self {
      case .failed(_, let isTried, _, _), .moved(let isTried): isTried
      case .spent: false
      }
    }
  }

  /// The value that was found in a register.
  struct StoredRegister {
    let registerValue: RegisterValue
    /// An owner that has the bytes.
    let holder: Member?

    var record: VersionRecord? { registerValue.versionRecord }
    /// If no owner has the bytes, a mark takes their place.
    var bytes: Coordinator.Bytes { Coordinator.Bytes(source: holder, mayLackBytes: holder == nil) }
  }

  let coordinator: Coordinator
  let layout: Layout
  let ballot: Ballot
  /// Whether the change deletes a key or a version. Such a change must succeed despite a full owner, since it may be
  /// what frees space.
  let isRemoving: Bool

  /// Returns the register's chosen value, once a quorum has promised the ballot. A value that only some owners hold is
  /// first proposed to a quorum, which spends the ballot.
  nonisolated(nonsending) func chosen(_ key: Key) async throws(Interruption) -> StoredRegister? {
    try await prepare(key).found
  }

  /// Returns the chosen value, as `chosen` does, with its ballot. For an absent key, the ballot is the quorum's highest
  /// floor. Owners without free space for `newValue` do not promise.
  nonisolated(nonsending) func prepare(_ key: Key, announcing newValue: RegisterValue? = nil)
    async throws(Interruption) -> (found: StoredRegister?, ballot: Ballot)
  {
    var round = Round(.settling, layout.view(of: key.slot))
    let first = round.step(.begin(ballot))
    switch try await run(&round, first, key, .none, announcing: newValue) {
    case .finish(.chosen(let held)):
      return (held.map { StoredRegister(registerValue: $0.registerValue, holder: round.holder) }, round.foundBallot)
    case .send(.accept(_, let registerValue), _):
      try await accept(
        registerValue, for: key, StoredRegister(registerValue: registerValue, holder: round.holder).bytes, isNew: false)
      throw .spent
    default: preconditionFailure("promises lead to nothing else")
    }
  }

  /// Makes a quorum accept a version. `isNew` is false if that changes nothing that clients can see.
  nonisolated(nonsending) func accept(
    _ registerValue: RegisterValue, for key: Key, _ bytes: Coordinator.Bytes, isNew: Bool
  ) async throws(Interruption) {
    var round = Round(Round.Purpose(write: registerValue), layout.view(of: key.slot))
    let first = round.start(proposingAt: ballot, acceptingMarks: isRemoving)
    do throws(Interruption) { _ = try await run(&round, first, key, bytes, isProposing: true) } catch {
      switch error {
      case .failed(let highest, _, let hasAbstention, let fullOwners) where !isNew:
        throw .failed(above: highest, isTried: false, hasAbstention: hasAbstention, fullOwners: fullOwners)
      case .moved where !isNew: throw .moved(isTried: false)
      default: throw error
      }
    }
  }

  /// Schedules the purge of the tombstone that was written at this ballot. A sole owner purges it at once, since it
  /// runs no repair.
  nonisolated(nonsending) func purgeTombstone(_ key: Key) async {
    let view = layout.view(of: key.slot)
    guard view.voters.count == 1, !view.isMoving else { return coordinator.repairQueue.noteDeleted(key) }
    _ = await coordinator.answers(to: .purge(ballot), key, of: view.voters, layout)
  }

  /// Drives a round until it finishes or, unless `isProposing`, until it would propose the value that it has found.
  nonisolated(nonsending) private func run(
    _ round: inout Round, _ first: [Round.Effect], _ key: Key, _ bytes: Coordinator.Bytes, isProposing: Bool = false,
    announcing newValue: RegisterValue? = nil
  ) async throws(Interruption) -> Round.Effect {
    var (talk, effects) = (RoundTransport(coordinator, key, layout, announcing: newValue), first)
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
        throw .failed(
          above: highest, isTried: round.mayBeWritten, hasAbstention: talk.hasAbstention, fullOwners: talk.fullOwners)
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
