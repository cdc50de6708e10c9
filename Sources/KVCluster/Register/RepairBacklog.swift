import KVCore

/// The queue of keys that need repair or have a tombstone to purge, with the time at which each is due. Its size is
/// limited; keys that do not fit are found when the owners compare their digests.
package struct RepairBacklog: Sendable {
  /// The result of an attempt to repair a key.
  package enum Outcome: Equatable, Sendable {
    /// The owners agree, or those that are behind are repairing their own copies.
    case done
    /// Nothing can be done before this time.
    case notBefore(Instant)
    /// These owners did not respond.
    case waiting(for: [Member])
    /// The attempt failed for this reason.
    case failed(String)
    /// This disk lacks free space for `byteCount` bytes. The string is the error message.
    case lacksRoom(byteCount: Int, String)
  }

  /// The reason why a key is in the backlog.
  package enum Kind: Hashable, Sendable {
    /// An owner may have a stale copy, or none.
    case behind
    /// The key has a tombstone that is to be purged.
    case deleted
  }

  /// The scheduling state of one key.
  struct Entry: Equatable {
    var kind: Kind
    let since: Instant
    var due: Instant
    var failures = 0
    /// The owners that did not respond in the last attempt.
    var waitingFor: Set<Member> = []
    /// The number of bytes for which this disk lacked free space in the last attempt.
    var neededBytes: Int?
    var isReported = false
    var isInProgress = false
    /// The time at which the key is due again, if it was added again while an attempt was in progress.
    var renewedDue: Instant?
  }

  /// The default maximum number of keys.
  package static let countMax = 10_000
  /// The delay after a key's first failure. It doubles with each further failure, up to `longestPause`.
  package static let firstPause = Duration.seconds(1)
  package static let longestPause = Duration.seconds(600)
  private static let freeSpaceRetryDelay = Duration.seconds(10)

  private let countMax: Int
  private(set) var entries: [Key: Entry] = [:]
  /// Whether keys that need repair were dropped because the backlog was full.
  package private(set) var isIncomplete = false

  package init(countMax: Int = Self.countMax) { self.countMax = countMax }

  /// The number of keys of which an owner may have a stale copy.
  package var staleKeyCount: Int { entries.values.count { $0.kind == .behind } }

  /// The number of keys that wait for free space on this disk.
  package var waitingForSpaceCount: Int { entries.values.count { $0.neededBytes != nil } }

  /// Returns the number of keys needing repair that wait only for their turn, or for the `slow` members, whose
  /// responses may have timed out.
  package func pendingCount(besideSlow slow: Set<Member>) -> Int {
    entries.values.count { $0.kind == .behind && $0.neededBytes == nil && $0.waitingFor.isSubset(of: slow) }
  }

  /// The time at which the oldest key that needs repair was added.
  package var oldestStaleSince: Instant? { entries.values.lazy.filter { $0.kind == .behind }.map(\.since).min() }

  /// The earliest due time among the keys that are not being worked on.
  package var nextDue: Instant? { entries.values.lazy.filter { !$0.isInProgress }.map(\.due).min() }

  /// Adds a key. If it is already present, its due time is only ever brought forward, and only if no attempt has
  /// failed.
  package mutating func note(_ key: Key, _ kind: Kind, at now: Instant, due: Instant, waitingFor: Set<Member> = []) {
    if let entry = entries[key] {
      if kind == .behind, entry.kind == .deleted { entries[key]?.kind = .behind }
      if entry.isInProgress { entries[key]?.renewedDue = min(entry.renewedDue ?? due, due) }
      if entry.failures == 0 { entries[key]?.due = kind == .behind ? min(entry.due, due) : entry.due }
      return
    }
    // Tombstones may fill only half of the backlog, which leaves space for keys that need repair.
    guard entries.count < (kind == .behind ? countMax : countMax / 2) else {
      isIncomplete = isIncomplete || kind == .behind
      return
    }
    entries[key] = Entry(kind: kind, since: now, due: due, waitingFor: waitingFor)
  }

  /// Returns a key that is due, and marks it as in progress. Keys that wait for one of the `silent` owners are
  /// postponed.
  package mutating func claimDueKey(at now: Instant, silent: Set<Member>) -> Key? {
    var (taken, blocked) = (Key?.none, [(Key, Entry)]())
    // Mutating `entries` within the loop would copy the dictionary while requests wait for the lock.
    for (key, entry) in entries where entry.due <= now && !entry.isInProgress {
      if entry.waitingFor.isDisjoint(with: silent) {
        taken = key
        break
      }
      blocked.append((key, entry))
    }
    for (key, entry) in blocked { postpone(key, entry, at: now) }
    if let taken { entries[taken]?.isInProgress = true }
    return taken
  }

  /// Makes all keys that wait for `members` due now, because those members respond again.
  package mutating func resumeWaiting(_ members: Set<Member>, at now: Instant) {
    for (key, entry) in entries where !entry.waitingFor.isDisjoint(with: members) {
      entries[key]?.due = now
      entries[key]?.failures = 0
      entries[key]?.waitingFor.subtract(members)
    }
  }

  /// Makes the keys due whose values fit into `byteCount` bytes of free space.
  package mutating func resumeWithFreeSpace(for byteCount: Int, at now: Instant) {
    for key in entries.compactMap({ $0.value.neededBytes ?? .max <= byteCount ? $0.key : nil }) {
      entries[key]?.neededBytes = nil
      entries[key]?.due = now
    }
  }

  /// Records the outcome of an attempt on a key that `claimDueKey` returned. Returns the reason for a failure if it
  /// should be logged, which happens once per key and not for its first failed attempt.
  package mutating func finish(_ key: Key, _ outcome: Outcome, at now: Instant) -> String? {
    guard var entry = entries[key] else { return nil }
    let renewedDue = entry.renewedDue
    (entry.isInProgress, entry.renewedDue) = (false, nil)
    // An attempt that found no quorum has learned nothing about the free space.
    if case .waiting = outcome {} else { entry.neededBytes = nil }
    switch outcome {
    case .done:
      entry.due = min(renewedDue ?? now, now.advanced(by: Self.firstPause))
      entries[key] = renewedDue == nil ? nil : entry
      return nil
    case .notBefore(let due):
      entry.due = due
      entry.kind = .deleted
      entries[key] = entry
      return nil
    case .waiting(let members):
      entry.waitingFor = Set(members)
      postpone(key, entry, at: now)
      return nil
    case .failed(let reason), .lacksRoom(_, let reason):
      entry.waitingFor = []
      if case .lacksRoom(let byteCount, _) = outcome { entry.neededBytes = byteCount }
      let isNews = entry.failures > 0 && !entry.isReported
      if isNews { entry.isReported = true }
      postpone(key, entry, at: now)
      return isNews ? reason : nil
    }
  }

  /// Records that the owners have compared and repaired all their copies, which covers any dropped keys.
  package mutating func markComplete() { isIncomplete = false }

  private mutating func postpone(_ key: Key, _ entry: Entry, at now: Instant) {
    var entry = entry
    var pause = Self.pause(afterFailures: entry.failures)
    // A key that lacks free space makes the host unhealthy, and may have been deleted since, so retry it sooner. The
    // delay grows with the size of the backlog.
    if entry.neededBytes != nil {
      pause = min(pause, max(Self.freeSpaceRetryDelay, Self.longestPause * entries.count / countMax))
    }
    entry.due = now.advanced(by: pause)
    entry.failures += 1
    entries[key] = entry
  }

  /// Returns the delay after a failure that follows `count` consecutive earlier failures.
  static func pause(afterFailures count: Int) -> Duration {
    min(firstPause * (1 << min(count, 20)), longestPause)
  }
}
