import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Synchronization

/// Submits writes to the owners of a key. The first owner that responds and is not slow runs the round, whichever node
/// received the request, because rounds of several nodes for one key would outbid each other.
package struct Writes: Sendable {
  /// A write to be decided, with its conditions.
  package struct Command: Sendable {
    package let key: Key
    package let registerValue: RegisterValue
    /// The bytes of a small value. If nil, any bytes are staged on the `holders`.
    package let content: SmallContent?
    package let preconditions: Preconditions
    /// The change of the key's versions, as in `WriteCommand`.
    package let change: VersionChange?
    /// The owners that have staged the bytes, with the best source first. Empty if only this node has.
    package let holders: [Member]

    package init(
      key: Key, registerValue: RegisterValue, content: SmallContent?, preconditions: Preconditions,
      change: VersionChange?, holders: [Member] = []
    ) {
      (self.key, self.registerValue, self.content, self.preconditions) = (key, registerValue, content, preconditions)
      (self.change, self.holders) = (change, holders)
    }

    var isDeletion: Bool { registerValue.kind == .deletion }
    var condition: WriteCondition { WriteCondition(preconditions, for: isDeletion ? .delete : .put) }

    /// Whether the write involves the key's versions, rather than only its value.
    fileprivate var needsHistory: Bool {
      guard case .write(let terms)? = change else { return change != nil || key.isOldVersion }
      return terms.needsHistory || key.isOldVersion
    }
  }

  let layouts: LayoutStore
  let current: CurrentCluster
  let reports: PeerReports
  let settings: SettingsExchange
  let settingsGate: SettingsGate
  package let coordinator: Coordinator

  /// Submits a write to the owners, and retries it if the layout changes. Never returns `.moved`. `prepare` is called
  /// before each attempt; it may take long, and the layout may change meanwhile.
  nonisolated(nonsending) package func decide(_ order: Command, preparing prepare: (Cluster) async -> Void) async
    -> WriteReport
  {
    var mayBeWritten = false
    let report = try? await current.retryingIfStale(current.value) { cluster throws(ExchangeError) -> WriteReport? in
      await prepare(cluster)
      guard let layout = layouts.knownLayout else { return nil }
      let report = await decide(order, layout, current.value.topology.ownMember, mayBeWritten)
      guard case .moved(let mayBe) = report else { return report }
      mayBeWritten = mayBe
      throw .staleLayout(about: "\(order.key)")
    }
    return report ?? (mayBeWritten ? .unknown : .notWritten)
  }

  /// Offers the write to one owner after another. An owner that does not respond may still have written it, whereas an
  /// owner that reports `.notWritten` has not and never will.
  nonisolated(nonsending) private func decide(_ order: Command, _ layout: Layout, _ own: Member?, _ mayBeWritten: Bool)
    async -> WriteReport
  {
    var mayBeWritten = mayBeWritten
    var report = WriteReport.moved(mayBeWritten: mayBeWritten)
    let slow = coordinator.acceptors.peers.slow.members(of: layout)
    let view = layout.view(of: order.key.slot)
    // An owner that has failed to stage the bytes may have a hanging disk that is not known to be slow yet.
    let suspect = order.holders.isEmpty ? [] : view.voters.filter { !order.holders.contains($0) }
    for owner in view.voters.putting(last: slow).putting(last: suspect) where !layout.lost.contains(owner) {
      switch await ask(owner, order, layout, own, mayBeWritten) {
      case .report(.notWritten): report = .notWritten
      // The next coordinator may reach an owner that this one could not.
      case .report(.ownersFull(let full, mayBeWritten: false)) where view.hasQuorum(without: full):
        report = .ownersFull(full, mayBeWritten: false)
      case .report(let final): return final
      case .notAsked: continue
      case .silence:
        mayBeWritten = true
        report = .unknown
      }
    }
    return report
  }

  nonisolated(nonsending) private func ask(
    _ owner: Member, _ order: Command, _ layout: Layout, _ own: Member?, _ mayBeWritten: Bool
  ) async -> CommandReply {
    if owner == own {
      guard layouts.mayVote else { return .notAsked }
      let bytes = Coordinator.Bytes(source: order.holders.first ?? owner, content: order.content)
      var attempts = WriteAttempts(mayBeWritten: mayBeWritten)
      // If this disk hangs, the next owner takes over, as it does from any other owner that is silent.
      if layout.view(of: order.key.slot).voters.count > 1 {
        attempts.ballotTimeout = current.value.limits.connectTimeout
      }
      let report = await run(order, layout, bytes, &attempts)
      return attempts.lacksBallot && attempts.mayBeWritten ? .silence : .report(report)
    }
    let cluster = current.value
    guard let peer = cluster.topology.peer(of: owner), hasReportedRecently(owner, layout) else { return .notAsked }
    // A disk that has left the layout cannot be named as a source. It has pushed the bytes to the owners.
    let asked = WriteCommand(
      epoch: layout.groups[order.key.slot.group].epoch, key: order.key, registerValue: order.registerValue,
      source: order.holders.first ?? own ?? owner, content: order.content, conditions: order.preconditions.lines,
      mayAlreadyBeApplied: mayBeWritten,
      change: order.change)
    return await coordinator.acceptors.peers.delegate(asked, by: layout.version, of: peer, cluster)
  }

  /// Returns whether the owner's disk has reported recently. Other owners are not worth asking: a hung host accepts
  /// connections but never responds, and a host with a different disk has no vote.
  private func hasReportedRecently(_ owner: Member, _ layout: Layout) -> Bool {
    layout.members.contains { $0.member == owner && reports.hasReportedLately($0.disk) }
  }

  /// Runs the round for a write that another node has delegated. That node must have the same layout.
  nonisolated(nonsending) package func handle(_ order: WriteCommand) async -> PeerResponse? {
    let group = order.key.slot.group
    guard layouts.mayVote, let layout = layouts.knownLayout, layouts.epoch(of: group) == order.epoch,
      let own = current.value.topology.ownMember, layout.view(of: order.key.slot).hasVoter(own)
    else { return .otherLayout(layouts.knownLayout?.version ?? 0) }
    let preconditions: Preconditions
    do throws(HTTPSyntaxError) { preconditions = try Preconditions(lines: order.conditions, now: .now) } catch {
      return nil
    }
    let mine = Command(
      key: order.key, registerValue: order.registerValue, content: order.content, preconditions: preconditions,
      change: order.change)
    let bytes = Coordinator.Bytes(source: order.source, content: order.content)
    var attempts = WriteAttempts(mayBeWritten: order.mayAlreadyBeApplied)
    return .written(await run(mine, layout, bytes, &attempts))
  }

  /// Coordinates a write on this node. If the layout changes after an owner may have accepted the write, this node
  /// continues under the new layout, because only it has the evidence to prove that the write was not chosen.
  nonisolated(nonsending) private func run(
    _ order: Command, _ layout: Layout, _ bytes: Coordinator.Bytes, _ attempts: inout WriteAttempts
  ) async -> WriteReport {
    let report = await attempt(order, layout, bytes, &attempts)
    guard case .moved(mayBeWritten: true) = report else { return report }
    // The host that has delegated the write waits twice as long.
    let timeout = current.value.limits.connectTimeout
    let resumed = try? await current.retryingIfStale(current.value, for: timeout) {
      cluster throws(ExchangeError) -> WriteReport? in
      guard cluster.topology.ownMember != nil, let latest = layouts.knownLayout,
        attempts.canResume(order.key.slot, from: layout, under: latest)
      else { return nil }
      let resumed = await attempt(order, latest, bytes, &attempts)
      if case .moved = resumed { throw .staleLayout(about: "\(order.key)") }
      return resumed
    }
    return resumed ?? report
  }

  /// Runs a round for a write under one layout. A deletion of an absent key writes nothing.
  nonisolated(nonsending) private func attempt(
    _ order: Command, _ layout: Layout, _ bytes: Coordinator.Bytes, _ attempts: inout WriteAttempts
  ) async -> WriteReport {
    guard await settingsGate.mayChange(order.key) else { return .undecided(mayBeWritten: attempts.mayBeWritten) }
    // A new or emptied host has no rules yet, and one that has just started knows only its own clock.
    if settings.isStarting, order.change != nil || settings.hasUnfetchedSettings { await settings.confirm() }
    guard !order.needsHistory, versionPolicy(of: order.key).isOff else {
      return await changeHistory(order, layout, bytes, &attempts)
    }
    let (isDeletion, condition) = (order.isDeletion, order.condition)
    let seen = Mutex<Bool?>(nil)
    let purpose = Round.Purpose(write: order.registerValue) { present in
      seen.withLock { $0 = present != nil }
      return (present != nil || !isDeletion) && condition.holds(present)
    }
    let result = await coordinator.run(
      purpose, order.key, layout, bytes, mayBeWritten: attempts.mayBeWritten, proposal: attempts.proposal,
      ballotTimeout: attempts.ballotTimeout)
    attempts.lacksBallot = result.lacksBallot
    (attempts.mayBeWritten, attempts.proposal) = (result.mayBeWritten, attempts.proposal ?? result.proposal)
    switch result.outcome {
    case .refused(let held?) where held.registerValue.versionRecord != nil:
      return await changeHistory(order, layout, bytes, &attempts)
    case .chosen(let held?) where held.registerValue.blob != order.registerValue.blob: return .doneBefore
    case .refused(let held?) where order.registerValue.isRetryOf(held.registerValue): return .idempotencyConflict
    // A deletion is made only where there is a value.
    case .chosen: return .done(existed: isDeletion ? true : seen.withLock { $0 })
    case .refused(let held): return .refused(exists: held?.registerValue.kind == .value)
    case .notWritten: return .undecided(mayBeWritten: false, fullOwners: result.fullOwners)
    case .unknown: return .undecided(mayBeWritten: true, fullOwners: result.fullOwners)
    case .moved: return .moved(mayBeWritten: result.mayBeWritten)
    }
  }

  nonisolated(nonsending) private func changeHistory(
    _ order: Command, _ layout: Layout, _ bytes: Coordinator.Bytes, _ attempts: inout WriteAttempts
  ) async -> WriteReport {
    let key = order.key.clientKeyAndVersion?.key ?? order.key
    await settings.compareClocks()
    let mayLackRules = await mayLackRules(for: key)
    return await coordinator.keyLocks.withLock(of: key) { [self] in
      var change = HistoryChange(
        coordinator: coordinator, layout: layout, command: order, bytes: bytes, key: key,
        policy: versionPolicy(of: key), mayLackRules: mayLackRules, passedTime: { settings.clusterTimeLowerBound },
        mayBeWritten: attempts.mayBeWritten, triedBallot: attempts.historyBallot,
        ballotTimeout: attempts.ballotTimeout)
      let report = await change.run()
      attempts.lacksBallot = change.lacksBallot
      (attempts.mayBeWritten, attempts.historyBallot) = (change.mayBeWritten, change.triedBallot)
      return report
    } ?? .undecided(mayBeWritten: attempts.mayBeWritten)
  }

  /// Returns whether this host knows no versioning rule for the key, and too few other hosts confirm that its settings
  /// are current.
  nonisolated(nonsending) private func mayLackRules(for key: Key) async -> Bool {
    guard versionPolicy(of: key).isOff, !settings.isConfirmed else { return false }
    await settings.confirm()
    return !settings.isConfirmed && !settings.isConfirmedByOwners(for: key.slot, byOne: false, current.value.topology)
  }

  /// Returns the key's version policy from the host's copy of the rules, which the host's additional disks also use.
  private func versionPolicy(of key: Key) -> VersionPolicy {
    VersionPolicy(of: key.bytes, settings.copy.current.value.versionRules)
  }
}

extension WriteCondition {
  /// Returns whether the condition holds for the value that the key's owners agree on.
  package func holds(_ present: RegisterValue?) -> Bool {
    let state = present.map { registerValue in
      ValueState(
        checksum: registerValue.checksum,
        modifiedAt: HTTPDate(nanosecondsSince1970: registerValue.committedAtNanoseconds), version: registerValue.blob)
    }
    do throws(StoreError) {
      try check(state)
      return true
    } catch {
      return false
    }
  }
}
