import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// A listing of the cluster where values have several copies: the owners' pages are merged, and where they differ about a
/// key, its register says what is decided.
///
/// A node that does not answer does no harm as long as a majority of each key's owners does.
struct ReplicatedListing: Sendable {
  /// How long the others are waited for once enough have answered.
  private static let patience = Duration.seconds(1)
  /// How many keys are asked about at once.
  private static let questionsMax = 64
  private static let findingsMax = 1024
  /// A page ends after so many questions, or so much time, so that the client does not wait long.
  private static let pageQuestionsMax = 1024
  private static let questionsTime = Duration.seconds(5)

  let listing: Listing
  let cluster: Cluster
  let layout: Layout

  /// The page that is asked for.
  func page(_ request: ListRequest, askingEachFor share: ListRequest) async throws(ExchangeError) -> ListPage {
    let parts = await parts(share)
    let isWhole = isWhole(parts)
    guard isWhole || request.isPartial else { throw failure(parts) }
    var merged = MergedListing(pages(parts), layout) { $0.slot }
    var gathering = ListGathering(limit: request.limit)
    var questionCount = 0
    let questionsEnd = Instant.after(Self.questionsTime)
    while !gathering.isFull, questionCount < Self.pageQuestionsMax, questionCount == 0 || Instant.now < questionsEnd {
      let findings = merged.next(Self.findingsMax, unsureMax: Self.questionsMax)
      if findings.isEmpty { break }
      questionCount += findings.count(where: \.isUnsure)
      for entry in await entries(findings) {
        if let entry = try entry.get() { gathering.insert(entry) }
      }
    }
    if let place = merged.place { gathering.end(before: place) }
    var page = gathering.page()
    if !isWhole { page.missing = missingNames(parts) }
    return page
  }

  // MARK: The parts

  private typealias Part = Result<ListPage, ExchangeError>

  private enum News: Sendable {
    case part(String, Part)
    case othersAreLate
    case patienceIsOver
  }

  /// The hosts whose disks count, each once.
  private var hosts: Set<String> {
    Set(layout.members.filter { !layout.lost.contains($0.member) }.map(\.name))
  }

  /// What they answer, by name. Slow hosts are asked only if another one fails, or takes its time.
  private func parts(_ request: ListRequest) async -> [String: Part] {
    let hosts = hosts
    return await withTaskGroup(of: News.self) { group in
      func ask(_ hosts: Set<String>) {
        for host in hosts {
          group.addTask(executorPreference: listing.network) { .part(host, await part(request, of: host)) }
        }
      }
      func expect(_ news: News) {
        group.addTask(executorPreference: listing.network) {
          _ = await IOExecutor.current.wait(until: .after(Self.patience))
          return news
        }
      }
      var unasked = hosts.filter(listing.peers.isSlow)
      ask(hosts.subtracting(unasked))
      if !unasked.isEmpty { expect(.othersAreLate) }
      var parts: [String: Part] = [:]
      var isPatient = false
      defer { group.cancelAll() }
      while let news = await group.next() {
        var isShort = false
        switch news {
        case .part(let host, let part):
          parts[host] = part
          if case .failure = part { isShort = true }
        case .othersAreLate: isShort = true
        case .patienceIsOver: group.cancelAll()
        }
        let (isAnswered, isWhole) = (parts.count + unasked.count == hosts.count, isWhole(parts))
        if isAnswered, isWhole || unasked.isEmpty { break }
        if !isWhole, isShort || isAnswered { ask(exchange(&unasked, with: [])) }
        guard !isPatient, isWhole else { continue }
        isPatient = true
        expect(.patienceIsOver)
      }
      return parts
    }
  }

  private func part(_ request: ListRequest, of host: String) async -> Part {
    do throws(ExchangeError) {
      if host == cluster.configuration.nodeName { return .success(try await listing.part(request, cluster)) }
      guard let peer = cluster.topology.peer(named: host) else {
        throw .refused(Failure(.unavailable, "LIST: the address of \(host) is not known"))
      }
      return .success(try await listing.page(request, of: peer, cluster))
    } catch {
      return .failure(error)
    }
  }

  /// The pages by the disks that they tell of. What lies on a disk that is no member says nothing of what is decided.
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
    Set(layout.members.map(\.member)).subtracting(pages(parts).keys)
  }

  private func missingNames(_ parts: [String: Part]) -> [String] {
    let missing = missing(parts)
    return Set(layout.members.filter { missing.contains($0.member) }.map(\.name)).sorted()
  }

  private func isWhole(_ parts: [String: Part]) -> Bool { layout.hasMajorities(without: missing(parts)) }

  /// What to say where too few have answered. A stale layout comes first, since a retry mends that.
  private func failure(_ parts: [String: Part]) -> ExchangeError {
    let names = missingNames(parts)
    let failures = names.compactMap { name -> Failure? in
      if case .failure(.refused(let failure))? = parts[name] { failure } else { nil }
    }
    if let other = failures.first(where: { $0.kind == .misdirected }) { return .refused(other) }
    if names.count == 1, let only = failures.first { return .refused(only) }
    let reason = failures.first.map { "; \($0.message.drop(prefix: "LIST: "))" } ?? ""
    return .refused(
      Failure(.unavailable, "LIST: too few nodes answer: \(names.joined(separator: ", ")) do not\(reason)"))
  }

  // MARK: Keys about which the owners differ

  /// The entries that findings come to, in the same order; nil if nothing is to be listed.
  private func entries(
    _ findings: [MergedListing.Finding]
  ) async -> [Result<ListEntry?, ExchangeError>] {
    await withTaskGroup(of: (Int, Result<ListEntry?, ExchangeError>).self) { group in
      var entries: [Result<ListEntry?, ExchangeError>] = []
      for (index, finding) in findings.enumerated() {
        switch finding {
        case .entry(let entry): entries.append(.success(entry))
        case .unsure(let key, let listed):
          entries.append(.success(nil))
          group.addTask(executorPreference: listing.network) {
            (index, await entry(of: key, listed))
          }
        }
      }
      for await (index, entry) in group { entries[index] = entry }
      return entries
    }
  }

  /// Not within the task that wants it: there an optimised build of Swift 6.3 gives a wrong index along with it.
  private func entry(of key: Key, _ listed: [ListedValue]) async -> Result<ListEntry?, ExchangeError> {
    do throws(ExchangeError) {
      return .success(try await decided(key, listed).map { .value($0) })
    } catch {
      return .failure(error)
    }
  }

  /// What is decided; or of what the owners list what was written last, marked, if that cannot be found out.
  private func decided(_ key: Key, _ listed: [ListedValue]) async throws(ExchangeError) -> ListedValue? {
    // A current marker is listed under another name than that of its register.
    let markedKey = key.versionOf.flatMap { $0.number == nil ? $0.key : nil }
    switch try await decision(markedKey ?? key) {
    case .chosen(let held, _) where markedKey != nil:
      let marker = try await marker(of: markedKey ?? key, current: held?.descriptor.versionRecord, listed)
      return marker.map { ListedValue(marker: $0, named: key.bytes) }
    case .chosen(let held?, let holders) where held.descriptor.kind == .value:
      if let value = listed.first(where: { held.descriptor.isTold(by: $0) }) { return value }
      return await told(key, held.descriptor, by: holders)
    case .chosen: return nil
    case .unavailable, .unsettled:
      var value = MergedListing.newest(listed)
      value?.isUndecided = true
      return value
    }
  }

  private func decision(_ key: Key) async throws(ExchangeError) -> Decision {
    do throws(StaleLayout) { return try await listing.decisions.decision(key, cluster) } catch {
      throw .staleLayout(.listingOutdated)
    }
  }

  /// A listed marker that has become an old version, which the owners' pages may lack; or else the current marker.
  private func marker(of key: Key, current: VersionRecord?, _ listed: [ListedValue]) async throws(ExchangeError)
    -> VersionRecord?
  {
    let numbers = Set(listed.compactMap(\.versionRecord?.number)).filter { $0 != current?.number }
    for old in numbers.sorted(by: >).compactMap(key.oldVersion) {
      guard case .chosen(let held, _) = try await decision(old) else { throw .staleLayout(.listingOutdated) }
      if let record = held?.descriptor.versionRecord { return record }
    }
    return current?.isMarker == true ? current : nil
  }

  /// What is told of a value that came to be decided after its owners were asked. A descriptor alone does not say of what
  /// type the value is.
  private func told(_ key: Key, _ descriptor: KVCluster.ValueVersion, by holders: [Member]) async -> ListedValue {
    var request = ListRequest(prefix: key.bytes)
    request.limit = 1
    for holder in holders {
      guard let host = layout.members.first(where: { $0.member == holder })?.name,
        case .success(let page) = await part(request, of: host), case .value(let value)? = page.entries.first,
        value.key == key.bytes, descriptor.isTold(by: value)
      else { continue }
      return value
    }
    // It has been written again since.
    return ListedValue(key: key.bytes, descriptor)
  }
}

extension ListedValue {
  /// What can be told of a value without its fields.
  init(key: [UInt8], _ descriptor: KVCluster.ValueVersion) {
    self.init(
      key: key, byteCount: descriptor.valueBytes, checksum: descriptor.checksum,
      modifiedAt: HTTPDate(nanosecondsSince1970: descriptor.committedAtNanoseconds),
      versionRecord: descriptor.versionRecord)
  }
}

extension KVCluster.ValueVersion {
  /// Whether a listing tells of this value.
  fileprivate func isTold(by value: ListedValue) -> Bool {
    value.byteCount == valueBytes && value.checksum == checksum && value.versionRecord == versionRecord
      && value.modifiedAt == HTTPDate(nanosecondsSince1970: committedAtNanoseconds)
  }
}

extension String {
  /// The text without what it begins with, where it does.
  fileprivate func drop(prefix: String) -> Substring { hasPrefix(prefix) ? dropFirst(prefix.count) : self[...] }
}
