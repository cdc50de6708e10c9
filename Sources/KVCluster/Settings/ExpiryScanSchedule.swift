import KVCore

/// Schedules the scans for one expiry rule, so that their cost depends on what expires or changes and not on how much
/// is stored.
///
/// The rule's keys are divided into *stretches*, each one page of a listing. A visit to a stretch finds the next time
/// at which an entry may become due, and a change of a key brings that time forward. Times are seconds since 1970, and
/// `now` must be a time that has certainly passed.
package struct ExpiryScanSchedule: Sendable {
  /// The result of scanning one page.
  package struct Visit: Sendable {
    /// The next time at which an entry may become due; nil if only a change can make one due.
    fileprivate var nextSeconds: Int?
    fileprivate var retrySeconds: Int?
    /// The reason why an entry that is due could not be removed.
    package private(set) var failure: String?
    fileprivate var unsettled: Set<Slot> = []
    fileprivate var isComplete = true

    package init() {}

    /// Records the future times among `moments`, at which an entry may become due.
    package mutating func recordDueTimes(_ moments: [Int], after now: Int) {
      for moment in moments where moment > now { nextSeconds = min(nextSeconds ?? .max, moment) }
    }

    /// Whether any entry must be evaluated again.
    package var needsRetry: Bool { retrySeconds != nil }

    /// Schedules the keys of `slot`, or the whole page if it is nil, to be evaluated again at `seconds`.
    package mutating func retry(_ slot: Slot?, at seconds: Int, after failure: String? = nil) {
      self.failure = failure ?? self.failure
      if let slot { unsettled.insert(slot) } else { isComplete = false }
      retrySeconds = min(retrySeconds ?? .max, seconds)
    }
  }

  /// The maximum number of changed slots that a stretch tracks. Beyond it, the whole stretch is evaluated again.
  static let changedSlotsMax = 256

  /// A range of keys that fits in one page of a listing, with its schedule.
  private struct ScanRange {
    /// The first name of the stretch, which ends where the next stretch begins.
    var from: [UInt8]
    var dueSeconds = Int.min
    /// The earliest time to which a change can bring the next visit forward.
    var restSeconds = Int.min
    /// Entries that were due by this time have been evaluated, unless they have changed since. Nil if all entries must
    /// be evaluated.
    var judgedSeconds: Int?
    /// The slots of the changed keys. A slot takes only two bytes, unlike a key.
    var changed: Set<Slot> = []
    /// The failure of the last visit, if any.
    var failure: String?

    mutating func noteChange(in slot: Slot?, dueAt moment: Int) {
      dueSeconds = min(dueSeconds, max(moment, restSeconds))
      guard let judgedSeconds, moment <= judgedSeconds else { return }
      if let slot, changed.count < changedSlotsMax {
        changed.insert(slot)
      } else {
        (self.judgedSeconds, changed) = (nil, [])
      }
    }
  }

  /// The minimum time between two visits to a stretch.
  package let periodSeconds: Int
  private var scanRanges = [ScanRange(from: [])]

  /// Creates an agenda in which all keys are due for a visit.
  package init(periodSeconds: Int) { self.periodSeconds = periodSeconds }

  /// The reason why a due entry could not be removed; nil if the last visit to every stretch succeeded.
  package var failure: String? { scanRanges.lazy.compactMap(\.failure).first }

  /// Returns the first name of the stretch that has been due for longest; nil if none is due.
  package func dueRangeStart(at now: Int) -> [UInt8]? {
    scanRanges.lazy.filter { $0.dueSeconds <= now }.min { $0.dueSeconds < $1.dueSeconds }?.from
  }

  /// Returns whether an entry must be evaluated, because it may have changed or one of its `moments` has passed since
  /// the last visit.
  package func needsEvaluation(_ name: [UInt8], in slot: Slot, _ moments: [Int], at now: Int) -> Bool {
    let stretch = scanRanges[index(of: name)]
    guard let judged = stretch.judgedSeconds else { return true }
    return stretch.changed.contains(slot) || moments.contains { judged < $0 && $0 <= now }
  }

  /// Records a change of the entries whose names begin with `stem`. None of them is due before `moment`.
  package mutating func noteChange(of stem: [UInt8], in slot: Slot, dueAt moment: Int = .min) {
    var position = index(of: stem)
    repeat {
      scanRanges[position].noteChange(in: slot, dueAt: moment)
      position += 1
    } while position < scanRanges.count && scanRanges[position].from.starts(with: stem)
  }

  /// Records that any key may have changed.
  package mutating func noteUnknownChanges() {
    for position in scanRanges.indices { scanRanges[position].noteChange(in: nil, dueAt: .min) }
  }

  /// Records the visit to a page that began at the stretch `from`, and ended before `next` or, if that is nil, at the
  /// last key.
  package mutating func record(_ visit: Visit, from: [UInt8], before next: [UInt8]?, at now: Int) {
    var page = ScanRange(from: from, restSeconds: now + periodSeconds, judgedSeconds: visit.isComplete ? now : nil)
    page.dueSeconds = min(max(visit.nextSeconds ?? .max, page.restSeconds), visit.retrySeconds ?? .max)
    (page.changed, page.failure) = (visit.unsettled, visit.failure)
    guard let next else { return scanRanges.replaceSubrange(index(of: from)..., with: [page]) }
    let last = index(of: next)
    var rest = scanRanges[last]
    // The remainder is due no earlier than now, so that it takes turns with stretches that become due during a long
    // scan.
    (rest.from, rest.dueSeconds) = (next, max(rest.dueSeconds, now))
    scanRanges.replaceSubrange(index(of: from)...last, with: [page, rest])
  }

  /// Returns the index of the stretch that contains `name`.
  private func index(of name: [UInt8]) -> Int {
    var (low, high) = (0, scanRanges.count)
    while high - low > 1 {
      let middle = (low + high) / 2
      if name.lexicographicallyPrecedes(scanRanges[middle].from) { high = middle } else { low = middle }
    }
    return low
  }
}
