import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging

/// The worker that removes this disk's copies of keys that have moved away, once the new owners have them.
struct GroupSweeper: Worker {
  /// The delay between a new layout and the sweep. Owners that do not have the layout yet would count as silent.
  private static let layoutDelay = Duration.milliseconds(500)
  /// The bounds of the pause before owners that did not respond are asked again.
  private static let silencePauses = Duration.milliseconds(250)...Duration.seconds(10)
  /// The bounds of the pause after a disk error. The error may persist, and each sweep may scan the whole group.
  private static let failurePauses = Duration.seconds(1)...Duration.seconds(300)

  /// The owners' verdict on a key that is stored on this disk.
  private enum OwnerVerdict {
    /// A majority holds the local version, which has this ballot, or a later one.
    case taken(Ballot)
    /// A majority holds nothing, or an earlier version.
    case lacked(AcceptedValue)
    /// The version is damaged both here and on the owners.
    case lost(Ballot)
    /// The local copy no longer exists, or the bytes are damaged on an owner.
    case doubtful
    case silence
  }

  /// The result of sweeping a group.
  private struct Outcome {
    var isAnswered = true
    /// The first error of this disk.
    var failure: StoreError?

    /// Makes one change, and records its error instead of throwing, so that the remaining changes are still made.
    mutating func attempt(_ change: () async throws(StoreError) -> Void) async {
      do throws(StoreError) { try await change() } catch { failure = failure ?? error }
    }
  }

  /// The groups in which the disk has failed. They do not count as unswept, because one bad file would then keep a
  /// change of the member list from finishing.
  private struct Failures {
    var groups: Set<Int> = []
    var backoff = Backoff(GroupSweeper.failurePauses)
    var due = Instant.now
    var logged = ErrorLogThrottle()
  }

  private let layouts: LayoutStore
  private let current: CurrentCluster
  private let reports: PeerReports
  private let sweeps: SweepQueue
  private let logger: Logger
  package let acceptors: Acceptors
  package let stranded: StrandedValues
  private var failures = Failures()
  private var silenceBackoff = Backoff(Self.silencePauses)
  private(set) var pace = Self.layoutDelay
  private(set) var delay = Self.layoutDelay

  init(
    layouts: LayoutStore, current: CurrentCluster, reports: PeerReports, sweeps: SweepQueue, acceptors: Acceptors,
    stranded: StrandedValues, logger: Logger
  ) {
    (self.layouts, self.current, self.reports, self.sweeps) = (layouts, current, reports, sweeps)
    (self.acceptors, self.stranded, self.logger) = (acceptors, stranded, logger)
  }

  var events: [Event] { [layouts.changes] }

  mutating func step() async {
    (pace, delay) = (Self.idlePace, Self.layoutDelay)
    guard let layout = layouts.knownLayout else { return }
    if await sweepDueGroups(layout) {
      silenceBackoff.reset()
    } else {
      let pause = silenceBackoff.nextPause()
      (pace, delay) = (pause, max(pause, Self.layoutDelay))
    }
    if !failures.groups.isEmpty { pace = min(pace, max(failures.due.since(.now), .zero)) }
  }

  /// Sweeps the queued groups, and the failed ones whose retry is due. Returns false if owners did not respond.
  private mutating func sweepDueGroups(_ layout: Layout) async -> Bool {
    let retried = Instant.now >= failures.due ? failures.groups : []
    failures.groups.subtract(retried)
    let groups = sweeps.begin().union(retried)
    guard !groups.isEmpty else { return true }
    let isRetryScheduled = !failures.groups.isEmpty
    var isAnswered = true
    for group in groups.sorted() {
      guard !Task.isCancelled, layouts.knownLayout?.version == layout.version else {
        sweeps.add(group)
        continue
      }
      let outcome = await sweep(group, layout)
      if let failure = outcome.failure { note(failure, in: group) }
      if outcome.isAnswered { continue }
      sweeps.add(group)
      isAnswered = false
    }
    if !retried.isEmpty { stranded.invalidateCount() }
    sweeps.end()
    reports.reportsChanged.signal()
    if failures.groups.isEmpty {
      failures = Failures()
    } else if !isRetryScheduled {
      failures.due = .after(failures.backoff.nextPause())
    }
    return isAnswered
  }

  private mutating func note(_ failure: StoreError, in group: Int) {
    failures.groups.insert(group)
    // The layout has changed, which is not an error.
    if case .shared = failure { return }
    let text = "values that have moved to other hosts cannot be removed, which is tried again: \(failure.reason)"
    if failures.logged.note(text, at: .now) { logger.warning("\(text)") }
  }

  private func sweep(_ group: Int, _ layout: Layout) async -> Outcome {
    let member = current.value.topology.ownMember
    let epoch = layout.groups[group].epoch
    let isCurrent: @Sendable () -> Bool = { layouts.epoch(of: group) == epoch }
    let isForeign: @Sendable (Slot) -> Bool = { slot in
      let view = layout.view(of: slot)
      return !view.isMoving && member.map { !view.hasVoter($0) } ?? true
    }
    let store = acceptors.store
    let keys: [Key]
    do throws(SystemError) { keys = try await store.groupFiles.keys(of: group, where: isForeign) } catch {
      return Outcome(failure: .failed(error))
    }
    var (outcome, asideCount) = (Outcome(), 0)
    // A sole owner needs no tombstones: no other member votes about the group, and a later owner begins with nothing.
    if !layout.hasMultipleVoters(group) {
      await outcome.attempt { () async throws(StoreError) in
        try await store.groupFiles.forgetDeletions(of: group, if: isCurrent)
      }
    }
    var isAnswered = true
    for key in keys {
      await outcome.attempt { () async throws(StoreError) in
        switch try await verdict(about: key, layout) {
        case .taken(let ballot): try await store.acceptor.remove(key, holding: ballot, if: isCurrent)
        case .lacked(let held) where sweeps.formerLists.hasOwned(key.slot, layouts.ownDisk):
          if held.registerValue.kind == .deletion {
            try await store.acceptor.remove(key, holding: held.ballot, if: isCurrent)
          } else if try await store.acceptor.setAside(key, holding: held.ballot, if: isCurrent) {
            asideCount += 1
          }
        case .lost(let ballot): _ = try await store.acceptor.setAside(key, holding: ballot, if: isCurrent)
        // The copy was not left behind by a move, so an administrator must decide about it.
        case .lacked, .doubtful: break
        case .silence: isAnswered = false
        }
      }
    }
    layouts.logSetAside(valueCount: asideCount)
    outcome.isAnswered = isAnswered
    return outcome
  }

  /// Asks the key's owners about this disk's copy. The result is `.taken`, which allows the removal, only if a majority
  /// holds the same or a later version with its bytes.
  private func verdict(about key: Key, _ layout: Layout) async throws(StoreError) -> OwnerVerdict {
    guard let held = try await acceptors.store.records.acceptedValue(key) else { return .doubtful }
    var (taking, silent, unable, damaged) = (0, 0, 0, 0)
    let owners = layout.view(of: key.slot).owners
    // A host that was given up will not answer.
    for owner in owners where !layout.lost.contains(owner) {
      switch await acceptors.ask(.read, key, of: owner, layout, source: nil) {
      case .answer(.holds(let testimony), let member) where member == owner:
        guard let theirs = testimony.held, Self.isMadeRedundant(held, by: theirs) else { continue }
        if theirs.hasBytes { taking += 1 } else { damaged += 1 }
      case .answer(.unable, owner): unable += 1
      default: silent += 1
      }
      if 2 * taking > owners.count { return .taken(held.ballot) }
    }
    if 2 * (taking + silent) > owners.count { return .silence }
    if 2 * (taking + silent + unable) > owners.count { throw .damaged(detail: "a new owner cannot read '\(key)'") }
    if !held.hasBytes, 2 * (taking + damaged) > owners.count { return .lost(held.ballot) }
    return damaged > 0 ? .doubtful : .lacked(held)
  }

  /// Returns whether an owner's version makes the local one redundant. A round that proposed an existing value again
  /// may have reached only this node. The other owners then hold the same bytes at an earlier ballot.
  private static func isMadeRedundant(_ held: AcceptedValue, by theirs: AcceptedValue) -> Bool {
    theirs.ballot >= held.ballot
      || theirs.registerValue.blob == held.registerValue.blob
        && theirs.registerValue.checksum == held.registerValue.checksum
  }
}
