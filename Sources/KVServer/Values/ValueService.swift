import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Synchronization

/// The entry point for all operations on single-file values. The dialects call it without knowing where a value is: in
/// the local store, replicated among several owners, or on another node.
///
/// This type is a class because every connection uses it: a copy in each connection's frames would be most of the
/// memory that an idle connection needs.
final class ValueService: Sendable {
  let current: CurrentCluster
  let local: LocalValues
  let replicated: ReplicatedValues
  let relay: Relay
  let cached: CachedValues
  let listing: Listing
  let peerRequests: PeerRequestHandler
  let slotFiles: SlotFiles
  let relayedReads = RelayedReads()
  let verifiedBlocks = VerifiedBlocks()
  /// The number of active `DiskRequestGuard`s.
  let visitCount = Atomic(0)
  private let suspects: SuspectVerifier
  private let layoutStatus: LayoutStatus
  private let reports: PeerReports
  private let joining: PendingImports
  private let settings: SettingsExchange
  private let settingsGate: SettingsGate

  init(
    current: CurrentCluster, local: LocalValues, replicated: ReplicatedValues, relay: Relay, cached: CachedValues,
    listing: Listing, peerRequests: PeerRequestHandler, layoutStatus: LayoutStatus, reports: PeerReports,
    joining: PendingImports, settings: SettingsExchange, settingsGate: SettingsGate
  ) {
    (self.current, self.local, self.replicated, self.relay) = (current, local, replicated, relay)
    (self.cached, self.listing, self.peerRequests, self.layoutStatus) = (cached, listing, peerRequests, layoutStatus)
    (self.reports, self.joining, self.settings, self.settingsGate) = (reports, joining, settings, settingsGate)
    slotFiles = SlotFiles(local.store)
    suspects = SuspectVerifier(local.store, replicated.coordinator.backgroundTasks)
  }

  /// Executes a request about a value.
  nonisolated(nonsending) func answer(
    _ request: ValueRequest, _ route: Topology.Route, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    guard case .done(let answer) = try await outcome(of: request, route, cluster, &body) else {
      preconditionFailure("only putFirstFile limits a body to one file")
    }
    return answer
  }

  /// Like `answer`, but also handles a value that may outgrow one file.
  nonisolated(nonsending) func outcome(
    of request: ValueRequest, _ route: Topology.Route, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    if let blob = request.options.blob { return .done(try await answer(blob, request, cluster, &body)) }
    var request = request
    if request.operation.isRead, request.consistency == nil, request.relayMark == nil {
      // The setting of the node that the client contacted applies, whichever owner serves the read.
      request.consistency = cluster.configuration.cluster.reads
    }
    return try await answerByLayout(request, route, cluster, &body)
  }

  /// Serves another node's request about a specific blob, whether or not that blob is the key's current value.
  private func answer(
    _ blob: BlobRequest, _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    if blob.action == .verify { suspects.verify(blob.id, of: request.key) }
    do throws(ExchangeError) { return try await local.serve(blob, request, relay.peers, cluster, &body) } catch {
      guard blob.action == .read, !request.options.isInternal,
        let answer = try await cached.answerWithCachedVersion(request, .majority, cluster)
      else { throw error }
      return answer
    }
  }

  /// Returns a page of a listing. While values move, nodes briefly use different layouts; the page is retried until all
  /// its parts use the same one.
  func list(_ request: ListRequest, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    var cluster = cluster
    if let mark = request.relayMark, cluster.topology.isBehind(mark) {
      await peerRequests.catchUp(with: mark.node, cluster)
      cluster = current.value
    }
    return try await current.retryingIfStale(cluster) { cluster throws(ExchangeError) in
      do throws(ExchangeError) {
        try checkKnowsDisks(request, cluster)
        let page = try await listing.page(request, cluster)
        guard isCurrent(cluster) else { throw .refused(.listingOutdated) }
        return page
      } catch {
        // For a relayed request, the requesting peer retries the whole page.
        guard case .refused(let failure) = error, failure.kind == .misdirected, request.relayMark == nil,
          cluster.topology.layoutVersion != nil || !isCurrent(cluster)
        else { throw error }
        throw .staleLayout(failure)
      }
    }
  }

  /// Waits until a host that is joining a cluster has its layout and rules, and fails if the layout takes too long.
  /// Afterwards the lack of a layout means that the cluster has none, and therefore no versions.
  func awaitJoining(about subject: String) async throws(ExchangeError) {
    try await current.retryingIfStale(current.value) { cluster throws(ExchangeError) in
      _ = try checkKnowsOwners(cluster, about: subject)
    }
    // The rules arrive a moment after the layout.
    if current.value.topology.layout != nil, !settings.isConfirmed { await settings.confirm() }
  }

  /// Throws while this host cannot determine the owners of keys. Returns true if the snapshot may predate the moment
  /// when the owners became known.
  private func checkKnowsOwners(_ cluster: Cluster, about subject: @autoclosure () -> String) throws(ExchangeError)
    -> Bool
  {
    if let reason = relay.peers.level.reasonNotServing(cluster.topology) {
      throw .refused(Failure(.unavailable, "\(subject()): \(reason)", outcome: WriteOutcome.none))
    }
    let mayBeUnknown =
      reports.cloneHostName != nil || cluster.topology.layoutVersion == nil && !cluster.configuration.peers.isEmpty
    if mayBeUnknown, let reason = layoutStatus.reasonNotServing {
      throw .staleLayout(Failure(.unavailable, "\(subject()): \(reason)"))
    }
    return mayBeUnknown
  }

  /// Without a layout, a host does not know which disks it would have to ask.
  private func checkKnowsDisks(_ request: ListRequest, _ cluster: Cluster) throws(ExchangeError) {
    guard cluster.topology.layoutVersion == nil, !request.listsOneDiskOnly, !cluster.configuration.diskPatterns.isEmpty,
      let reason = layoutStatus.reasonNotServing
    else { return }
    throw .staleLayout(Failure(.unavailable, "LIST: \(reason)"))
  }

  /// Routes a request by one snapshot of the cluster, and retries with the next snapshot if that one was stale.
  nonisolated(nonsending) private func answerByLayout(
    _ request: ValueRequest, _ firstRoute: Topology.Route, _ first: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    var (isRetry, isCoordinator) = (false, false)
    do throws(ExchangeError) {
      return try await current.retryingIfStale(first) { snapshot throws(ExchangeError) in
        defer { isRetry = true }
        isCoordinator = false
        let cluster = try await ready(snapshot, for: request, isRetry: isRetry)
        let route = cluster !== first ? cluster.route(request) : firstRoute
        if case .own(let ownership) = route { isCoordinator = ownership.isShared }
        do throws(ExchangeError) { return try await answerOnce(request, route, cluster, &body) } catch {
          throw await staleIfOutdated(error, cluster, route)
        }
      }
    } catch {
      guard isCoordinator, request.operation.isRead, request.consistency == .any,
        case .refused(let failure) = error, failure.kind == .unavailable,
        let answer = try await replicated.getAnyCopy(request, current.value, &body)
      else { throw error }
      return .done(answer)
    }
  }

  /// Returns the snapshot, or a later one, once it can locate the key's value. Only a host that is joining a cluster
  /// has to wait here.
  nonisolated(nonsending) private func ready(
    _ cluster: Cluster, for request: ValueRequest, isRetry: Bool
  ) async throws(ExchangeError) -> Cluster {
    let mayBeUnknown = try checkKnowsOwners(cluster, about: request.subject)
    if isRetry, local.store.areSoleOwnerWritesSuspended, await !local.awaitFirstLayout() {
      throw .refused(.firstLayoutPending(request.subject))
    }
    if joining.mayHavePendingImport(request) { try await importPreJoinValue(request) }
    // The checks above may hold only for a later snapshot.
    return mayBeUnknown || isRetry ? current.value : cluster
  }

  /// Imports the key's value into the cluster first, if this host stored one before it joined. Until that succeeds, the
  /// key's state is unknown and requests fail, except for an unconditional PUT, which does not depend on it.
  private func importPreJoinValue(_ request: ValueRequest) async throws(ExchangeError) {
    if await joining.importNow(request.key) { return }
    if request.operation == .put, request.preconditions.isEmpty { return }
    let reason = joining.lastImportFailure.map { ": \($0)" } ?? ""
    throw .refused(
      Failure(
        .unavailable,
        "\(request.subject): its value from before this host joined cannot be taken into the cluster yet\(reason)",
        outcome: request.operation.isRead ? nil : WriteOutcome.none))
  }

  /// Makes one attempt to serve the request, using one snapshot of the cluster.
  nonisolated(nonsending) private func answerOnce(
    _ request: ValueRequest, _ route: Topology.Route, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    if case .own = route, !request.operation.isRead, await !settingsGate.mayChange(request.key) {
      throw .refused(.settingsUnknown(request.subject))
    }
    switch route {
    case .own where !request.operation.isRead && request.changesHistory(local.versionRules()):
      try request.checkFitsVersions(in: local.store)
      guard cluster.topology.layout != nil else {
        // Before the first layout no version has an id.
        if request.options.versionTerms.expectedVersion != nil {
          throw .refused(Failure(.outdated, about: request.subject))
        }
        throw .staleLayout(.firstLayoutPending(request.subject))
      }
      return try await replicated.serve(request, cluster, &body)
    case .own(let ownership) where ownership.isShared:
      return try await replicated.serve(request, cluster, &body)
    case .own(let ownership):
      switch try await local.serve(request, cluster.limits, since: ownership.epoch, &body) {
      case .done(let answer): return .done(answer)
      case .outgrown(let first): return .outgrown(first)
      case .versioned: return try await replicated.serve(request, cluster, &body)
      case .shared(let received): return .done(try await replicated.finishPut(request, received, telling: body))
      }
    case .peer where replicated.coordinates(request, cluster):
      return try await replicated.serve(request, cluster, &body)
    case .peer(let owner, let others):
      let owners = relay.peers.health.order([owner] + others, tryingFor: request.speedMeasure)
      let (first, others) = (owners[0], Array(owners.dropFirst()))
      let isRemote = first.host != cluster.topology.hostName
      if isRemote, request.operation.isRead, cluster.configuration.hasCache, !request.options.isInternal {
        return .done(try await cached.read(request, of: owners, cluster, &body))
      }
      if isRemote, request.operation == .get, !others.isEmpty {
        return .done(try await relayToLeastBusyOwner(request, at: first, or: others, cluster, &body))
      }
      return .done(try await relay.serve(request, at: first, or: others, cluster, &body))
    case .refused(let failure): throw .refused(failure)
    case .behind(let name):
      await peerRequests.catchUp(with: name, cluster)
      // A failed disk stays behind until it is taken out of service. The sender asks the next owner.
      if isCurrent(cluster), cluster.topology.layout?.isReplicated == true, layoutStatus.failedToSaveLayout {
        let reason = "\(cluster.configuration.nodeName) cannot record the new layout"
        throw .refused(Failure(.unavailable, "\(request.subject): \(reason)"))
      }
      throw .staleLayout(about: request.subject)
    }
  }

  private func isCurrent(_ cluster: Cluster) -> Bool {
    current.value.topology.layoutVersion == cluster.topology.layoutVersion
  }

  /// Turns a "misdirected" failure into a stale-layout error if a later layout exists, which the peer may know. A retry
  /// is safe, because a peer that is not the owner declines before any byte of a value has moved.
  private func staleIfOutdated(_ error: ExchangeError, _ cluster: Cluster, _ route: Topology.Route) async
    -> ExchangeError
  {
    guard case .refused(let failure) = error, failure.kind == .misdirected else { return error }
    if case .peer(let first, let others) = route {
      for owner in [first] + others where isCurrent(cluster) { await peerRequests.catchUp(with: owner.name, cluster) }
    }
    // A replacement disk responds under its predecessor's name. That is not an error of the client or of a host list,
    // so it is reported as "unavailable".
    let hasDisks = if case .peer = route { cluster.topology.layout?.current.hasDisks == true } else { false }
    let cause =
      cluster.topology.layout?.isReplicated == true ? " (a new disk lacks the value, and too few others answer)" : ""
    let reported = hasDisks ? Failure(.unavailable, failure.message + cause, outcome: WriteOutcome.none) : failure
    return isCurrent(cluster) ? .refused(reported) : .staleLayout(reported)
  }
}

extension Cluster {
  func route(_ request: ValueRequest) -> Topology.Route {
    topology.route(request.key.slot, relayedBy: request.relayMark, about: request.subject)
  }
}
