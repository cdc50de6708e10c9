import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// Everything that can be done to values. Each dialect asks it, and knows nothing of where values are: in the store here, with
/// several owners, or on another node.
///
/// Every connection passes through it, so it is shared: a copy in each of their frames would be most of what an idle connection
/// costs.
final class ValueService: Sendable {
  let current: CurrentCluster
  let own: LocalValues
  let shared: ReplicatedValues
  let relay: Relay
  let cached: CachedValues
  let listing: Listing
  let desk: MessageDesk

  init(
    current: CurrentCluster, own: LocalValues, shared: ReplicatedValues, relay: Relay, cached: CachedValues,
    listing: Listing,
    desk: MessageDesk
  ) {
    (self.current, self.own, self.shared, self.relay) = (current, own, shared, relay)
    (self.cached, self.listing, self.desk) = (cached, listing, desk)
  }

  /// Carries out a request about a value.
  nonisolated(nonsending) func answer(
    _ request: ValueRequest, _ route: Topology.Route, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    if let upload = request.options.upload { return try await answer(upload, request, cluster, &body) }
    var request = request
    if request.operation.isRead, request.consistency == nil, request.relayed == nil {
      // The node that was asked uses its own setting, whichever owner answers for it.
      request.consistency = cluster.configuration.cluster.reads
    }
    return try await answerByLayout(request, route, cluster, &body)
  }

  /// Answers another node about one version, whether that counts or not.
  private func answer(
    _ upload: UploadID, _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    do throws(ExchangeError) { return try await own.serve(upload, request, cluster.limits, &body) } catch {
      guard request.operation.isRead, let answer = try await cached.answerWithPresent(request, .majority, cluster)
      else { throw error }
      return answer
    }
  }

  /// A page of a listing. While values move, the nodes go by different layouts for moments; a page must be by one.
  func list(_ request: ListRequest, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    var cluster = cluster
    if let mark = request.relayed, cluster.topology.isBehind(mark) {
      await desk.catchUp(with: mark.node, cluster)
      cluster = current.value
    }
    // From the first time on, for that may have waited long for an index.
    var retry = LayoutRetry()
    while true {
      do throws(ExchangeError) {
        let page = try await listing.page(request, cluster)
        if current.value.topology.layoutVersion == cluster.topology.layoutVersion { return page }
        throw .refused(Failure(.misdirected, "LIST: the layout has changed meanwhile"))
      } catch {
        guard case .refused(let failure) = error, failure.kind == .misdirected, request.relayed == nil,
          (current.value.topology.layoutVersion ?? cluster.topology.layoutVersion) != nil, await retry.wait()
        else { throw error }
      }
      cluster = current.value
    }
  }

  /// The layout says who answers. Where another one came into force meanwhile, what was found by the old one says nothing.
  nonisolated(nonsending) private func answerByLayout(
    _ request: ValueRequest, _ route: Topology.Route, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    if desk.layouts.joining.mayHave(request) { try await takeWaiting(request) }
    var (route, cluster) = (route, cluster)
    if desk.layouts.heard.twinName != nil
      || cluster.topology.layoutVersion == nil && !cluster.configuration.peers.isEmpty
    {
      try await knowLayout(about: request.subject)
      (cluster, route) = refreshed(request)
    }
    var retry = LayoutRetry()
    while true {
      do throws(ExchangeError) {
        if let answer = try await answerOnce(request, route, cluster, &body) { return answer }
        guard await retry.wait() else {
          throw .refused(Failure(.unavailable, "\(request.subject): the layout is changing; try again"))
        }
      } catch {
        guard case .refused(let failure) = error, failure.kind == .misdirected, await isOutdated(cluster, at: route),
          await retry.wait()
        else { throw error }
      }
      if own.store.isHeld, !(await own.awaitSay()) { throw .refused(.foundingLasts(request.subject)) }
      // The value may have been moved to joining/ just now.
      if desk.layouts.joining.mayHave(request) { try await takeWaiting(request) }
      (cluster, route) = refreshed(request)
    }
  }

  /// Has the cluster take the key's value first, if this host stored one before it joined. While that is not possible, nothing can be
  /// said of the key; an unconditional PUT needs nothing to be said.
  ///
  /// Not made part of its caller: connections keep the memory of their largest frames.
  @inline(never)
  private func takeWaiting(_ request: ValueRequest) async throws(ExchangeError) {
    if await desk.layouts.joining.takeFirst(request.key) { return }
    if request.operation == .put, request.preconditions.isEmpty { return }
    let reason = desk.layouts.joining.trouble.map { ": \($0)" } ?? ""
    throw .refused(
      Failure(
        .unavailable,
        "\(request.subject): its value from before this host joined cannot be taken into the cluster yet\(reason)",
        outcome: request.operation.isRead ? nil : WriteOutcome.none))
  }

  /// Answers by what is known of the layout; nil if the layout has changed, and nothing was done.
  ///
  /// Not made part of its caller: connections keep the memory of their largest frames.
  @inline(never)
  nonisolated(nonsending) private func answerOnce(
    _ request: ValueRequest, _ route: Topology.Route, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    switch route {
    case .own(let say) where say.isShared:
      return try await shared.serve(request, cluster.limits, &body)
    case .own(let say):
      switch try await own.serve(request, cluster.limits, since: say.epoch, &body) {
      case .done(let answer): return answer
      case .shared(let received): return try await finishPut(request, received, telling: body)
      case .notDone: return nil
      }
    case .peer(let owner, let others) where request.operation.isRead && cluster.configuration.hasCache:
      return try await cached.read(request, of: [owner] + others, cluster, &body)
    case .peer(let owner, let others):
      return try await relay.serve(request, at: owner, or: others, cluster, &body)
    case .refused(let failure): throw .refused(failure)
    case .behind(let name):
      await desk.catchUp(with: name, cluster)
      return nil
    }
  }

  /// Stores a value by the present layout that this node has received when it decided about its key alone.
  private func finishPut(
    _ request: ValueRequest, _ received: ReceivedValue, telling body: borrowing RequestBody
  ) async throws(ExchangeError) -> Answer {
    let cluster = current.value
    if cluster.topology.ownMember != nil {
      return try await shared.finishPut(request, received, telling: body).answer
    }
    // The client has spoken to this node, so it is the one that relays.
    let route = cluster.topology.route(request.key.slot, relayedBy: nil, about: request.subject)
    return try await own.store.perform { () async throws(ExchangeError) in
      defer { own.store.dropUpload(received.descriptor.upload, of: request.key) }
      let opened = try stored(request) { () throws(StoreError) in
        try own.store.open(received.descriptor.upload, of: request.key)
      }
      guard case .peer(let owner, let others) = route, let value = opened else {
        throw .refused(.foundingLasts(request.subject))
      }
      return try await relay.handOver(value, of: request, to: [owner] + others, cluster, telling: body)
    }
  }

  /// Waits a moment until the other nodes have said whether there is a layout.
  private func knowLayout(about subject: String) async throws(ExchangeError) {
    var retry = LayoutRetry()
    while let reason = desk.layouts.ignorance {
      guard await retry.wait() else { throw .refused(Failure(.unavailable, "\(subject): \(reason)")) }
    }
  }

  private func refreshed(_ request: ValueRequest) -> (Cluster, Topology.Route) {
    let cluster = current.value
    return (cluster, cluster.topology.route(request.key.slot, relayedBy: request.relayed, about: request.subject))
  }

  /// Whether another layout is in force by now. A node that says that it is not the owner, which it does before anything of
  /// a value has gone, may know of a later one.
  private func isOutdated(_ cluster: Cluster, at route: Topology.Route) async -> Bool {
    if let owner = route.peer { await desk.catchUp(with: owner.name, cluster) }
    return current.value.topology.layoutVersion != cluster.topology.layoutVersion
  }
}
