import KVCore

/// The CASPaxos acceptor with which one disk votes on its keys (Rystsov, "CASPaxos: Replicated State Machines without
/// logs", 2018, section 2.2). It holds the disk's promises; accepted versions are stored with the values.
///
/// Promises are kept only in memory. The disk stores a single number, the *horizon*: no ballot with a counter above it
/// is promised or used, and after a restart no ballot at or below it. That refuses at least every request that the lost
/// promises would have refused.
package struct Acceptor: Hashable, Sendable {
  /// An action for the driver. Effects must be performed in order, and each must be durable before the next begins.
  package enum Effect: Hashable, Sendable {
    /// Write the new horizon to disk, and then call `recordHorizonRaised(to:)`.
    case raiseHorizon(UInt64)
    /// Replace the key's file, or only its attribute if the bytes are already in place.
    case store(AcceptedValue, from: Source)
    /// Raise the floor of the key's group. A node keeps floors in memory, and raises them as part of the removal.
    case raiseFloor(Ballot)
    /// Remove the key's file.
    case remove
    case answer(RegisterResponse)
  }

  /// The location of the bytes of a version that is to be stored.
  package enum Source: Hashable, Sendable {
    /// The bytes are in the staging area, under the upload id.
    case staging
    /// The bytes are already in the key's file, or the version is stored without bytes.
    case place
  }

  /// The maximum number of keys with individual promises. An evicted promise applies to the key's whole group.
  package static let promisesMax = 4096
  /// The margin by which the horizon is raised, which limits its syncs to one per second.
  package static let horizonStepMicroseconds: UInt64 = 1_000_000

  /// The highest ballot that the disk has promised for one key.
  private struct Promise: Hashable {
    let ballot: Ballot
    let group: UInt8
    /// The group's floor at the time of the promise, if the key has been absent ever since. The current floor rises
    /// when other keys are purged, and would refuse the ACCEPT without proving that it was not accepted.
    var floor: Ballot?
  }

  private let rules: Rules
  private let promisesMax: Int
  private let horizonStep: UInt64
  private var horizon: UInt64
  private var highestCounter: UInt64
  private let startFloor: Ballot
  private var promises: [Key: Promise] = [:]
  /// The keys with promises, oldest first, for eviction.
  private var promisedKeys: [Key] = []
  private var groupFloors: [UInt8: Ballot] = [:]
  private var hasFailedSync = false

  /// Creates the acceptor when a node starts. `horizon` is the value that is stored on the disk.
  package init(
    horizon: UInt64, rules: Rules = .all, promisesMax: Int = Self.promisesMax,
    horizonStep: UInt64 = Self.horizonStepMicroseconds
  ) {
    self.rules = rules
    self.horizonStep = horizonStep
    self.promisesMax = promisesMax
    self.horizon = horizon
    highestCounter = horizon
    startFloor = rules.contains(.keepsHorizon) ? .last(of: horizon) : .none
  }

  /// Records that a new horizon is durable.
  package mutating func recordHorizonRaised(to horizon: UInt64) { self.horizon = max(self.horizon, horizon) }

  /// Refuses all ballots at or below the durable `horizon`, as a restarted process would. A disk that has stopped
  /// voting after a failed sync stays stopped.
  package mutating func skipBallotsAfterRestore(_ horizon: UInt64) {
    let wasIll = hasFailedSync
    self = Acceptor(horizon: horizon, rules: rules, promisesMax: promisesMax, horizonStep: horizonStep)
    hasFailedSync = wasIll
  }

  /// Stops voting after a failed sync, because the disk's contents are unknown until a restart.
  package mutating func syncFailed() { if rules.contains(.stopsAtFailedSync) { hasFailedSync = true } }

  /// Returns a new ballot for a round that this disk coordinates, and the effects to perform before the ballot is used.
  package mutating func ballot(
    for member: Member, above highest: Ballot, wallMicroseconds: UInt64
  ) -> (ballot: Ballot, before: [Effect]) {
    let counter = max(wallMicroseconds, highestCounter, highest.counter) + 1
    highestCounter = counter
    return (Ballot(counter: counter, member: member), horizonEffects(counter))
  }

  /// Returns a ballot for a write that this disk decides alone, or nil if the horizon must be raised first. The clock
  /// is ignored while it is beyond the horizon, so no write waits for a sync as long as the node raises the horizon in
  /// time.
  package mutating func singleOwnerBallot(for member: Member, wallMicroseconds: UInt64) -> Ballot? {
    let counter = wallMicroseconds <= horizon ? max(wallMicroseconds, highestCounter + 1) : highestCounter + 1
    guard counter <= horizon else { return nil }
    highestCounter = counter
    return Ballot(counter: counter, member: member)
  }

  /// Records a counter that was promised or used in another register of this disk.
  package mutating func observeCounter(_ counter: UInt64) { highestCounter = max(highestCounter, counter) }

  /// Returns whether a ballot above `ballot` was promised for the key.
  package func hasPromisedAbove(_ ballot: Ballot, _ key: Key, group: UInt8) -> Bool {
    (promises[key]?.ballot ?? groupFloors[group] ?? .none) > ballot
  }

  /// Records that the key's file is removed. From now on, only the group's current floor covers the version that it
  /// held.
  package mutating func forget(_ key: Key) { promises[key]?.floor = nil }

  /// Returns whether `ballot` can be promised without raising the horizon on disk.
  package func canPromiseAtOnce(_ ballot: Ballot) -> Bool { ballot.counter <= horizon }

  /// The highest counter that was promised or used.
  package var highest: UInt64 { highestCounter }

  /// Handles a request about a key, and returns the effects to perform.
  ///
  /// `testimony` is the disk's state of the key, and `isStaged` is true if the bytes of the requested version are in
  /// the staging area. With `mayLackBytes`, the disk records the version even without its bytes.
  package mutating func step(
    _ request: RegisterRequest, _ key: Key, group: UInt8, _ testimony: AcceptorState, isStaged: Bool,
    mayLackBytes: Bool = false
  ) -> [Effect] {
    if hasFailedSync { return [.answer(.unable)] }
    var testimony = testimony
    if testimony.held == nil, let floor = promises[key]?.floor { testimony = AcceptorState(held: nil, floor: floor) }
    switch request {
    case .read: return [.answer(.holds(testimony))]
    case .prepare(let ballot): return prepare(ballot, key, group, testimony)
    case .accept(let ballot, let registerValue):
      let mayLackBytes = mayLackBytes || !rules.contains(.acceptsOnlyWithBytes)
      return accept(ballot, key, group, testimony, by: store(ballot, registerValue, testimony, isStaged, mayLackBytes))
    case .learn(let ballot, let registerValue):
      return learn(ballot, testimony, by: store(ballot, registerValue, testimony, isStaged, mayLackBytes))
    case .purge(let ballot): return purge(ballot, key, group, testimony)
    }
  }

  private mutating func prepare(
    _ ballot: Ballot, _ key: Key, _ group: UInt8, _ testimony: AcceptorState
  ) -> [Effect] {
    let highest = promised(key, group, testimony)
    // The same request may arrive twice.
    let isRepeated = ballot == highest && ballot == promises[key]?.ballot && ballot > testimony.ballot
    guard ballot > highest || isRepeated else {
      return [.answer(.outbid(highest: highest, accepted: testimony.ballot))]
    }
    promise(ballot, key, group, testimony)
    return horizonEffects(ballot.counter) + [.answer(.promised(testimony))]
  }

  private mutating func accept(
    _ ballot: Ballot, _ key: Key, _ group: UInt8, _ testimony: AcceptorState, by store: Effect?
  ) -> [Effect] {
    // The same request may arrive twice. Refusing the second would wrongly prove that the first was not accepted.
    if ballot == testimony.ballot, rules.contains(.requiresProofOfRefusal) { return [.answer(.done)] }
    let highest = promised(key, group, testimony)
    guard ballot >= highest, ballot > testimony.ballot else {
      // If the key is absent, an accepted version may have been purged since, so only the floor can be reported.
      return [.answer(.outbid(highest: highest, accepted: testimony.ballotOrFloor))]
    }
    guard let store else { return [.answer(.lacksBytes)] }
    promise(ballot, key, group, testimony)
    return horizonEffects(ballot.counter) + [store, .answer(.done)]
  }

  private mutating func learn(_ ballot: Ballot, _ testimony: AcceptorState, by store: Effect?) -> [Effect] {
    if ballot <= testimony.ballot, !lacksAcceptedBytes(ballot, testimony.held) { return [.answer(.done)] }
    // The key may have been deleted and purged since, or another key of the group may have raised the floor. Only a
    // round can determine which.
    if testimony.held == nil, ballot <= testimony.floor, rules.contains(.raisesFloor) {
      return [.answer(.outbid(highest: testimony.floor, accepted: .none))]
    }
    // The promise is not checked, because a proposer with a higher ballot has seen, or will see, the chosen value.
    guard let store else { return [.answer(.lacksBytes)] }
    highestCounter = max(highestCounter, ballot.counter)
    // After a restart the horizon is the floor for absent keys, so it must be above every ballot that may be purged.
    return horizonEffects(ballot.counter) + [store, .answer(.done)]
  }

  private mutating func purge(
    _ ballot: Ballot, _ key: Key, _ group: UInt8, _ testimony: AcceptorState
  ) -> [Effect] {
    guard let held = testimony.held, held.ballot == ballot, held.registerValue.isTombstone else {
      return [.answer(.done)]
    }
    guard rules.contains(.raisesFloor) else {
      promises[key] = nil
      return [.remove, .answer(.done)]
    }
    forget(key)
    // Raise the floor no higher than the tombstone, so that rounds for other keys stay above it. The key's own promise
    // is kept.
    let floor = Effect.raiseFloor(max(testimony.floor, ballot))
    return (rules.contains(.raisesFloorFirst) ? [floor, .remove] : [.remove, floor]) + [.answer(.done)]
  }

  /// Returns the ballot below which the disk refuses all rounds for the key.
  private func promised(_ key: Key, _ group: UInt8, _ testimony: AcceptorState) -> Ballot {
    let own = promises[key]?.ballot ?? groupFloors[group] ?? .none
    return max(own, testimony.ballotOrFloor, startFloor)
  }

  private mutating func promise(_ ballot: Ballot, _ key: Key, _ group: UInt8, _ testimony: AcceptorState) {
    highestCounter = max(highestCounter, ballot.counter)
    let promise = Promise(ballot: ballot, group: group, floor: testimony.held == nil ? testimony.floor : nil)
    if promises.updateValue(promise, forKey: key) == nil {
      promisedKeys.append(key)
      if promisedKeys.count > promisesMax { forgetOldestHalf() }
    }
  }

  /// Evicts the older half of the promises. Evicting in bulk amortises the cost of shifting the remaining keys.
  private mutating func forgetOldestHalf() {
    let count = (promisedKeys.count + 1) / 2
    for key in promisedKeys.prefix(count) {
      guard let forgotten = promises.removeValue(forKey: key), rules.contains(.keepsEvictedPromisesPerGroup) else {
        continue
      }
      groupFloors[forgotten.group] = max(groupFloors[forgotten.group] ?? .none, forgotten.ballot)
    }
    promisedKeys.removeFirst(count)
  }

  private func horizonEffects(_ counter: UInt64) -> [Effect] {
    counter > horizon ? [.raiseHorizon(counter + horizonStep)] : []
  }

  /// Returns whether the disk has accepted the version at `ballot` but lacks its bytes.
  private func lacksAcceptedBytes(_ ballot: Ballot, _ held: AcceptedValue?) -> Bool {
    guard let held, held.ballot == ballot else { return false }
    return !held.hasBytes
  }

  /// Returns the effect that stores the version, or nil if its bytes are required and missing.
  private func store(
    _ ballot: Ballot, _ registerValue: RegisterValue, _ testimony: AcceptorState, _ isStaged: Bool, _ mayLackBytes: Bool
  ) -> Effect? {
    let isInPlace = registerValue.kind == .deletion || testimony.hasBytes(of: registerValue)
    guard isInPlace || isStaged || mayLackBytes else { return nil }
    let held = AcceptedValue(ballot: ballot, registerValue: registerValue, hasBytes: isInPlace || isStaged)
    return .store(held, from: isStaged && !isInPlace ? .staging : .place)
  }
}
