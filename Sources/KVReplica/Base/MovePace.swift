import KVCore
import KVLinux
import Synchronization

/// Throttles the values that this disk receives for moves and repairs.
///
/// Clients have priority: the rate is `MoveRate=` minus the clients' traffic on this disk, but at least a quarter of
/// `MoveRate=`. If `MoveRate=` is not set, a rebuild of missing copies has no rate limit and only alternates with
/// clients.
package final class MovePace: Sendable {
  private let current: CurrentCluster
  private let metrics: Metrics
  private let count: @Sendable (Int) -> Void
  private let pace = Mutex(Pace())
  private let total = Atomic(0)
  private let refillSchedule = Mutex(RefillSchedule())
  let makesMissingCopies = Atomic(false)

  /// Creates an independent throttle. `count` is called with the size of each received piece.
  package init(_ current: CurrentCluster, _ metrics: Metrics, count: @escaping @Sendable (Int) -> Void) {
    (self.current, self.metrics, self.count) = (current, metrics, count)
  }

  var totalBytes: Int { total.load(ordering: .relaxed) }

  /// Records received bytes, and waits until more may be received.
  package func recordAndThrottle(_ byteCount: Int) async {
    count(byteCount)
    total.wrappingAdd(byteCount, ordering: .relaxed)
    let configuration = current.value.configuration
    if configuration.moveRate == .automatic, makesMissingCopies.load(ordering: .relaxed) {
      return await yieldToClients()
    }
    guard let rate = configuration.moveRate.bytesPerSecondMax else { return }
    let clientBytes = metrics.load.bytes(ofDisk: MemberName.disk(of: configuration.nodeName))
    let due = pace.withLock {
      $0.scheduleNextTransfer(after: byteCount, besideClients: clientBytes, bytesPerSecond: rate, at: .now)
    }
    _ = await IOExecutor.current.wait(until: due)
  }

  private func yieldToClients() async {
    let (clientBytes, isServing) = (metrics.load.totalBytes, metrics.servesClients)
    let pause = refillSchedule.withLock {
      $0.pause(clientBytes: clientBytes, isServing: isServing, wallNanoseconds: Instant.wallNanoseconds)
    }
    if let pause { _ = await IOExecutor.current.wait(until: .after(pause)) }
  }
}

/// Counts the bytes that clients have read and written on each disk of this host.
package final class ClientLoad: Sendable {
  /// The minimum number of bytes charged for a request. Even the smallest request costs a seek, and a rotating disk
  /// transfers more than this in that time.
  private static let requestBytesMin = 512 << 10

  private let totals = Mutex([Int](repeating: 0, count: MemberName.diskNumbers.upperBound + 1))

  package func add(_ traffic: Traffic, toDisk number: Int) {
    totals.withLock { $0[number] &+= max(traffic.receivedBytes + traffic.sentBytes, Self.requestBytesMin) }
  }

  var totalBytes: Int { totals.withLock { $0.reduce(0, &+) } }

  func bytes(ofDisk number: Int) -> Int { totals.withLock { $0[number] } }
}

/// Schedules a rebuild that has no rate limit. While the host has clients, the rebuild pauses for a part of each
/// second. The pauses follow the wall clock, so that all receivers stop loading their sources at the same time.
struct RefillSchedule {
  private static let periodNanoseconds: Int64 = 1_000_000_000
  private static let clientNanoseconds = periodNanoseconds / 3

  private var clientBytes = 0
  private var servedAtNanoseconds: Int64?

  /// Returns how long the rebuild must pause, or nil if it may continue. `clientBytes` is the clients' total since the
  /// start.
  mutating func pause(clientBytes: Int, isServing: Bool, wallNanoseconds now: Int64) -> Duration? {
    if exchange(&self.clientBytes, with: clientBytes) != clientBytes || isServing { servedAtNanoseconds = now }
    guard let servedAtNanoseconds, abs(now - servedAtNanoseconds) < Self.periodNanoseconds else { return nil }
    let left = Self.clientNanoseconds - abs(now) % Self.periodNanoseconds
    return left > 0 ? .nanoseconds(left) : nil
  }
}

/// A rate limiter, which computes when the next bytes may be transferred.
struct Pace {
  /// The longest time for which unused capacity is saved up.
  static let burst = Duration.milliseconds(100)

  /// The limit on the client traffic that is owed, in seconds at the full rate. A request is counted when it ends, so
  /// its bytes are charged afterwards.
  private static let clientDebtSecondsMax = 10
  private static let clientFactorMax = 3

  private var nextTransferAt: Instant?
  /// The number of client bytes that have already been charged.
  private var chargedClientBytes = 0

  /// Records `byteCount` bytes, and returns when the next transfer may start, also charging for client traffic.
  /// `clientBytes` is the clients' total since the start.
  mutating func scheduleNextTransfer(
    after byteCount: Int, besideClients clientBytes: Int, bytesPerSecond: Int, at now: Instant
  )
    -> Instant
  {
    let isResuming = nextTransferAt.map { now.since($0) > .seconds(Self.clientDebtSecondsMax) } ?? true
    let debt =
      isResuming ? 0 : min(clientBytes &- chargedClientBytes, min(bytesPerSecond, 1 << 40) * Self.clientDebtSecondsMax)
    let paid = min(debt, byteCount * Self.clientFactorMax)
    chargedClientBytes = clientBytes &- (debt - paid)
    return scheduleNextTransfer(after: byteCount + paid, bytesPerSecond: bytesPerSecond, at: now)
  }

  /// Records that `byteCount` bytes were transferred, and returns when the next transfer may start.
  package mutating func scheduleNextTransfer(after byteCount: Int, bytesPerSecond: Int, at now: Instant) -> Instant {
    let earliest = now.advanced(by: .zero - Self.burst)
    let begin = nextTransferAt.map { max($0, earliest) } ?? now
    let due = begin.advanced(by: .seconds(1) * (Double(byteCount) / Double(bytesPerSecond)))
    nextTransferAt = due
    return due
  }
}
