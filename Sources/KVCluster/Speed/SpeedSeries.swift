import KVCore

/// What is timed of another host. Each is compared only with the same of other hosts.
package enum SpeedMeasure: CaseIterable, Sendable {
  /// A message that needs no sync.
  case answer
  /// An ACCEPT, which does.
  case acceptance
  /// One of a value whose bytes do not come with it. It takes the longer the more of them there are.
  case largeAcceptance
  /// A copy of a value, until it is on the host's disk.
  case upload
  /// A relayed read.
  case download
  /// A relayed write, or a disk's own share of one that this host coordinates.
  case relayedWrite

  /// A host that costs less is fast enough, whatever the others do. In seconds, for each MiB of a larger value.
  var costMin: Double {
    switch self {
    case .answer: 0.05
    case .acceptance: 0.005
    case .download: 0.01
    case .largeAcceptance, .upload, .relayedWrite: 0.02
    }
  }
}

/// The times of one measure of one host, and whether they have been too long.
struct SpeedSeries: Sendable {
  /// A host is slow after three bad periods, so a single stall does not count. It takes as many good ones to clear it.
  private static let slowScore = 3
  private static let scoreMax = 4
  private static let clearedScore = 1
  /// How much a period changes the usual cost.
  private static let smoothing = 0.3
  /// For how long a sample shows how things are now. A crowded link holds answers up for seconds.
  private static let freshSpan = Duration.seconds(3)
  /// For how long periods must have been bad before the administrator is told.
  private static let lastingMin = Duration.seconds(10)
  /// A host that is avoided has little to do, and may seem cured. If it is slow again within this time, it stays so for as long.
  private static let relapseSpan = Duration.seconds(30)

  /// Each sample counts by its duration. Otherwise the many quick answers of a host that stands still for most of the time would
  /// hide the few slow ones.
  private var (weightedCost, seconds) = (0.0, 0.0)
  private var score = 0
  private var badPeriods: ClosedRange<Instant>?
  private(set) var isSlow = false
  private var clearedAt: Instant?
  private var relapsedAt: Instant?
  /// Both are nil before the first period has ended.
  private(set) var usualCost: Double?
  private var lastCost: Double?
  private(set) var lastSampleAt: Instant?
  var nextTrial: Instant?

  static func cost(of waited: Duration, byteCount: Int) -> Double {
    max(waited.inSeconds, 1e-6) / max(Double(byteCount) / Double(1 << 20), 1)
  }

  var isLasting: Bool { isSlow && badPeriods.map { $0.upperBound.since($0.lowerBound) >= Self.lastingMin } == true }

  /// What other hosts are measured against. If this host's own link turns slow, the usual costs of all are too low for a while.
  var yardstick: Double? { usualCost.map { max($0, lastCost ?? 0) } }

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
    // One bad period must not make a healthy host a lenient yardstick for long.
    usualCost = usualCost.map { $0 + Self.smoothing * (min(cost, 4 * $0) - $0) } ?? cost
    return cost
  }

  mutating func judge(isBad: Bool, at now: Instant) {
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
