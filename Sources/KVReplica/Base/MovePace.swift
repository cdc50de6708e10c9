import KVCore
import KVLinux
import Synchronization

/// How fast values come here because they move, or were missed: at `MoveRate=` less what clients move on this disk, who go first,
/// and at a quarter of it at least. Unless that is set, missing copies only take turns with clients.
package final class MovePace: Sendable {
  private let current: CurrentCluster
  private let metrics: Metrics
  private let count: @Sendable (Int) -> Void
  private let pace = Mutex(Pace())
  private let total = Atomic(0)
  private let turns = Mutex(RefillTurns())
  let makesMissingCopies = Atomic(false)

  /// A pace of its own; `count` takes note of what comes.
  package init(_ current: CurrentCluster, _ metrics: Metrics, count: @escaping @Sendable (Int) -> Void) {
    (self.current, self.metrics, self.count) = (current, metrics, count)
  }

  var totalBytes: Int { total.load(ordering: .relaxed) }

  /// Takes note of bytes that have come, and waits until the next may.
  package func moved(_ byteCount: Int) async {
    count(byteCount)
    total.wrappingAdd(byteCount, ordering: .relaxed)
    let configuration = current.value.configuration
    if configuration.moveRate == .automatic, makesMissingCopies.load(ordering: .relaxed) {
      return await yieldToClients()
    }
    guard let rate = configuration.moveRate.bytesPerSecondMax else { return }
    let clientBytes = metrics.load.bytes(ofDisk: MemberName.disk(of: configuration.nodeName))
    let due = pace.withLock { $0.due(after: byteCount, besideClients: clientBytes, bytesPerSecond: rate, at: .now) }
    _ = await IOExecutor.current.wait(until: due)
  }

  private func yieldToClients() async {
    let (clientBytes, isServing) = (metrics.load.totalBytes, metrics.servesClients)
    let pause = turns.withLock {
      $0.pause(clientBytes: clientBytes, isServing: isServing, wallNanoseconds: Instant.wallNanoseconds)
    }
    if let pause { _ = await IOExecutor.current.wait(until: .after(pause)) }
  }
}

/// How many bytes clients have moved on each disk of this host.
package final class ClientLoad: Sendable {
  /// A rotating disk moves more than this in the time of a seek, which the smallest request costs.
  private static let requestBytesMin = 512 << 10

  private let totals = Mutex([Int](repeating: 0, count: MemberName.diskNumbers.upperBound + 1))

  package func add(_ traffic: Traffic, toDisk number: Int) {
    totals.withLock { $0[number] &+= max(traffic.receivedBytes + traffic.sentBytes, Self.requestBytesMin) }
  }

  var totalBytes: Int { totals.withLock { $0.reduce(0, &+) } }

  func bytes(ofDisk number: Int) -> Int { totals.withLock { $0[number] } }
}

/// The turns of a refill without a rate: while the host has clients, they get a part of each second to themselves. The wall clock sets it,
/// so that all receivers leave their sources alone at the same time.
struct RefillTurns {
  private static let periodNanoseconds: Int64 = 1_000_000_000
  private static let clientNanoseconds = periodNanoseconds / 3

  private var clientBytes = 0
  private var servedAtNanoseconds: Int64?

  /// How long the refill is to wait. `clientBytes` count since the start.
  mutating func pause(clientBytes: Int, isServing: Bool, wallNanoseconds now: Int64) -> Duration? {
    if exchange(&self.clientBytes, with: clientBytes) != clientBytes || isServing { servedAtNanoseconds = now }
    guard let servedAtNanoseconds, abs(now - servedAtNanoseconds) < Self.periodNanoseconds else { return nil }
    let left = Self.clientNanoseconds - abs(now) % Self.periodNanoseconds
    return left > 0 ? .nanoseconds(left) : nil
  }
}

/// When the next bytes may come, so that the sum keeps to a rate.
struct Pace {
  /// What was not used is not saved for longer than this.
  static let burst = Duration.milliseconds(100)

  /// A request counts when it is over, so its bytes are made up for afterwards: those of so many seconds at most.
  private static let debtSeconds = 10
  private static let clientFactorMax = 3

  private var free: Instant?
  /// How many of the clients' bytes have been made up for.
  private var settledBytes = 0

  /// The same if the bytes of clients, so many since the start, count too.
  mutating func due(after byteCount: Int, besideClients clientBytes: Int, bytesPerSecond: Int, at now: Instant)
    -> Instant
  {
    let isResuming = free.map { now.since($0) > .seconds(Self.debtSeconds) } ?? true
    let debt = isResuming ? 0 : min(clientBytes &- settledBytes, min(bytesPerSecond, 1 << 40) * Self.debtSeconds)
    let paid = min(debt, byteCount * Self.clientFactorMax)
    settledBytes = clientBytes &- (debt - paid)
    return due(after: byteCount + paid, bytesPerSecond: bytesPerSecond, at: now)
  }

  /// So many bytes have come by then.
  package mutating func due(after byteCount: Int, bytesPerSecond: Int, at now: Instant) -> Instant {
    let earliest = now.advanced(by: .zero - Self.burst)
    let begin = free.map { max($0, earliest) } ?? now
    let due = begin.advanced(by: .seconds(1) * (Double(byteCount) / Double(bytesPerSecond)))
    free = due
    return due
  }
}
