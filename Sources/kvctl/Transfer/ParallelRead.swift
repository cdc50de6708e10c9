import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// A read of one version of a large value, in ranges from all its owners at once.
///
/// Only hosts named by the user or the configuration are contacted, because an access key must not be sent to an
/// address that a node has supplied.
struct ParallelRead: Sendable {
  private static let valueBytesMin = 16 << 20
  private static let rangeBytes = 2 << 20
  private static let windowRanges = 24
  /// While one connection waits for the owners to agree on the version, the other keeps the link busy.
  private static let connectionsPerHost = 2
  private static let hostsMax = 64
  private static let idlePause = Duration.milliseconds(5)

  let entityTag: EntityTag
  let byteCount: Int
  private let key: Key
  private let ownerNames: Set<String>
  /// The owners, and any hosts whose names are unknown and that may therefore be owners.
  private let hosts: [Endpoint]
  private let limits: Limits

  /// Prepares a parallel read of `value`, as described by the node at `endpoint`. Returns nil if a single connection is
  /// the better way to fetch the value.
  static func prepare(_ key: Key, _ value: ValueDescription, at endpoint: Endpoint, _ nodes: Nodes) async -> Self? {
    var limits = nodes.configuration.limits
    // A hung host must not delay the fallback to a plain download, which uses the full timeout.
    limits.idleTimeout = min(limits.idleTimeout, limits.connectTimeout * 2)
    guard let entityTag = value.entityTag, let byteCount = value.byteCount, byteCount >= valueBytesMin,
      let layout = await layout(at: endpoint, limits), layout.isReplicated
    else { return nil }
    let names = Set(layout.coordinators(of: key.slot).map(\.host))
    let hosts = nodes.all.filter { $0.name.map(names.contains) ?? true }.prefix(hostsMax)
    return Self(
      entityTag: entityTag, byteCount: byteCount, key: key, ownerNames: names, hosts: Array(hosts),
      limits: limits)
  }

  /// Fetches the layout over a separate connection, so that a late response after a failure cannot be mistaken for the
  /// value.
  private static func layout(at endpoint: Endpoint, _ limits: Limits) async -> Layout? {
    try? await LayoutClient.report(NodeConnection.open([endpoint], limits, subject: "LAYOUT")).layout
  }

  /// The state shared by the connections of one run.
  private final class Transfer: Sendable {
    /// A reason for the delivering task to wake up.
    enum Event { case arrived, connectionEnded }

    let start: Int
    let plan: Mutex<RangePlan>
    let events = AsyncStream.makeStream(of: Event.self)

    init(_ offsets: Range<Int>) {
      start = offsets.lowerBound
      plan = Mutex(RangePlan(rangeCount: (offsets.count + rangeBytes - 1) / rangeBytes, window: windowRanges))
    }
  }

  /// Passes the bytes from `start` onwards to `write`, in order. Returns early if the value is replaced or all hosts
  /// fail.
  func run(from start: Int, to write: (RawSpan) throws(CommandError) -> Void) async throws(CommandError) {
    let (transfer, executor) = (Transfer(start..<byteCount), IOExecutor.current)
    let failure = await withTaskGroup(of: Void.self) { group -> CommandError? in
      defer { group.cancelAll() }
      for number in 0..<hosts.count * Self.connectionsPerHost {
        group.addTask(executorPreference: executor) { await fetchRanges(of: transfer, from: number % hosts.count) }
      }
      do throws(CommandError) { try await deliver(transfer, to: write) } catch { return error }
      return nil
    }
    if let failure { throw failure }
  }

  private func deliver(_ transfer: Transfer, to write: (RawSpan) throws(CommandError) -> Void)
    async throws(CommandError)
  {
    var connectionCount = hosts.count * Self.connectionsPerHost
    for await event in transfer.events.stream {
      if event == .connectionEnded { connectionCount -= 1 }
      while let bytes = transfer.plan.withLock({ $0.takeNext() }) { try bytes.withBytes(write) }
      if connectionCount == 0 || transfer.plan.withLock({ $0.isComplete }) { return }
    }
  }

  private func fetchRanges(of transfer: Transfer, from host: Int) async {
    defer { transfer.events.continuation.yield(.connectionEnded) }
    do throws(CommandError) {
      let connection = try await NodeConnection.open([hosts[host]], limits, subject: "GET \(key)")
      if hosts[host].name == nil, try await !ownerNames.contains(LayoutClient.report(connection).node) { return }
      while !Task.isCancelled {
        switch transfer.plan.withLock({ $0.assign(to: host, at: .now) }) {
        case .stop: return
        case .wait: _ = await IOExecutor.current.wait(until: .after(Self.idlePause))
        case .fetch(let range):
          let start = transfer.start + range * Self.rangeBytes
          let bytes = try await fetch(start..<min(start + Self.rangeBytes, byteCount), over: connection)
          transfer.plan.withLock { $0.recordArrival(bytes, of: range, from: host, at: .now) }
          transfer.events.continuation.yield(.arrived)
        }
      }
    } catch {
      // If all hosts fail, the plain download that follows reports the reason.
      transfer.plan.withLock { $0.fail(host) }
    }
  }

  private func fetch(_ offsets: Range<Int>, over connection: NodeConnection) async throws(CommandError) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(offsets.count)
    try await connection.receive(offsets, of: key, entityTag) { bytes.append(copying: $0) }
    return bytes
  }
}

extension NodeConnection {
  /// Fetches a range of the value with the given entity tag and passes it to `consume`.
  func receive(
    _ offsets: Range<Int>, of key: Key, _ entityTag: EntityTag, to consume: (RawSpan) throws(CommandError) -> Void
  ) async throws(CommandError) {
    let fields: HTTPFields = [
      "Range": "bytes=\(offsets.lowerBound)-\(offsets.upperBound - 1)", "If-Match": entityTag.field,
    ]
    let answer = try await sendRequest(
      HTTPRequestHead(method: "GET", target: HTTPTarget(key: key.bytes), fields: fields))
    if answer.status >= 400 { throw try await failure(answer, method: "GET") }
    guard answer.status == 206, ValueDescription(answer).entityTag == entityTag,
      answer.fields["Content-Range"].flatMap(ContentRange.parse)?.range.lowerBound == offsets.lowerBound,
      (try? answer.bodyFraming(requestMethod: "GET")) == .length(offsets.count)
    else { throw CommandError(.failure, "GET \(key): \(endpoint) does not send the range") }
    try await receiveBody(answer, to: consume)
  }
}
