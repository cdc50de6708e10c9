import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Serves a `SlotsRequest`, either for this disk alone or, for a client, by merging the responses of all disks.
extension ValueService {
  private static let subject = "SLOTS"
  /// The wait for slow disks is short, because a follower sends hundreds of requests for a few seconds of changes.
  private static let slowDiskTimeout = Duration.milliseconds(250)

  /// Returns the merged response of all disks, or nil if this cluster cannot provide digests, in which case the
  /// follower has to list all keys.
  func slots(_ request: SlotsRequest) async throws(ExchangeError) -> SlotsResponse? {
    try await current.retryingIfStale(current.value) { cluster throws(ExchangeError) in
      let topology = cluster.topology
      guard let layout = topology.layout else {
        return topology.isStandalone && cluster.configuration.diskPatterns.isEmpty
          ? try await ownSlots(request, cluster) : nil
      }
      let answer = SlotsResponse(merging: try await parts(request, layout, cluster), to: request, layout)
      guard current.value.topology.layoutVersion == layout.version else { throw .staleLayout(.listingOutdated) }
      return answer
    }
  }

  /// Returns this disk's response to the peer that sent `mark`.
  func slots(_ request: SlotsRequest, for mark: RelayMark) async throws(ExchangeError) -> SlotsResponse {
    if current.value.topology.isBehind(mark) { await peerRequests.catchUp(with: mark.node, current.value) }
    let cluster = current.value
    if let failure = cluster.topology.listingDisagreement(with: mark) { throw .refused(failure) }
    return try await ownSlots(request, cluster)
  }

  private func ownSlots(_ request: SlotsRequest, _ cluster: Cluster) async throws(ExchangeError) -> SlotsResponse {
    let (name, hasCopies) = (cluster.configuration.nodeName, cluster.topology.layout?.isReplicated == true)
    guard !hasCopies || listing.decisions.mayVote else {
      throw .refused(Failure(.unavailable, "\(Self.subject): what is on the disk of \(name) does not count yet"))
    }
    var answer: SlotsResponse
    do throws(StoreError) { answer = try await slotFiles.answer(to: request) } catch {
      throw .refused(Failure(.storeFailed, "\(Self.subject): \(name): \(error.reason)"))
    }
    // An unreadable file is missing from every digest. Only other copies can compensate for that.
    let unreadable = local.store.index.unreadable
    if let reason = unreadable.text, unreadable.hidesKeys || !hasCopies {
      throw .refused(Failure(.storeFailed, "\(Self.subject): \(name): \(reason)"))
    }
    answer.member = cluster.topology.ownMember
    return answer
  }

  private func parts(_ request: SlotsRequest, _ layout: Layout, _ cluster: Cluster) async throws(ExchangeError)
    -> [Member: SlotsResponse]
  {
    let storing = layout.storingMembers
    let names = Set(layout.members.filter { storing.contains($0.member) }.map(\.name))
    let byMember = { (outcomes: [String: Result<SlotsResponse, ExchangeError>]) in
      var parts: [Member: SlotsResponse] = [:]
      for case .success(let part) in outcomes.values {
        if let member = part.member, storing.contains(member) { parts[member] = part }
      }
      return parts
    }
    let isWhole = { layout.hasMajorities(without: storing.subtracting(byMember($0).keys)) }
    let gathering = PartsGathering(
      peers: listing.peers, network: listing.network, stragglerTimeout: Self.slowDiskTimeout
    ) {
      name in
      await Result(of: { () async throws(ExchangeError) in try await self.part(request, of: name, cluster) })
    }
    let outcomes = await gathering.parts(of: names, isWhole: isWhole)
    guard isWhole(outcomes) else { throw Self.shortfall(outcomes) }
    return byMember(outcomes)
  }

  private static func shortfall(_ outcomes: [String: Result<SlotsResponse, ExchangeError>]) -> ExchangeError {
    let failures = outcomes.sorted { $0.key < $1.key }.compactMap { _, outcome -> Failure? in
      if case .failure(.refused(let failure)) = outcome { failure } else { nil }
    }
    if let stale = failures.first(where: { $0.kind == .misdirected }) { return .staleLayout(stale) }
    let reason = failures.first.map { "; \($0.reason(about: subject))" } ?? ""
    return .refused(Failure(.unavailable, "\(subject): too few nodes answer\(reason)"))
  }

  private func part(_ request: SlotsRequest, of name: String, _ cluster: Cluster) async throws(ExchangeError)
    -> SlotsResponse
  {
    if name == cluster.configuration.nodeName {
      return try await relay.local.askOwnStore(about: Self.subject, within: cluster.limits.idleTimeout, cluster) {
        () async throws(ExchangeError) in try await self.ownSlots(request, cluster)
      }
    }
    guard let peer = cluster.topology.peer(named: name) else {
      throw .refused(Failure(.unavailable, "\(Self.subject): the address of \(name) is not known"))
    }
    let mark = cluster.topology.relayMark
    if peer.host == cluster.topology.hostName {
      return try await relay.local.ask(peer, about: Self.subject, cluster) { disk throws(ExchangeError) in
        try await disk.slots(request, for: mark)
      }
    }
    let message = PeerTextRequest(
      subject: Self.subject, head: request.head(to: peer, mark: mark), answerBytesMax: SlotsResponse.bytesMax)
    let bytes = try await listing.peers.ask(message, of: peer, cluster.limits)
    do throws(ByteReader.Malformed) { return try SlotsResponse(bytes, to: request) } catch {
      throw listing.peers.malformed(.bad("\(error)"), message, of: peer)
    }
  }
}
