import KVCore

/// Tracks the addresses from which invalid access keys have come, and computes how long to delay the response to the
/// next one. An access key cannot be guessed, but the delay makes a program that tries, or that uses an old key,
/// cheaper to serve and keeps it from flooding the log.
struct FailedCallers {
  /// The maximum number of tracked addresses. The address that has been quiet longest is evicted first.
  static let addressesMax = 1024
  /// The number of failures that incur no delay.
  static let undelayedFailuresMax = 3
  /// The maximum delay of a response.
  static let pauseMax = Duration.seconds(5)
  /// An address's failures are forgotten after this long without another.
  static let retentionPeriod = Duration.seconds(60)

  private static let pauseMin = Duration.milliseconds(100)
  /// The limit on doublings of the delay. Further doublings would exceed `pauseMax` anyway.
  private static let doublingsMax = 10

  /// The recent failures of one address.
  private struct Record {
    var count = 0
    var lastAt: Instant
  }

  private var records: [IPAddress?: Record] = [:]

  /// Records an invalid access key, and returns how long to delay the response.
  mutating func failed(_ address: IPAddress?, at now: Instant) -> Duration {
    let origin = address.map(Self.trackedAddress)
    var record = records[origin] ?? Record(lastAt: now)
    if now.since(record.lastAt) >= Self.retentionPeriod { record.count = 0 }
    record.count = min(record.count + 1, Self.undelayedFailuresMax + Self.doublingsMax)
    record.lastAt = now
    if records[origin] == nil, records.count >= Self.addressesMax { evictOldestRecord() }
    records[origin] = record
    guard record.count > Self.undelayedFailuresMax else { return .zero }
    return min(Self.pauseMin * (1 << (record.count - Self.undelayedFailuresMax - 1)), Self.pauseMax)
  }

  /// Maps an IPv6 address to its /64 network, because a client can use any address in that network.
  private static func trackedAddress(_ address: IPAddress) -> IPAddress {
    if case .v6(let value) = address { .v6((value >> 64) << 64) } else { address }
  }

  private mutating func evictOldestRecord() {
    guard let oldest = records.min(by: { $0.value.lastAt < $1.value.lastAt }) else { return }
    records[oldest.key] = nil
  }
}
