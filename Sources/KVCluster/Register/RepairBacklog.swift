import KVCore

/// The keys of which it is known that an owner may hold less than the others, or that all of them hold a deletion: when
/// each is to be looked at. It has room for some; the rest is found when what the owners have is compared.
package struct RepairBacklog: Sendable {
  /// What came of looking at a key.
  package enum Outcome: Equatable, Sendable {
    /// Its owners hold the same, or those that are behind repair themselves.
    case done
    /// Nothing can be done before then.
    case notBefore(Instant)
    /// These gave no answer.
    case waiting(for: [Member])
    /// It did not work; why.
    case failed(String)
    /// This disk has no room for so many bytes; why.
    case lacksRoom(byteCount: Int, String)
  }

  package enum Kind: Hashable, Sendable {
    /// An owner may hold less than the others.
    case behind
    /// It was deleted, which is to be forgotten.
    case deleted
  }

  struct Entry: Equatable {
    var kind: Kind
    let since: Instant
    var due: Instant
    var failures = 0
    /// The owners that had no word for it when it was looked at last.
    var waitingFor: Set<Member> = []
    /// How many bytes this disk had no room for.
    var neededBytes: Int?
    var isTold = false
    var isInHand = false
    /// When it is due again, if it was noted while it was in hand.
    var renewedDue: Instant?
  }

  /// How many keys there is room for.
  package static let countMax = 10_000
  /// How long after a failure a key is looked at again: twice as long each time, up to the longest.
  package static let firstPause = Duration.seconds(1)
  package static let longestPause = Duration.seconds(600)
  private static let roomPause = Duration.seconds(10)

  private let countMax: Int
  private(set) var entries: [Key: Entry] = [:]
  /// Whether there was no room for some.
  package private(set) var isIncomplete = false

  package init(countMax: Int = Self.countMax) { self.countMax = countMax }

  /// How many keys have an owner that may hold less than the others.
  package var behindCount: Int { entries.values.count { $0.kind == .behind } }

  /// How many of them wait for room on this disk.
  package var lackingRoomCount: Int { entries.values.count { $0.neededBytes != nil } }

  /// How many of them wait only for their turn or for these slow members, whose answers may have timed out.
  package func pendingCount(besideSlow slow: Set<Member>) -> Int {
    entries.values.count { $0.kind == .behind && $0.neededBytes == nil && $0.waitingFor.isSubset(of: slow) }
  }

  /// Since when the first of them has been known.
  package var behindSince: Instant? { entries.values.lazy.filter { $0.kind == .behind }.map(\.since).min() }

  /// When the next key is due that is not being looked at.
  package var nextDue: Instant? { entries.values.lazy.filter { !$0.isInHand }.map(\.due).min() }

  /// Takes note of a key. One that is known already, and did not come of itself to be waited for, keeps its place.
  package mutating func note(_ key: Key, _ kind: Kind, at now: Instant, due: Instant, waitingFor: Set<Member> = []) {
    if let entry = entries[key] {
      if kind == .behind, entry.kind == .deleted { entries[key]?.kind = .behind }
      if entry.isInHand { entries[key]?.renewedDue = min(entry.renewedDue ?? due, due) }
      if entry.failures == 0 { entries[key]?.due = kind == .behind ? min(entry.due, due) : entry.due }
      return
    }
    // What was deleted leaves room for what is missing.
    guard entries.count < (kind == .behind ? countMax : countMax / 2) else {
      isIncomplete = isIncomplete || kind == .behind
      return
    }
    entries[key] = Entry(kind: kind, since: now, due: due, waitingFor: waitingFor)
  }

  /// One of the keys that are to be looked at now. Those that wait for an owner that is silent stay for later.
  package mutating func take(at now: Instant, silent: Set<Member>) -> Key? {
    var (taken, blocked) = (Key?.none, [(Key, Entry)]())
    // A change within the loop would copy all entries, while requests wait for the lock.
    for (key, entry) in entries where entry.due <= now && !entry.isInHand {
      if entry.waitingFor.isDisjoint(with: silent) {
        taken = key
        break
      }
      blocked.append((key, entry))
    }
    for (key, entry) in blocked { postpone(key, entry, at: now) }
    if let taken { entries[taken]?.isInHand = true }
    return taken
  }

  /// These answer again: nothing waits for them any longer.
  package mutating func answerAgain(_ members: Set<Member>, at now: Instant) {
    for (key, entry) in entries where !entry.waitingFor.isDisjoint(with: members) {
      entries[key]?.due = now
      entries[key]?.failures = 0
      entries[key]?.waitingFor.subtract(members)
    }
  }

  /// The disk has room for so many bytes: the values that fit are due.
  package mutating func haveRoom(for byteCount: Int, at now: Instant) {
    for key in entries.compactMap({ $0.value.neededBytes ?? .max <= byteCount ? $0.key : nil }) {
      entries[key]?.neededBytes = nil
      entries[key]?.due = now
    }
  }

  /// A key that was taken has been looked at. Why it failed, where it has for the second time and that was not told.
  package mutating func finish(_ key: Key, _ outcome: Outcome, at now: Instant) -> String? {
    guard var entry = entries[key] else { return nil }
    let renewedDue = entry.renewedDue
    (entry.isInHand, entry.renewedDue) = (false, nil)
    // An attempt that found no quorum has learned nothing about the room.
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
      let isNews = entry.failures > 0 && !entry.isTold
      if isNews { entry.isTold = true }
      postpone(key, entry, at: now)
      return isNews ? reason : nil
    }
  }

  /// What the owners have was compared, and what differs was mended: nothing else is known to be amiss.
  package mutating func compared() { isIncomplete = false }

  private mutating func postpone(_ key: Key, _ entry: Entry, at now: Instant) {
    var entry = entry
    var pause = Self.pause(afterFailures: entry.failures)
    // Such a key makes the host unhealthy, and may have been deleted since. The more there are, the less often each is tried.
    if entry.neededBytes != nil {
      pause = min(pause, max(Self.roomPause, Self.longestPause * entries.count / countMax))
    }
    entry.due = now.advanced(by: pause)
    entry.failures += 1
    entries[key] = entry
  }

  /// How long after so many failures in a row, and one more, a key is looked at again.
  static func pause(afterFailures count: Int) -> Duration {
    min(firstPause * (1 << min(count, 20)), longestPause)
  }
}
