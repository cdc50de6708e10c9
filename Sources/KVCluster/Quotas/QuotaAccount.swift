import KVCore

/// One host's estimate of the usage of a prefix with a quota: the last cluster-wide count, plus the host's own writes
/// that the count may have missed.
package struct QuotaAccount: Sendable {
  /// A snapshot of the account at the start of a count. The totals wrap around; only their differences matter.
  package struct Mark: Sendable {
    fileprivate var number = 0
    fileprivate var claimedBytes = 0
    fileprivate var endedBytes = 0
    fileprivate var time = Instant(nanoseconds: 0)
  }

  /// The time for which small writes may rely on the last count. Together they may take one `countReuseDivisor`th of
  /// the remaining quota.
  package static let countReuseAgeMax = Duration.seconds(2)
  package static let countReuseDivisor = 100
  /// The time for which an incomplete count is repeated before it is used. Disks need a moment to adopt a new rule or
  /// layout.
  package static let gracePeriod = Duration.seconds(3)

  private var currentTotals = Mark()
  private var last: (count: QuotaCount, bytes: Int, mark: Mark, endedAt: Instant)?
  private var requestedCountNumber = 0
  private var incompleteSince: Instant?

  package init() {}

  // MARK: Writes

  /// Returns the usage according to the last count; nil before the first count.
  package func countedUse(of size: PrefixQuota) -> QuotaUsage? {
    last.map { QuotaUsage(size, usedBytes: $0.bytes, isComplete: $0.count.uncountedOwners.isEmpty) }
  }

  /// Returns the usage including this host's writes that had not ended when the last count began.
  package func claimedUse(of size: PrefixQuota) -> QuotaUsage {
    let uncountedBytes = currentTotals.claimedBytes &- (last?.mark.endedBytes ?? 0)
    return QuotaUsage(
      size, usedBytes: (last?.bytes ?? 0) + uncountedBytes, isComplete: last?.count.uncountedOwners.isEmpty == true)
  }

  /// Returns whether a write may be admitted without a new count, although other hosts may have stored values since the
  /// last one.
  package func canReuseCount(forBytes byteCount: Int, of size: PrefixQuota, at now: Instant) -> Bool {
    guard let last, now.since(last.endedAt) < Self.countReuseAgeMax else { return false }
    let admittedBytes = currentTotals.claimedBytes &- last.mark.claimedBytes
    return admittedBytes + byteCount <= claimedUse(of: size).remainingBytes / Self.countReuseDivisor
  }

  package mutating func claim(bytes: Int) { currentTotals.claimedBytes &+= bytes }

  /// Records that a write with claimed bytes has ended. The next count shows whether it has succeeded.
  package mutating func endClaim(bytes: Int) { currentTotals.endedBytes &+= bytes }

  package var hasOpenClaims: Bool { currentTotals.claimedBytes != currentTotals.endedBytes }

  // MARK: Counts

  /// Requests a count that begins after this call, and returns its number.
  package mutating func requestCount() -> Int {
    requestedCountNumber = currentTotals.number + 1
    return requestedCountNumber
  }

  package func hasCount(_ number: Int) -> Bool { last?.mark.number ?? 0 >= number }

  /// Whether the next count must start immediately, because it was requested or the last one was discarded.
  package var isUrgent: Bool { !hasCount(max(requestedCountNumber, currentTotals.number, 1)) }

  /// Returns whether a new count should start. While this host accepts writes, it counts often enough that small writes
  /// never wait.
  package func isDue(at now: Instant, idlePeriod: Duration) -> Bool {
    guard let last, !isUrgent else { return true }
    let isWritten = currentTotals.claimedBytes != last.mark.endedBytes
    return now.since(last.mark.time) >= (isWritten ? Self.countReuseAgeMax / 4 : idlePeriod)
  }

  package mutating func beginCount(at now: Instant) -> Mark {
    (currentTotals.number, currentTotals.time) = (currentTotals.number + 1, now)
    return currentTotals
  }

  package mutating func record(_ count: QuotaCount, begunAt mark: Mark, at now: Instant) {
    incompleteSince = count.uncountedOwners.isEmpty ? nil : incompleteSince ?? mark.time
    if let incompleteSince, now.since(incompleteSince) < Self.gracePeriod { return }
    var count = count
    if let last { count.fillGaps(from: last.count) }
    last = (count, count.sums.totalBytes, mark, now)
  }
}
