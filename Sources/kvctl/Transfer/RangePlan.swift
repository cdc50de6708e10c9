import KVCore

/// Decides which host fetches which range of a value. Ranges and hosts are identified by index. Ranges arrive in any
/// order and are delivered in order.
///
/// A host gets the next range when it is free, so faster hosts fetch more. An overdue range is also requested from
/// another host, and a host that is overtaken gets no further ranges.
struct RangePlan {
  /// The next action of a free connection.
  enum Assignment: Equatable {
    case fetch(Int)
    /// There may be work later.
    case wait
    case stop
  }

  /// A range is overdue after this multiple of the time that the free host took for its last range, but not before
  /// `overdueMin`.
  private static let overdueFactor = 3
  private static let overdueMin = Duration.milliseconds(500)

  private let rangeCount: Int
  private let window: Int
  private var next = 0
  private var arrived: [Int: [UInt8]] = [:]
  /// For each range in flight, the hosts that are fetching it and their start times.
  private var inFlight: [Int: [Int: Instant]] = [:]
  private var lastDurations: [Int: Duration] = [:]
  private var retiredHosts: Set<Int> = []

  /// Creates a plan in which at most `window` ranges are in flight or waiting to be delivered.
  init(rangeCount: Int, window: Int) { (self.rangeCount, self.window) = (rangeCount, window) }

  /// Whether all ranges have been delivered.
  var isComplete: Bool { next == rangeCount }

  /// Returns the next action for a free connection to `host`, and records any range that it assigns.
  mutating func assign(to host: Int, at now: Instant) -> Assignment {
    guard !isComplete, !retiredHosts.contains(host) else { return .stop }
    let patience = max(Self.overdueMin, lastDurations[host, default: .zero] * Self.overdueFactor)
    let missing = (next..<min(next + window, rangeCount)).filter { arrived[$0] == nil }
    let unassigned = missing.first { inFlight[$0, default: [:]].isEmpty }
    let overdue = missing.first {
      inFlight[$0, default: [:]].allSatisfy { $0.key != host && now.since($0.value) > patience }
    }
    guard let range = unassigned ?? overdue else { return .wait }
    inFlight[range, default: [:]][host] = now
    return .fetch(range)
  }

  /// Records a range that `host` has sent. The bytes are dropped if another host was faster.
  mutating func recordArrival(_ bytes: [UInt8], of range: Int, from host: Int, at now: Instant) {
    guard let began = inFlight[range]?[host], let fetches = inFlight.removeValue(forKey: range) else { return }
    arrived[range] = bytes
    lastDurations[host] = now.since(began)
    // Two hosts that overtake each other must not both retire.
    if !retiredHosts.contains(host) { retiredHosts.formUnion(fetches.filter { $0.value < began }.keys) }
  }

  /// Retires a failed host and releases its ranges to the other hosts.
  mutating func fail(_ host: Int) {
    retiredHosts.insert(host)
    for range in inFlight.keys { inFlight[range]?[host] = nil }
  }

  /// Removes and returns the bytes of the next range, or returns nil if they have not arrived.
  mutating func takeNext() -> [UInt8]? {
    guard let bytes = arrived.removeValue(forKey: next) else { return nil }
    next += 1
    return bytes
  }
}
