import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging

/// Brings the owners of a key to the same state, and forgets deletions that all of them hold. What this node lacks it fetches
/// (`KeySync`); what others lack they are told, and fetch it themselves.
struct KeyRepair: Sendable {
  private static let attemptsMax = 4

  typealias Outcome = RepairBacklog.Outcome

  let sync: KeySync
  let current: CurrentCluster
  let layoutStatus: LayoutStatus
  let record: RepairStatus
  let logger: Logger
  /// One at a time repairs a key, so that its bytes come once.
  private let turns = KeyLocks()

  var coordinator: Coordinator { sync.coordinator }
  private var acceptors: Acceptors { coordinator.acceptors }

  /// Repairs a key by a layout: what is found is told under it, and under no newer one.
  func repair(_ key: Key, _ layout: Layout) async -> Outcome {
    await turns.withTurn(of: key) { await repairInTurn(key, layout) } ?? .postponed
  }

  private func repairInTurn(_ key: Key, _ layout: Layout) async -> Outcome {
    // What came is kept until the end: a round may be over before this node's disk has taken part.
    var fetched: Set<VersionID> = []
    let outcome = await repair(key, layout, &fetched)
    for upload in fetched { await coordinator.store.blobs.dropUpload(upload, of: key) }
    return outcome
  }

  private func repair(_ key: Key, _ layout: Layout, _ fetched: inout Set<VersionID>) async -> Outcome {
    let view = layout.view(of: key.slot)
    var toldOthers = false
    var trouble = "its owners do not come to hold the same"
    for attempt in 1...Self.attemptsMax {
      guard let own = current.value.topology.ownMember,
        let reading = try? OwnersReading(view, await coordinator.answers(to: .read, key, of: view.voters, layout))
      else { return .postponed }
      switch reading.outcome {
      case .chosen(_, _, let behind) where behind.isEmpty:
        return await settled(key, layout, view, reading)
      case .chosen(nil, _, _): return .done
      case .chosen(let held?, let holders, let behind):
        if behind.contains(own) {
          // Its bytes, which may be many, do not come twice for one try.
          let failure = await learn(HeldKey(key, held), from: holders, over: reading.held(by: own), layout, &fetched)
          if let failure { return await outcome(failing: failure, held.descriptor) }
        } else if toldOthers {
          return .done
        } else {
          // What they cannot learn at once they note, and look at by themselves.
          let replies = await coordinator.answers(to: .learn(held.ballot, held.descriptor), key, of: behind, layout)
          let silent = behind.filter { replies[$0]?.isSilence == true }
          guard silent.isEmpty else { return .waiting(for: silent) }
          toldOthers = true
        }
      // Restored owners get their votes one after the other, and the last one may have the newest value.
      case .unsettled where !reading.silent.isEmpty && layoutStatus.needsComparison:
        return .waiting(for: reading.silent)
      case .unsettled:
        if let failure = await settle(key, layout, own, reading, isFirst: attempt == 1, &fetched) { trouble = failure }
      case .unavailable: return .waiting(for: reading.silent)
      }
    }
    return .failed(trouble)
  }

  private func outcome(failing reason: String, _ version: ValueVersion) async -> Outcome {
    guard version.kind == .value, let lack = await coordinator.store.freeSpace.lackOfRoom(for: version.valueBytes)
    else {
      return .failed(reason)
    }
    return .lacksRoom(byteCount: version.valueBytes, lack)
  }

  /// All that answered hold the same.
  private func settled(_ key: Key, _ layout: Layout, _ view: View, _ reading: OwnersReading) async -> Outcome {
    if !reading.silent.isEmpty, reading.highest != nil { return .waiting(for: reading.silent) }
    guard let ballot = reading.deletionOfAll, let deletion = reading.highest?.descriptor else { return .done }
    let age = Duration.nanoseconds(Instant.wallNanoseconds - deletion.committedAtNanoseconds)
    // A clock that is ahead does not keep it for ever.
    if age >= .zero - RepairQueue.deletionAge, age < RepairQueue.deletionAge {
      return .notBefore(.after(RepairQueue.deletionAge - max(age, .zero)))
    }
    return await forget(ballot, key, layout, view)
  }

  // MARK: What is missed

  /// Has this node hold what is decided. Returns why it does not.
  private func learn(
    _ missed: HeldKey, from holders: [Member], over had: AcceptedVersion?, _ layout: Layout,
    _ fetched: inout Set<VersionID>
  ) async -> String? {
    let obstacle = await bring(missed, from: holders, &fetched)
    switch await sync.learn(missed, layout) {
    case .done?:
      record.countMended()
      if let had, !had.hasBytes, had.ballot == missed.ballot {
        logger.warning("a damaged value was replaced by another owner's copy", metadata: ["key": "\(missed.key)"])
      }
      return nil
    // This disk's floor is above the ballot, so the key may have been deleted and purged since.
    case .outbid?: return await decide(missed.key, layout, .renewal())
    case .lacksBytes?: return obstacle ?? "its bytes are gone again"
    case .some: return obstacle ?? "this node's store does not take it"
    case nil: return "the layout is changing"
    }
  }

  /// Stages the bytes of a missed version. Returns why that failed.
  private func bring(_ missed: HeldKey, from holders: [Member], _ fetched: inout Set<VersionID>) async -> String? {
    guard missed.descriptor.kind == .value else { return nil }
    switch await sync.bring(missed, from: holders) {
    case .fetched: fetched.insert(missed.descriptor.upload)
    case .present, .current: break
    case .missing: return "no intact copy is available"
    case .failed(let error): return error.reason
    }
    return nil
  }

  // MARK: What is undecided

  /// Has the owners decide where they hold different things. Returns why they do not.
  private func settle(
    _ key: Key, _ layout: Layout, _ own: Member, _ reading: OwnersReading, isFirst: Bool,
    _ fetched: inout Set<VersionID>
  ) async -> String? {
    guard let highest = reading.highest else { return await decide(key, layout, .certainty) }
    let holders = reading.holders(of: highest.ballot)
    if !holders.contains(own) {
      // A round hears of it that is run by the owner that holds it: its own word comes first.
      if !isFirst { await haveLook(key, holders) }
      if let obstacle = await bring(HeldKey(key, highest), from: holders, &fetched), holders.isEmpty { return obstacle }
    }
    return await decide(key, layout, .certainty(ofAtLeast: highest.ballot))
  }

  private func decide(_ key: Key, _ layout: Layout, _ purpose: Round.Purpose) async -> String? {
    switch await coordinator.run(purpose, key, layout).outcome {
    case .chosen:
      record.countMended()
      return nil
    case .moved: return "the layout is changing"
    case .refused, .notWritten, .unknown: return "too few of its owners agree"
    }
  }

  private func haveLook(_ key: Key, _ members: [Member]) async {
    let cluster = current.value
    for member in members {
      // An owner that does not hear it finds the difference when it compares.
      _ = await acceptors.peers.ask(.look(key), of: member, cluster)
    }
  }

  // MARK: What was deleted

  /// A round may have been promised something by an owner that did not hold the deletion yet. Once all have promised more,
  /// holding it, it gets nothing from them any more, and the deletion can be forgotten.
  private func forget(_ deletion: Ballot, _ key: Key, _ layout: Layout, _ view: View) async -> Outcome {
    await coordinator.turns.withTurn(of: key) {
      guard let promises = await promises(above: deletion, key, layout, view) else {
        return .failed("this node's disk gives no ballot")
      }
      let missing = view.voters.filter { voter in
        guard case .answer(.promised(let state), member: voter) = promises[voter] else { return true }
        return state.ballot != deletion
      }
      guard missing.isEmpty else { return .waiting(for: missing) }
      let answers = await coordinator.answers(to: .purge(deletion), key, of: view.voters, layout)
      record.countForgotten()
      // An owner that has not done it holds a file of no bytes, which the next comparison settles.
      let late = view.voters.filter { voter in
        if case .answer(.done, member: voter) = answers[voter] { return false }
        return true
      }
      return late.isEmpty ? .done : .waiting(for: late)
    } ?? .postponed
  }

  /// Asks all owners for a promise; nil if there is no ballot. An owner that was killed promises nothing below its horizon, which
  /// is far ahead of the clocks: so a ballot that is outbid is followed by one above that.
  private func promises(
    above deletion: Ballot, _ key: Key, _ layout: Layout, _ view: View
  ) async -> [Member: Acceptors.Reply]? {
    var (highest, replies) = (deletion, [Member: Acceptors.Reply]())
    for _ in 0..<2 {
      guard let ballot = await coordinator.store.ballot(above: highest) else { return nil }
      replies = await coordinator.answers(to: .prepare(ballot), key, of: view.voters, layout)
      for case .answer(.outbid(let promised, _), _) in replies.values { highest = max(highest, promised) }
      if highest < ballot { break }
    }
    return replies
  }
}

extension RepairBacklog.Outcome {
  /// The key is to be looked at again soon, whichever owners answer.
  fileprivate static let postponed = waiting(for: [])
}
