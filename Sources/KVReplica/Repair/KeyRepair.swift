import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging

/// Brings the owners of a key to the same state, and purges tombstones that all of them hold. This node fetches a
/// version that it lacks (`KeySync`). Other owners are notified of a version that they lack, and fetch it themselves.
struct KeyRepair: Sendable {
  private static let attemptsMax = 4

  typealias Outcome = RepairBacklog.Outcome

  let sync: KeySync
  let current: CurrentCluster
  let layoutStatus: LayoutStatus
  let record: RepairStatus
  let logger: Logger
  /// Serializes the repairs of each key, so that its bytes are fetched only once.
  private let keyLocks = KeyLocks()

  var coordinator: Coordinator { sync.coordinator }
  private var acceptors: Acceptors { coordinator.acceptors }

  /// Repairs a key under `layout`. The result is sent to the owners under that layout, never under a newer one.
  func repair(_ key: Key, _ layout: Layout) async -> Outcome {
    await keyLocks.withLock(of: key) { await repairWhileLocked(key, layout) } ?? .postponed
  }

  private func repairWhileLocked(_ key: Key, _ layout: Layout) async -> Outcome {
    // Keep fetched bytes until the end, because a round may finish before this node's disk has taken part.
    var fetched: Set<BlobID> = []
    let outcome = await repair(key, layout, &fetched)
    for upload in fetched { await coordinator.store.blobs.dropUpload(upload, of: key) }
    return outcome
  }

  private func repair(_ key: Key, _ layout: Layout, _ fetched: inout Set<BlobID>) async -> Outcome {
    let view = layout.view(of: key.slot)
    var toldOthers = false
    var trouble = "its owners do not come to hold the same"
    for attempt in 1...Self.attemptsMax {
      guard let own = current.value.topology.ownMember,
        let reading = try? OwnersReading(view, await coordinator.answers(to: .read, key, of: view.voters, layout))
      else { return .postponed }
      switch reading.outcome {
      case .chosen(_, _, let behind) where behind.isEmpty:
        return await finishAgreedKey(key, layout, view, reading)
      case .chosen(nil, _, _): return .done
      case .chosen(let held?, let holders, let behind):
        if behind.contains(own) {
          // Return after a failure, so that one repair does not fetch a large value twice.
          let failure = await learn(HeldKey(key, held), from: holders, over: reading.held(by: own), layout, &fetched)
          if let failure { return await outcome(failing: failure, held.registerValue) }
        } else if toldOthers {
          return .done
        } else {
          // An owner that cannot learn the version at once queues the key for its own repair.
          let replies = await coordinator.answers(to: .learn(held.ballot, held.registerValue), key, of: behind, layout)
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

  private func outcome(failing reason: String, _ version: RegisterValue) async -> Outcome {
    guard version.kind == .value, let lack = await coordinator.store.freeSpace.reasonForNoSpace(for: version.valueBytes)
    else {
      return .failed(reason)
    }
    return .lacksRoom(byteCount: version.valueBytes, lack)
  }

  /// Finishes the repair of a key on which all responding owners agree, and purges its tombstone if that is due.
  private func finishAgreedKey(_ key: Key, _ layout: Layout, _ view: View, _ reading: OwnersReading) async -> Outcome {
    if !reading.silent.isEmpty, reading.highest != nil { return .waiting(for: reading.silent) }
    guard let ballot = reading.unanimousTombstoneBallot, let deletion = reading.highest?.registerValue else {
      return .done
    }
    let age = Duration.nanoseconds(Instant.wallNanoseconds - deletion.committedAtNanoseconds)
    // A timestamp from a clock that is far ahead must not keep the tombstone forever.
    if age >= .zero - RepairQueue.tombstonePurgeAge, age < RepairQueue.tombstonePurgeAge {
      return .notBefore(.after(RepairQueue.tombstonePurgeAge - max(age, .zero)))
    }
    return await purge(ballot, key, layout, view)
  }

  // MARK: Missed versions

  /// Makes this disk accept a chosen version. Returns the reason for a failure, or nil on success.
  private func learn(
    _ missed: HeldKey, from holders: [Member], over had: AcceptedValue?, _ layout: Layout,
    _ fetched: inout Set<BlobID>
  ) async -> String? {
    let obstacle = await stageMissedBytes(missed, from: holders, &fetched)
    switch await sync.learn(missed, layout) {
    case .done?:
      record.countRepaired()
      if let had, !had.hasBytes, had.ballot == missed.ballot {
        logger.warning("a damaged value was replaced by another owner's copy", metadata: ["key": "\(missed.key)"])
      }
      return nil
    // This disk's floor is above the ballot, so the key may have been deleted and purged since.
    case .outbid?: return await decide(missed.key, layout, .reaccepting())
    case .lacksBytes?: return obstacle ?? "its bytes are gone again"
    case .some: return obstacle ?? "this node's store does not take it"
    case nil: return "the layout is changing"
    }
  }

  /// Stages the bytes of a missed version. Returns the reason for a failure, or nil on success.
  private func stageMissedBytes(_ missed: HeldKey, from holders: [Member], _ fetched: inout Set<BlobID>) async
    -> String?
  {
    guard missed.registerValue.kind == .value else { return nil }
    switch await sync.stageBytes(missed, from: holders) {
    case .fetched: fetched.insert(missed.registerValue.blob)
    case .present, .current: break
    case .missing: return "no intact copy is available"
    case .failed(let error): return error.reason
    }
    return nil
  }

  // MARK: Undecided versions

  /// Runs a round for a key whose owners hold different versions. Returns the reason for a failure, or nil on success.
  private func settle(
    _ key: Key, _ layout: Layout, _ own: Member, _ reading: OwnersReading, isFirst: Bool,
    _ fetched: inout Set<BlobID>
  ) async -> String? {
    guard let highest = reading.highest else { return await decide(key, layout, .settling) }
    let holders = reading.holders(of: highest.ballot)
    if !holders.contains(own) {
      // Ask the holders to repair the key too: a round that a holder runs is certain to see the version, because its
      // own vote comes first.
      if !isFirst { await requestRepair(key, holders) }
      if let obstacle = await stageMissedBytes(HeldKey(key, highest), from: holders, &fetched), holders.isEmpty {
        return obstacle
      }
    }
    return await decide(key, layout, .settling(ofAtLeast: highest.ballot))
  }

  private func decide(_ key: Key, _ layout: Layout, _ purpose: Round.Purpose) async -> String? {
    switch await coordinator.run(purpose, key, layout).outcome {
    case .chosen:
      record.countRepaired()
      return nil
    case .moved: return "the layout is changing"
    case .refused, .notWritten, .unknown: return "too few of its owners agree"
    }
  }

  private func requestRepair(_ key: Key, _ members: [Member]) async {
    let cluster = current.value
    for member in members {
      // An owner that misses this message finds the difference in its next comparison.
      _ = await acceptors.peers.ask(.repair(key), of: member, cluster)
    }
  }

  // MARK: Tombstones

  /// Purges a tombstone, after all owners have promised a higher ballot while they hold it. An earlier round may have a
  /// promise from an owner that did not hold the tombstone yet. After the new promises, no owner accepts anything from
  /// that round, so the purge is safe.
  private func purge(_ deletion: Ballot, _ key: Key, _ layout: Layout, _ view: View) async -> Outcome {
    await coordinator.keyLocks.withLock(of: key) {
      guard let promises = await promises(above: deletion, key, layout, view) else {
        return .failed("this node's disk gives no ballot")
      }
      let missing = view.voters.filter { voter in
        guard case .answer(.promised(let state), member: voter) = promises[voter] else { return true }
        return state.ballot != deletion
      }
      guard missing.isEmpty else { return .waiting(for: missing) }
      let answers = await coordinator.answers(to: .purge(deletion), key, of: view.voters, layout)
      record.countPurged()
      // An owner that has not purged the tombstone keeps an empty file, which the next comparison handles.
      let late = view.voters.filter { voter in
        if case .answer(.done, member: voter) = answers[voter] { return false }
        return true
      }
      return late.isEmpty ? .done : .waiting(for: late)
    } ?? .postponed
  }

  /// Asks all owners for a promise. Returns nil if no ballot is available. An owner that was killed promises nothing
  /// below its horizon, which is far ahead of the clocks, so an outbid ballot is retried once with a higher one.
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
  /// Retry the key soon, regardless of which owners respond.
  fileprivate static let postponed = waiting(for: [])
}
