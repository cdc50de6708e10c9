import KVCore

/// A kind of request whose duration is measured for each peer. Peers are compared only within one kind.
package enum SpeedMeasure: CaseIterable, Sendable {
  /// A message that needs no sync.
  case answer
  /// An ACCEPT, which needs a sync.
  case acceptance
  /// An ACCEPT of a value whose bytes are not inline. Its duration grows with the size of the value.
  case largeAcceptance
  /// The transfer of a copy, until it is on the peer's disk.
  case upload
  /// A relayed read.
  case download
  /// A relayed write, or a local disk's share of a write that this host coordinates.
  case relayedWrite

  /// Whether the duration includes the time that the member waits for the key's other owners.
  var includesOtherOwners: Bool { self == .download || self == .relayedWrite }

  /// The cost below which a host is never slow, however fast the others are. It is in seconds, or in seconds per MiB
  /// for values above 1 MiB.
  var costMin: Double {
    switch self {
    case .answer: 0.05
    case .acceptance: 0.005
    case .download: 0.01
    case .largeAcceptance, .upload, .relayedWrite: 0.02
    }
  }
}

/// The samples of one `SpeedMeasure` for one host, and the resulting verdict on whether the host is slow.
struct SpeedSeries: Sendable {
  /// A host is slow after three bad periods, so a single stall does not count. Clearing the verdict takes up to three
  /// good periods.
  private static let slowScore = 3
  private static let scoreMax = 4
  private static let clearedScore = 1
  /// The weight of the latest period in the moving average `usualCost`.
  private static let smoothing = 0.3
  /// The time for which a sample counts as current. A congested link delays responses for seconds.
  private static let freshSpan = Duration.seconds(3)
  /// The time for which periods must have been bad before the administrator is notified.
  private static let persistentDurationMin = Duration.seconds(10)
  /// A host that is avoided has little load, and may appear to have recovered. If it becomes slow again within this
  /// time, it stays marked as slow for this long.
  private static let relapseSpan = Duration.seconds(30)

  /// The sums for the current period, in which each sample is weighted by its duration. Otherwise the many quick
  /// responses of a host that stalls most of the time would hide the few slow ones.
  private var (weightedCost, seconds) = (0.0, 0.0)
  private var score = 0
  private var badPeriods: ClosedRange<Instant>?
  private(set) var isSlow = false
  private var clearedAt: Instant?
  private var relapsedAt: Instant?
  /// The moving average of the periods' costs. Like `lastCost`, it is nil until the first period has ended.
  private(set) var usualCost: Double?
  private var lastCost: Double?
  private(set) var lastSampleAt: Instant?
  var nextTrial: Instant?

  static func cost(of waited: Duration, byteCount: Int) -> Double {
    max(waited.inSeconds, 1e-6) / max(Double(byteCount) / Double(1 << 20), 1)
  }

  var isPersistentlySlow: Bool {
    isSlow && badPeriods.map { $0.upperBound.since($0.lowerBound) >= Self.persistentDurationMin } == true
  }

  /// The response time (per MiB for large values) with which other hosts are compared. It is the greater of the average
  /// and the last period's, because if this host's own link becomes slow, the averages of all hosts are too low for a
  /// while.
  var baseline: Double? { usualCost.map { max($0, lastCost ?? 0) } }

  func isFresh(at now: Instant) -> Bool { lastSampleAt.map { now.since($0) < Self.freshSpan } ?? false }

  mutating func note(_ waited: Duration, byteCount: Int) {
    let weight = max(waited.inSeconds, 1e-6)
    weightedCost += Self.cost(of: waited, byteCount: byteCount) * weight
    seconds += weight
  }

  /// Ends a period, and returns its cost; nil if it had no sample.
  mutating func endPeriod(at now: Instant) -> Double? {
    guard seconds > 0 else { return nil }
    let cost = weightedCost / seconds
    (weightedCost, seconds, lastSampleAt, lastCost) = (0, 0, now, cost)
    // Limit the effect of one bad period, so that a healthy host does not become a lenient baseline for long.
    usualCost = usualCost.map { $0 + Self.smoothing * (min(cost, 4 * $0) - $0) } ?? cost
    return cost
  }

  mutating func updateScore(isBad: Bool, at now: Instant) {
    score = min(max(score + (isBad ? 1 : -1), 0), Self.scoreMax)
    let wasSlow = isSlow
    let isRecent = { (time: Instant?) in time.map { now.since($0) < Self.relapseSpan } ?? false }
    isSlow = score >= (isSlow ? Self.clearedScore + 1 : Self.slowScore) || isRecent(relapsedAt)
    if wasSlow, !isSlow { clearedAt = now }
    if isSlow, !wasSlow, isRecent(clearedAt) { relapsedAt = now }
    if isBad || isRecent(relapsedAt) {
      badPeriods = (badPeriods?.lowerBound ?? now)...now
    } else if !isSlow, !isRecent(clearedAt) {
      badPeriods = nil
    }
  }
}
