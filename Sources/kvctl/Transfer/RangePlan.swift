import KVCore

/// Which host fetches which range of a value. Ranges and hosts are numbers; ranges arrive in any order and leave in order.
///
/// A host takes the next range when it is free, so faster hosts take more. A range that is overdue is fetched by another host too,
/// and the host that is overtaken gets no further one.
struct RangePlan {
  enum Assignment: Equatable {
    case fetch(Int)
    /// There may be work later.
    case wait
    case stop
  }

  /// A range is overdue after this many times what the free host took for its last one, but not before `overdueMin`.
  private static let overdueFactor = 3
  private static let overdueMin = Duration.milliseconds(500)

  private let rangeCount: Int
  private let window: Int
  private var next = 0
  private var arrived: [Int: [UInt8]] = [:]
  /// By range: the hosts that fetch it, and since when.
  private var inFlight: [Int: [Int: Instant]] = [:]
  private var lastDurations: [Int: Duration] = [:]
  private var retired: Set<Int> = []

  /// At most `window` ranges are in flight or wait for their turn.
  init(rangeCount: Int, window: Int) { (self.rangeCount, self.window) = (rangeCount, window) }

  /// Whether all ranges have been taken out.
  var isComplete: Bool { next == rangeCount }

  /// What a free connection to a host does next.
  mutating func assign(to host: Int, at now: Instant) -> Assignment {
    guard !isComplete, !retired.contains(host) else { return .stop }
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

  /// A host has sent a range. It is dropped if another was faster.
  mutating func arrive(_ bytes: [UInt8], of range: Int, from host: Int, at now: Instant) {
    guard let began = inFlight[range]?[host], let fetches = inFlight.removeValue(forKey: range) else { return }
    arrived[range] = bytes
    lastDurations[host] = now.since(began)
    // Two hosts that overtake each other must not both retire.
    if !retired.contains(host) { retired.formUnion(fetches.filter { $0.value < began }.keys) }
  }

  /// A host has failed: its ranges are free for others.
  mutating func fail(_ host: Int) {
    retired.insert(host)
    for range in inFlight.keys { inFlight[range]?[host] = nil }
  }

  /// The bytes of the next range; nil if they have not arrived.
  mutating func takeNext() -> [UInt8]? {
    guard let bytes = arrived.removeValue(forKey: next) else { return nil }
    next += 1
    return bytes
  }
}
