import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Lists a cluster whose values have several copies. The owners' pages are merged, and where they disagree about a key,
/// its register is read to find the chosen value.
///
/// An unresponsive node does no harm as long as a majority of each key's owners responds.
struct ReplicatedListing: Sendable {
  /// How long to wait for the remaining disks once enough have responded.
  private static let stragglerTimeout = Duration.seconds(1)
  /// The maximum number of registers that are read concurrently.
  private static let concurrentReadsMax = 64
  private static let findingsMax = 1024
  /// A page ends after this many register reads or after `pageReadsTime`, so that the client does not wait long.
  private static let pageReadsMax = 1024
  private static let pageReadsTime = Duration.seconds(5)

  let listing: Listing
  let cluster: Cluster
  private let view: View?
  /// The disks that may own a key of the listing.
  private let owners: [LayoutMember]
  let layout: Layout

  /// If `slot` is given, all keys of the listing must be in that slot.
  init(listing: Listing, cluster: Cluster, layout: Layout, slot: Slot?) {
    let view = slot.map(layout.view)
    let members = Set(view?.voters ?? layout.lists.flatMap { $0.members.filter(\.storesValues).map(\.member) })
    (self.listing, self.cluster, self.layout, self.view) = (listing, cluster, layout, view)
    owners = layout.members.filter { members.contains($0.member) }
  }

  /// Returns the requested page, by requesting `share` from each disk and merging the results.
  func page(_ request: ListRequest, askingEachFor share: ListRequest) async throws(ExchangeError) -> ListPage {
    let parts = await parts(share)
    let isWhole = hasEnoughParts(parts)
    guard isWhole || request.isPartial else { throw failure(parts) }
    var merged = MergedListing(pages(parts), layout) { $0.slot }
    var gathering = ListPageBuilder(limit: request.limit)
    var questionCount = 0
    let questionsEnd = Instant.after(Self.pageReadsTime)
    while !gathering.isFull, questionCount < Self.pageReadsMax, questionCount == 0 || Instant.now < questionsEnd {
      let findings = merged.next(Self.findingsMax, unsureMax: Self.concurrentReadsMax)
      if findings.isEmpty { break }
      questionCount += findings.count(where: \.isUnsure)
      for entry in await entries(findings) {
        if let entry = try entry.get() { gathering.insert(entry) }
      }
    }
    if let place = merged.resumePosition { gathering.end(before: place) }
    var page = gathering.page()
    if !isWhole { page.missingNodes = missingDisksAndHosts(parts) }
    return page
  }

  // MARK: The parts

  typealias Part = Result<ListPage, ExchangeError>

  /// The names of the owners that have not been declared lost.
  private var hosts: Set<String> {
    Set(owners.filter { !layout.lost.contains($0.member) }.map(\.name))
  }

  /// Requests the owners' pages, and returns the outcomes by name.
  private func parts(_ request: ListRequest) async -> [String: Part] {
    let gathering = PartsGathering(
      peers: listing.peers, network: listing.network, stragglerTimeout: Self.stragglerTimeout
    ) {
      await part(request, of: $0)
    }
    return await gathering.parts(of: hosts, isWhole: hasEnoughParts)
  }

  func part(_ request: ListRequest, of host: String) async -> Part {
    do throws(ExchangeError) {
      if host == cluster.configuration.nodeName { return .success(try await ownPart(request)) }
      guard let peer = cluster.topology.peer(named: host) else {
        throw .refused(Failure(.unavailable, "LIST: the address of \(host) is not known"))
      }
      return .success(try await listing.page(request, of: peer, cluster))
    } catch {
      return .failure(error)
    }
  }

  private func ownPart(_ request: ListRequest) async throws(ExchangeError) -> ListPage {
    guard let local = listing.local else { return try await listing.part(request, cluster) }
    return try await local.askOwnStore(about: "LIST", within: cluster.limits.idleTimeout, cluster) {
      () async throws(ExchangeError) in try await listing.part(request, cluster)
    }
  }

  /// Returns the pages by the disk that each describes. Pages of disks that are not members are dropped, because they
  /// say nothing about the chosen values.
  private func pages(_ parts: [String: Part]) -> [Member: ListPage] {
    var pages: [Member: ListPage] = [:]
    for part in parts.values {
      guard case .success(let page) = part, let member = page.member, !layout.lost.contains(member),
        layout.members.contains(where: { $0.member == member })
      else { continue }
      pages[member] = page
    }
    return pages
  }

  private func missing(_ parts: [String: Part]) -> Set<Member> {
    Set(owners.map(\.member)).subtracting(pages(parts).keys)
  }

  private func missingNames(_ parts: [String: Part]) -> [String] {
    let missing = missing(parts)
    return Set(layout.members.filter { missing.contains($0.member) }.map(\.name)).sorted()
  }

  /// Returns the missing disks, and each host all of whose disks are missing. Programs look for the name of a host that
  /// is down, although its data directory has no values and is not asked.
  private func missingDisksAndHosts(_ parts: [String: Part]) -> [String] {
    let missing = missing(parts)
    let hosts = Dictionary(grouping: owners, by: \.host).filter { $1.allSatisfy { missing.contains($0.member) } }
    return Set(missingNames(parts)).union(hosts.keys).sorted()
  }

  private func hasEnoughParts(_ parts: [String: Part]) -> Bool {
    let missing = missing(parts)
    guard let view, !missing.isEmpty else { return layout.hasMajorities(without: missing) }
    return view.isQuorum(view.voters.filter { !missing.contains($0) })
  }

  /// Returns the error for a listing to which too few disks have responded. A stale layout takes precedence, because a
  /// retry resolves it.
  private func failure(_ parts: [String: Part]) -> ExchangeError {
    let names = missingNames(parts)
    let failures = names.compactMap { name -> Failure? in
      if case .failure(.refused(let failure))? = parts[name] { failure } else { nil }
    }
    if let other = failures.first(where: { $0.kind == .misdirected }) { return .refused(other) }
    if names.count == 1, let only = failures.first { return .refused(only) }
    let reason = failures.first.map { "; \($0.reason(about: "LIST"))" } ?? ""
    return .refused(
      Failure(.unavailable, "LIST: too few nodes answer: \(names.joined(separator: ", ")) do not\(reason)"))
  }
}
