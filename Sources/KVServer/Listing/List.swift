import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// The disks of this host, as sources of a listing's parts.
protocol DiskListing: Sendable {
  func page(_ request: ListRequest, of disk: Peer, _ cluster: Cluster) async throws(ExchangeError) -> ListPage
  /// Runs a request to this node's own store so that the caller can stop waiting for it, as for any other owner. A disk
  /// of `Disks=` runs it without a timeout.
  func askOwnStore<Part: Sendable>(
    about subject: String, within timeout: Duration, _ cluster: Cluster,
    _ request: @escaping @Sendable () async throws(ExchangeError) -> Part
  ) async throws(ExchangeError) -> Part
}

/// Lists keys: this node's own from its store, merged with the other nodes' if a client asks.
///
/// A node that does not respond makes the listing fail, unless the request allows a partial result: a page must never
/// be silently incomplete. A node that cannot read one of its directories lists the rest, and the page reports that.
struct Listing: Sendable {
  let store: Store
  let peers: any PeerTextClient
  let network: IOExecutor
  let decisions: any KeyDecisions
  var incomplete = IncompleteValues()
  var local: (any DiskListing)?

  /// Returns the requested page: this node's part for a peer, or the merged page for a client.
  func page(_ request: ListRequest, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    if let mark = request.relayMark {
      if let failure = cluster.topology.listingDisagreement(with: mark) { throw .refused(failure) }
      return try await part(request, cluster)
    }
    if request.listsOneDiskOnly
      || request.listsLocalValuesOnly && cluster.topology.layout?.lists.contains(where: \.hasDisks) != true
    {
      return try await ownPage(request, cluster)
    }
    let list = cluster.topology.layout?.current
    let share = request.perHostRequest(
      copies: list?.copies ?? 1,
      hostCount: request.listsLocalValuesOnly ? 1 : list?.members.count(where: \.storesValues) ?? 1)
    let page = try await page(request, askingEachFor: share, cluster)
    guard share.limit < request.limit, let rest = request.rest(after: page) else { return page }
    return page.followed(by: try await self.page(rest, askingEachFor: rest, cluster), limit: request.limit)
  }

  /// Requests `share` from each host and merges the results. The page ends where the first host's share ends.
  private func page(
    _ request: ListRequest, askingEachFor share: ListRequest, _ cluster: Cluster
  ) async throws(ExchangeError) -> ListPage {
    if let layout = cluster.topology.layout, layout.isReplicated, !request.listsStrandedValues,
      !request.listsLocalValuesOnly
    {
      return try await ReplicatedListing(listing: self, cluster: cluster, layout: layout, slot: request.slot).page(
        request, askingEachFor: share)
    }
    var gathering = ListPageBuilder(limit: request.limit)
    var missing: [String] = []
    for (name, part) in await parts(share, cluster) {
      do throws(ExchangeError) {
        let page = try part.get()
        missing += page.missingNodes
        page.entries.forEach { gathering.insert($0) }
        if let next = page.next { gathering.end(before: next) }
      } catch {
        guard request.isPartial else { throw error }
        missing.append(name)
      }
    }
    var page = gathering.page()
    page.missingNodes = Set(missing).sorted()
    return page
  }

  private func parts(
    _ request: ListRequest, _ cluster: Cluster
  ) async -> [(name: String, Result<ListPage, ExchangeError>)] {
    // A host that serves on its own stores all the values that it is responsible for.
    let others =
      cluster.topology.isStandalone
      ? []
      : cluster.topology.otherStoringHostsAndDisks.filter {
        !request.listsLocalValuesOnly || $0.host == cluster.topology.hostName
      }
    var asked: [Peer?] = [nil] + others
    if let slot = request.slot, cluster.topology.layout != nil, let owner = cluster.topology.owner(of: slot) {
      asked.removeAll { $0?.name ?? cluster.configuration.nodeName != owner.name }
    }
    return await asked.concurrentMap(on: network) { peer in
      let part = await Result(of: { () async throws(ExchangeError) in
        guard let peer else {
          return request.listsLocalValuesOnly
            ? try await ownPage(request, cluster) : try await self.part(request, cluster)
        }
        return try await page(request, of: peer, cluster)
      })
      return (peer?.name ?? cluster.configuration.nodeName, part)
    }
  }

  /// Returns this node's part of a listing. With several copies, only a disk that may vote provides a part: the
  /// contents of a disk that has lost data or was restored from a backup say nothing about the chosen values.
  func part(_ request: ListRequest, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    guard let layout = cluster.topology.layout, layout.isReplicated, !request.listsStrandedValues else {
      guard request.listsStrandedValues || !cluster.topology.hasNameOfAbsentDisk else {
        throw .refused(Failure(.unavailable, "LIST: \(cluster.configuration.nodeName) has another disk than before"))
      }
      return try await ownPage(request, cluster)
    }
    guard let member = cluster.topology.ownMember, decisions.mayVote else {
      throw .refused(
        Failure(.unavailable, "LIST: what is on the disk of \(cluster.configuration.nodeName) does not count yet"))
    }
    var page = try await ownPage(request, cluster)
    // The other owners have the keys that this disk cannot list. An incomplete part would imply that these keys do not
    // exist.
    guard page.missingNodes.isEmpty else {
      let reason = store.index.unreadable.text ?? "not all values can be read"
      throw .refused(Failure(.storeFailed, "LIST: \(cluster.configuration.nodeName): \(reason)"))
    }
    page.member = member
    return page
  }

  /// How long a listing waits for an index that is being built.
  private static let indexWait = Duration.seconds(10)
  private static let indexPause = Duration.milliseconds(20)

  /// Returns the page of the values that this node both stores and owns. Values left behind by an earlier peer list are
  /// omitted, because no GET would find them.
  private func ownPage(_ request: ListRequest, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    let deadline = Instant.after(Self.indexWait)
    while true {
      do throws(ValueIndex.Unusable) {
        var page = incomplete.markingIncomplete(
          try await store.page(request) { cluster.topology.owns($0.slot) != request.listsStrandedValues })
        if store.index.unreadable.hidesKeys { page.missingNodes = [cluster.configuration.nodeName] }
        return page
      } catch {
        switch error {
        case .failed(let reason): throw .refused(Failure(.storeFailed, "LIST: the index: \(reason)"))
        case .building(let shardCount):
          guard Instant.now < deadline, store.index.isWorthWaitingFor(at: .now),
            await IOExecutor.current.wait(until: .after(Self.indexPause), interruptible: true) == .timedOut
          else {
            let name = cluster.configuration.nodeName
            throw .refused(
              Failure(
                .unavailable, "LIST: \(name): the index is being made, \(shardCount * 100 / Slot.groupCount) % so far"))
          }
        }
      }
    }
  }

  /// Requests another node's part of a listing.
  func page(
    _ request: ListRequest, of peer: Peer, _ cluster: Cluster
  ) async throws(ExchangeError) -> ListPage {
    if let local, peer.host == cluster.topology.hostName { return try await local.page(request, of: peer, cluster) }
    let message = PeerTextRequest(
      subject: "LIST", head: request.head(to: peer, mark: cluster.topology.relayMark),
      answerBytesMax: ListPage.encodedBytesMax)
    let text = try await peers.ask(message, of: peer, cluster.limits)
    do throws(HTTPSyntaxError) {
      let page = try ListPage(parsing: text)
      guard page.isInOrder else { throw .bad("the page of a listing is in no order") }
      return page
    } catch {
      throw peers.malformed(error, message, of: peer)
    }
  }
}

extension Failure {
  /// The layout changed while a page was being assembled, so the page may lack keys.
  static let listingOutdated = Failure(.misdirected, "LIST: the layout has changed meanwhile")
}
