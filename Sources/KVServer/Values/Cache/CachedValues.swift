import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// Serves reads of keys that other hosts own, on a host with `Cache=`.
///
/// Each read begins with a quorum read of the key, as on an owner, so it is linearizable. The cache only supplies the
/// bytes of the version that the quorum read returns. If anything goes wrong, the request is relayed as if there were
/// no cache.
final class CachedValues: Sendable {
  /// A range that begins more than this many bytes ahead of a fill is relayed instead of waiting for the fill.
  private static let aheadBytesMax = 128 << 20

  private let coordinator: Coordinator
  private let relay: Relay
  private let health: Health
  private let logger: Logger
  private var store: Store { coordinator.store }

  init(coordinator: Coordinator, relay: Relay, health: Health, logger: Logger) {
    (self.coordinator, self.relay, self.health, self.logger) = (coordinator, relay, health, logger)
  }

  /// The result of trying to serve a request from the cache.
  private enum Lookup {
    case answer(Answer)
    /// The request must be relayed. If there is a report, its owner is notified when the relay has ended.
    case miss(TransferReport?)
  }

  /// Serves a client's GET or HEAD. `owners` must not be empty.
  func read(
    _ request: ValueRequest, of owners: [Peer], _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let report: TransferReport?
    switch try await lookUp(request, owners, cluster) {
    case .answer(let answer): return answer
    case .miss(let reported): report = reported
    }
    do throws(ExchangeError) {
      let answer = try await relay.serve(request, at: owners[0], or: Array(owners.dropFirst()), cluster, &body)
      if case .peer(let value) = answer.value {
        value.onCompletion { report?.send(.relayed) }
      } else {
        report?.send(.relayed)
      }
      return answer
    } catch {
      report?.send(.relayed)
      guard request.consistency == .any, case .refused(let failure) = error, failure.kind == .unavailable,
        let answer = try await answerWithCachedVersion(request, .any, cluster)
      else { throw error }
      return answer
    }
  }

  /// Serves the cached version without a quorum read, for a host that names this version or a client that accepts any
  /// version. Returns nil if no such version is cached.
  func answerWithCachedVersion(
    _ request: ValueRequest, _ consistency: ReadConsistency, _ cluster: Cluster
  ) async throws(ExchangeError) -> Answer? {
    guard health.verdict == .healthy, let registerValue = store.cache.registerValue(of: request.key),
      consistency == .any || registerValue.blob == request.options.blob?.id,
      let (value, duty) = store.cache.claim(registerValue, of: request.key, mayFetch: false)
    else { return nil }
    if duty == .verify { fill(value, [], cluster).startVerifying() }
    return try await answer(request, from: value, consistency, isHit: request.relayMark == nil, [], cluster)
  }

  private func lookUp(_ request: ValueRequest, _ owners: [Peer], _ cluster: Cluster) async throws(ExchangeError)
    -> Lookup
  {
    // A hanging disk must not delay a request that can be relayed.
    guard health.verdict == .healthy, store.cache.isLoaded, let layout = cluster.topology.layout else {
      return .miss(nil)
    }
    guard request.operation == .get || store.cache.registerValue(of: request.key) != nil,
      case .chosen(let held, let holders, _)? = try? await coordinator.read(request.key, layout, cluster)
    else { return .miss(nil) }
    store.cache.keepOnly(held?.registerValue, of: request.key)
    guard let registerValue = held?.registerValue, registerValue.valueBytes >= ValueCache.valueBytesMin,
      !holders.isEmpty
    else {
      return .miss(nil)
    }
    let mayFetch =
      request.needsBytes(of: registerValue)
      && registerValue.valueBytes <= store.cacheFiles.capacity(cluster.configuration.cacheSize)
    // The first request for a value is only relayed. A request that has waited for it tries again as the second.
    for _ in 0..<2 {
      guard let (value, duty) = store.cache.claim(registerValue, of: request.key, mayFetch: mayFetch) else { break }
      if duty == .verify { fill(value, owners, cluster).startVerifying() }
      if duty == .fetch, case .declined(let report) = await fill(value, owners, cluster).startFetching() {
        return .miss(report)
      }
      if let answer = try await answer(request, from: value, .majority, isHit: duty != .fetch, owners, cluster) {
        return .answer(answer)
      }
      if duty == .fetch || value.progress.phase == .filling { break }
    }
    return .miss(nil)
  }

  private func fill(_ value: CachedValue, _ owners: [Peer], _ cluster: Cluster) -> CacheFill {
    CacheFill(
      value: value, owners: owners, cluster: cluster, store: store, peers: relay.peers,
      backgroundTasks: coordinator.backgroundTasks,
      logger: logger)
  }

  private func answer(
    _ request: ValueRequest, from value: CachedValue, _ consistency: ReadConsistency, isHit: Bool, _ owners: [Peer],
    _ cluster: Cluster
  ) async throws(ExchangeError) -> Answer? {
    let progress = await value.wait(for: cluster.limits.connectTimeout * 4) { $0.head != nil }
    if progress.phase == .damaged, progress.head != nil {
      throw .refused(Failure(.storeFailed, "\(request.subject): the value has arrived with a wrong checksum"))
    }
    guard var head = progress.head, progress.phase == .filling || progress.phase == .complete else { return nil }
    // A part list is not sent from the cache, because the node must parse it.
    if head.fields.isPartList { return nil }
    head.consistency = consistency
    let (response, offsets) = try ReadOutcome.answer(to: request, head)
    guard let offsets else { return Answer(response) }
    guard offsets.lowerBound - progress.readableBytes <= Self.aheadBytesMax else { return nil }
    guard let opened = await store.cacheFiles.openFile(of: value) else {
      store.cache.requireVerification(request.key)
      return nil
    }
    var rest = Failover(relay.peers, cluster, request.key, owners)
    // Without `owners`, the reader is another host that fails over by itself, or no owner is available.
    if !owners.isEmpty { rest.blob = value.registerValue.blob }
    return Answer(response, .cache(CacheReading(value, opened, offsets, rest, isHit: isHit)))
  }
}

extension ValueRequest {
  /// Returns whether the response may include bytes of that version. A client that only validates its own copy needs
  /// none.
  fileprivate func needsBytes(of registerValue: RegisterValue) -> Bool {
    let state = ValueState(
      checksum: registerValue.checksum, modifiedAt: .init(nanosecondsSince1970: registerValue.committedAtNanoseconds))
    return operation == .get && preconditions.evaluate(state, for: operation) != .notModified
  }
}
