import KVCluster
import KVCore
import KVLinux
import Synchronization

/// A disk's voting state: its `Acceptor`, the ballots that it issues, and the `NodeRecord` that must survive a restart.
///
/// The record's *horizon* is a durable upper bound on all ballot counters that the disk has promised or used.
package final class BallotStore: Sendable {
  /// How far the horizon is set ahead of the counters in use. A background task raises it early, so that no request has
  /// to wait for the write. After a crash, ballot counters continue from the horizon.
  package static let horizonStepMicroseconds: UInt64 = 600 * 1_000_000

  private struct State {
    var record: NodeRecord
    var acceptor: Acceptor
    var floors: Floors
    /// The highest counter when the horizon was last raised. While it is unchanged, the horizon need not be raised
    /// again.
    var usedAtRaise: UInt64
    /// The disk takes no part in rounds whose counter is at or below this.
    var begunAbove: UInt64
    /// Whether the disk has voted since the last call of `advanceBootCountIfVoted`.
    var hasVoted = false
  }

  private let root: Directory
  private let hostRecord: HostStoreRecord?
  /// Whether the disk is read-only, in which case it can neither count this start nor raise its horizon.
  private let isReadOnly: Bool
  private let provisionalMember = Member(.random(in: 0x8000...(.max)))
  private let member = Mutex(Member(0))
  private let state: Mutex<State>
  /// Held while the file `node` is written.
  private let writeLock = Mutex(())

  /// Loads the previous process's record, counts this start and raises the horizon. Like every method that may write
  /// the record, this must be called on the disk threads.
  init(in root: borrowing Directory, path: String, hostRecord: HostStoreRecord? = nil, isReadOnly: Bool = false)
    throws(StoreOpenError)
  {
    (self.hostRecord, self.isReadOnly) = (hostRecord, isReadOnly)
    let found = try NodeRecord.read(in: root, path)
    let horizon = found?.horizon ?? 0
    let record = NodeRecord(
      bootCount: (found?.bootCount ?? 0) + 1,
      horizon: isReadOnly ? horizon : max(horizon, Instant.wallMicroseconds) + Self.horizonStepMicroseconds,
      isWithheld: found?.isWithheld ?? false, disk: found?.disk)
    do throws(SystemError) {
      guard let root = try root.directory(".") else { throw .absent(call: "openat") }
      if !isReadOnly { try Self.write(record, in: root) }
      self.root = root
    } catch {
      throw .unusable(path: path, error)
    }
    var acceptor = Acceptor(horizon: horizon, horizonStep: Self.horizonStepMicroseconds)
    acceptor.recordHorizonRaised(to: record.horizon)
    state = Mutex(
      State(
        record: record, acceptor: acceptor, floors: Floors(horizon: horizon), usedAtRaise: horizon,
        begunAbove: horizon))
    // A full system disk must not keep the node from starting. `HorizonKeeper` tries again, and logs a failure.
    try? rememberProgress()
  }

  /// The counter at or below which the disk takes no part in rounds: the horizon found at startup, or the one set after
  /// a restore.
  package var ignoredRoundCounterMax: UInt64 { state.withLock { $0.begunAbove } }
  /// The record as it was last written to the file `node`.
  package var record: NodeRecord { state.withLock { $0.record } }

  /// Returns the disk's progress, which its host reports to other hosts. Used counters are reported only up to the
  /// durable horizon. `accepted` is the ballot at which the disk last accepted a layout.
  package func progress(accepted: Ballot = .none) -> DiskProgress {
    guard !isReadOnly else { return .unrecorded }
    return state.withLock { state in
      DiskProgress(
        bootCount: state.record.bootCount, ballotCounterAtStart: state.begunAbove,
        highestUsedCounter: min(state.acceptor.highest, state.record.horizon), acceptedLayoutCounter: accepted.counter)
    }
  }

  /// Durably records that the disk was restored to an earlier state, so that its votes do not count even after a
  /// restart.
  package func withholdVotes() throws(SystemError) { try write { $0.record.isWithheld = true } }

  /// Raises the horizon above any counter that may have been promised or used before the disk was restored, and refuses
  /// all rounds at or below it. Clock differences smaller than the horizon step are harmless.
  package func skipBallotsAfterRestore(_ remembered: DiskProgress) throws(SystemError) {
    try write { state in
      let used = max(state.acceptor.highest, remembered.highestUsedCounter, Instant.wallMicroseconds)
      state.record.horizon = max(state.record.horizon, used + Self.horizonStepMicroseconds)
    }
    state.withLock { state in
      let horizon = state.record.horizon
      state.acceptor.skipBallotsAfterRestore(horizon)
      state.floors = Floors(horizon: horizon)
      state.begunAbove = horizon
    }
  }

  /// Makes the disk's votes count again, and raises its boot count above `remembered` so that other hosts see that it
  /// has progressed.
  package func resumeVoting(after remembered: DiskProgress) throws(SystemError) {
    try write { state in
      state.record.bootCount = max(state.record.bootCount, remembered.bootCount) + 1
      state.record.isWithheld = false
    }
  }

  /// Increments the boot count if the disk has voted since the last call. An earlier copy of the disk's files can then
  /// be recognized, because other hosts have seen a higher count than the copy has.
  package func advanceBootCountIfVoted() throws(SystemError) {
    let hasVoted = state.withLock { state in
      defer { state.hasVoted = false }
      // A restored disk must not raise its count past the one that other hosts remember.
      return state.hasVoted && !state.record.isWithheld
    }
    guard hasVoted else { return }
    do throws(SystemError) { try write { $0.record.bootCount += 1 } } catch {
      state.withLock { $0.hasVoted = true }
      throw error
    }
  }

  /// Gives the disk a new identity, so that its earlier promises and acceptances no longer count.
  package func resetIdentity(as disk: DiskID) throws(SystemError) {
    try write { state in
      state.record.disk = disk
      state.record.isWithheld = false
    }
  }

  /// Returns a ballot higher than all earlier ones, for a value that this node stores without a vote.
  package func nextSoleOwnerBallot() throws(SystemError) -> Ballot {
    while true {
      if let ballot = nextSoleOwnerBallotWithoutIO() { return ballot }
      try raiseHorizon()
    }
  }

  /// Returns a ballot like `nextSoleOwnerBallot`, without disk I/O. Returns nil if the horizon must be raised first.
  package func nextSoleOwnerBallotWithoutIO() -> Ballot? {
    let member = member.withLock { $0 }
    let wall = Instant.wallMicroseconds
    return state.withLock { $0.acceptor.singleOwnerBallot(for: member, wallMicroseconds: wall) }
  }

  /// Sets the disk's member number in the cluster's layout, which later ballots carry.
  package func setMember(_ member: Member) { self.member.withLock { $0 = member } }

  /// Returns a ballot for a round that this node coordinates, without disk I/O. Returns nil if the horizon must be
  /// raised first.
  package func ballotWithoutIO(above highest: Ballot) -> Ballot? {
    let (ballot, before) = allocateBallot(above: highest)
    return before.isEmpty ? ballot : nil
  }

  /// Returns a ballot above `highest` for a round that this node coordinates, and raises the horizon if necessary.
  package func ballot(above highest: Ballot) throws(SystemError) -> Ballot {
    let (ballot, before) = allocateBallot(above: highest)
    if !before.isEmpty { try extendHorizon(ballot.counter) }
    return ballot
  }

  /// Draws a ballot, and returns it with the effects that must precede its use. A disk without a member number uses a
  /// random provisional one for rounds about the first layout, because no two rounds may share a ballot.
  private func allocateBallot(above highest: Ballot) -> (ballot: Ballot, before: [Acceptor.Effect]) {
    let number = member.withLock { $0 }
    let member = number == Member(0) ? provisionalMember : number
    let wall = Instant.wallMicroseconds
    return state.withLock { $0.acceptor.ballot(for: member, above: highest, wallMicroseconds: wall) }
  }

  /// Passes a request about a key to the acceptor, and returns the effects that the caller must perform.
  func step(
    _ request: RegisterRequest, _ key: Key, group: UInt8, _ held: AcceptedValue?, isStaged: Bool,
    mayLackBytes: Bool = false
  ) -> [Acceptor.Effect] {
    state.withLock { state in
      if request != .read { state.hasVoted = true }
      let testimony = AcceptorState(held: held, floor: state.floors.floor(of: group))
      return state.acceptor.step(request, key, group: group, testimony, isStaged: isStaged, mayLackBytes: mayLackBytes)
    }
  }

  /// Returns the response to a read or a PREPARE, or nil if something must be written first.
  func respondWithoutIO(_ request: RegisterRequest, _ key: Key, group: UInt8, _ held: AcceptedValue?)
    -> RegisterResponse?
  {
    state.withLock { state in
      if case .prepare(let ballot) = request {
        guard state.acceptor.canPromiseAtOnce(ballot) else { return nil }
        state.hasVoted = true
      }
      let testimony = AcceptorState(held: held, floor: state.floors.floor(of: group))
      let effects = state.acceptor.step(request, key, group: group, testimony, isStaged: false)
      guard case .answer(let answer)? = effects.first else {
        preconditionFailure("nothing is written ahead of such an answer")
      }
      return answer
    }
  }

  /// Raises the floor of a key's group before the key's file is removed. The key will appear never to have existed, so
  /// later rounds in the group must learn that ballots up to `ballot` may have been forgotten. After a restart, this
  /// applies to all earlier ballots. If `ballot` is nil, all ballots used so far count.
  func forget(_ key: Key, upTo ballot: Ballot?) {
    state.withLock { state in
      state.acceptor.forget(key)
      state.floors.raiseFloor(group: UInt8(key.slot.group), upTo: ballot ?? .last(of: state.acceptor.highest))
    }
  }

  /// Returns whether a higher ballot than `ballot` was promised for the key.
  func hasPromiseAbove(_ ballot: Ballot, _ key: Key, group: UInt8) -> Bool {
    state.withLock { $0.acceptor.hasPromisedAbove(ballot, key, group: group) }
  }

  /// Returns the highest ballot that the disk may have forgotten in a group.
  func floor(of group: UInt8) -> Ballot { state.withLock { $0.floors.floor(of: group) } }

  /// Stops the disk from voting after a failed sync, because its contents are uncertain until a restart.
  func syncFailed() { state.withLock { $0.acceptor.syncFailed() } }

  /// Records that a counter is in use, and durably raises the horizon if the counter exceeds it.
  package func extendHorizon(_ counter: UInt64) throws(SystemError) {
    let horizon = state.withLock { state in
      state.acceptor.observeCounter(counter)
      state.hasVoted = true
      return state.record.horizon
    }
    guard counter > horizon else { return }
    try write { $0.record.horizon = max($0.record.horizon, counter + Self.horizonStepMicroseconds) }
  }

  /// Raises the horizon if the counters in use are within half a step of it.
  package func raiseHorizonIfNear() throws(SystemError) {
    let isNear = state.withLock { state in
      let highest = max(state.acceptor.highest, Instant.wallMicroseconds)
      let isUsed = state.acceptor.highest != state.usedAtRaise
      return isUsed && highest + Self.horizonStepMicroseconds / 2 > state.record.horizon
    }
    if isNear { try raiseHorizon() }
  }

  /// Lowers the horizon to the highest used counter, so that the next process need not skip any. No ballot may be used
  /// after this.
  package func close() throws(SystemError) {
    try write { $0.record.horizon = $0.acceptor.highest }
    // If this fails, the progress that was written before is still true.
    try? rememberProgress(isClosed: true)
  }

  /// Writes the disk's progress to the state directory, if there is one.
  package func rememberProgress(isClosed: Bool = false) throws(SystemError) {
    guard let hostRecord else { return }
    let history = progress()
    try hostRecord.remember(
      StoreProgress(
        bootCount: history.bootCount, highestBallotCounter: isClosed ? record.horizon : history.highestUsedCounter,
        createdAtNanoseconds: root.createdAtNanoseconds(of: StoreName.identifier), isClosed: isClosed))
  }

  private func raiseHorizon() throws(SystemError) {
    try write { state in
      let used = max(state.acceptor.highest, Instant.wallMicroseconds)
      state.record.horizon = max(state.record.horizon, used + Self.horizonStepMicroseconds)
      state.usedAtRaise = state.acceptor.highest
    }
  }

  /// Changes the record, and makes the change durable before it takes effect in memory.
  private func write(_ change: (inout State) -> Void) throws(SystemError) {
    try writeLock.withLock { _ throws(SystemError) in
      var changed = state.withLock { $0 }
      change(&changed)
      try Self.write(changed.record, in: root)
      state.withLock { state in
        state.record = changed.record
        state.usedAtRaise = changed.usedAtRaise
        state.acceptor.recordHorizonRaised(to: changed.record.horizon)
      }
    }
  }

  private static func write(_ record: NodeRecord, in root: borrowing Directory) throws(SystemError) {
    try root.replaceFile(StoreName.node, by: StoreName.newNode, Array(record.text.utf8), spareBytes: 4096)
  }
}
