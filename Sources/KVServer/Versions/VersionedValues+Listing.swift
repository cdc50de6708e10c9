import KVCluster
import KVCore
import KVHTTP
import KVReplica

/// Lists versions by merging the listing of current values with that of old versions and delete markers.
///
/// The current values are listed first. A version is saved as an old version before it is replaced, and stays saved if
/// it becomes current again, so the second listing contains every version that the first has missed.
extension VersionedValues {
  /// The maximum number of underlying pages that are read for one page of versions, if most of their entries are
  /// hidden.
  private static let pagesMax = 32
  /// How often a pair of pages is read again because a concurrent deletion may have hidden a version. The last pair is
  /// used as it is, so that owners that keep disagreeing about a key cannot stall the listing.
  private static let rereadsMax = 4

  func list(_ request: VersionListRequest) async throws(ExchangeError) -> VersionPage {
    guard !request.delimiter.contains(where: { $0 <= 2 }) else {
      throw .refused(Failure(.badRequest, "VERSIONS: the delimiter has one of the bytes 0 to 2; use another"))
    }
    var page = VersionPage()
    page.next = Self.start(of: request)
    for _ in 0..<Self.pagesMax {
      guard let from = page.next, page.count < request.limit else { break }
      try await extend(&page, from: from, request)
    }
    return page
  }

  /// Returns the position at which the listing starts, or nil if nothing can follow the requested position.
  private static func start(of request: VersionListRequest) -> VersionCursor? {
    let from = request.from
    if from.key.lexicographicallyPrecedes(request.prefix) { return .start(of: request.prefix) }
    guard request.listsExactKeyOnly ? from.key == request.prefix : from.key.starts(with: request.prefix) else {
      return nil
    }
    guard from.after != .highest, let group = request.ofValues.group(of: from.key) else { return from }
    return ListPageBuilder.firstName(behind: group).map(VersionCursor.start)
  }

  /// Reads a page of current values, and then a page of old versions and delete markers.
  private func pages(from: VersionCursor, count: Int, _ request: VersionListRequest) async throws(ExchangeError)
    -> (currents: ListPage, olds: ListPage)
  {
    var (ofValues, ofOlds) = (request.ofValues, request.oldVersionsRequest(from: from))
    // One extra entry shows whether this page is the last, and another may be the key at which the previous page ended.
    let limit = max(count, 16) + 2
    (ofValues.from, ofValues.limit, ofOlds.limit) = (Array(from.key.prefix(Key.bytesMax)), limit, limit)
    let oneKey = request.listsExactKeyOnly ? try? Key(request.prefix) : nil
    var (currents, olds) = (ListPage(entries: [], next: nil), ListPage(entries: [], next: nil))
    if let oneKey {
      currents = ListPage(entries: try await listedCurrent(oneKey).map { [.value($0)] } ?? [], next: nil)
    } else {
      currents = try await singleFiles.list(ofValues, values.current.value).withWholeValues
      guard currents.missingNodes.isEmpty else { throw .refused(.incompleteListing(by: currents.missingNodes)) }
    }
    if ofOlds.prefix.count <= Key.bytesMax {
      olds = try await singleFiles.oldVersions(ofOlds).withWholeValues
    }
    return (currents, olds)
  }

  private func extend(_ page: inout VersionPage, from: VersionCursor, _ request: VersionListRequest)
    async throws(ExchangeError)
  {
    let count = request.limit - page.count
    var (currents, olds) = try await pages(from: from, count: count, request)
    var entries = VersionListEntry.merged(currents, olds)
    for _ in 0..<Self.rereadsMax where entries.contains(where: \.isIncomplete) {
      (currents, olds) = try await pages(from: from, count: count, request)
      entries = VersionListEntry.merged(currents, olds)
    }
    let end = [currents.next.map(VersionCursor.start), olds.next.map(VersionCursor.init(oldVersionsName:))]
      .compactMap(\.self).min()
    page.next = end
    var last = from
    let currentGroups = Set(currents.entries.compactMap { if case .group(let prefix) = $0 { prefix } else { nil } })
    for entry in entries where end.map({ .start(of: entry.key) < $0 }) ?? true {
      guard case .history(let history) = entry else {
        guard page.count < request.limit else { return page.next = last }
        // S3 does not show a common prefix that contains only hidden versions.
        var isShown = !request.isForS3 || currentGroups.contains(entry.key)
        if !isShown { isShown = try await hasVersionsVisibleToS3(below: entry.key) }
        if isShown { page.groups.append(entry.key) }
        guard let behind = ListPageBuilder.firstName(behind: entry.key) else { return page.next = nil }
        last = .start(of: behind)
        page.next = end.map { max($0, last) }
        continue
      }
      for version in try await versions(history, request)
      where from < version.continuationCursor && end.map({ version.continuationCursor <= $0 }) ?? true {
        guard page.count < request.limit else { return page.next = last }
        page.versions.append(version)
        last = version.continuationCursor
      }
    }
  }

  /// Returns whether S3 shows any version below `prefix`. Usually the first version is shown; if many are hidden, the
  /// rest is read in full pages.
  func hasVersionsVisibleToS3(below prefix: [UInt8]) async throws(ExchangeError) -> Bool {
    var request = VersionListRequest(prefix: prefix)
    (request.isForS3, request.limit) = (true, 1)
    let first = try await list(request)
    guard first.count == 0, let next = first.next else { return first.count > 0 }
    (request.from, request.limit) = (next, ListRequest.entriesDefault)
    return try await pageVisibleToS3(request).count > 0
  }

  /// Returns a page of the versions that S3 shows. The page is empty only at the end of the listing.
  func pageVisibleToS3(_ request: VersionListRequest) async throws(ExchangeError) -> VersionPage {
    var request = request
    request.isForS3 = true
    while true {
      guard !Task.isCancelled else { throw .broken(reason: "the node stops") }
      let page = try await list(request)
      guard page.count == 0, let next = page.next else { return page }
      request.from = next
    }
  }

  private func versions(_ history: ListedVersions, _ request: VersionListRequest) async throws(ExchangeError)
    -> [ListedVersion]
  {
    var current = history.current
    // The marker may be on an earlier page, or the key was written between the two listings.
    if current == nil, let key = try? Key(history.key) { current = try await listedCurrent(key) }
    let record = current?.versionRecord
    var olds = history.olds.filter { $0.key != record?.number }
    let isNewer = { (number: VersionID) in record.map { $0.number < number } ?? false }
    // Newer old versions were written after the current version was listed, and are omitted unless that version is
    // still current.
    if olds.keys.contains(where: isNewer), let key = try? Key(history.key),
      try await listedCurrent(key)?.versionRecord?.number != record?.number
    {
      olds = olds.filter { !isNewer($0.key) }
    }
    let all =
      olds.values.map { ListedVersion($0, isCurrent: false) }
      + (current.map { [ListedVersion($0, isCurrent: true)] } ?? [])
    return all.filter { !request.isForS3 || $0.record?.isShownToS3(current: record) != false }
      .sorted { $0.continuationCursor < $1.continuationCursor }
  }

  /// Returns the listing entry for a key's current version, which may be a delete marker.
  private func listedCurrent(_ key: Key) async throws(ExchangeError) -> ListedValue? {
    let subject = "VERSIONS \(key)"
    var previous: RegisterValue?
    for _ in 0..<Self.attemptsMax {
      do throws(ExchangeError) {
        if let head = try await singleFiles.head(key, consistency: .majority) {
          return ListedValue(key: key.bytes, head.wholeValueHead ?? head)
        }
      } catch {
        guard error.kind == .storeFailed else { throw error }
      }
      guard values.current.value.topology.layout != nil,
        let chosen = try await singleFiles.chosenValue(key, about: subject)
      else { return nil }
      if let record = chosen.versionRecord, record.isMarker { return ListedValue(marker: record, named: key.bytes) }
      // The register has no ETag or Content-Type, so it is used only for a damaged value. A value that was written
      // after the HEAD is read again.
      if exchange(&previous, with: chosen) == chosen { return ListedValue(key: key.bytes, chosen) }
    }
    throw Self.tooManyConcurrentWrites(subject)
  }
}

extension VersionListRequest {
  fileprivate var ofValues: ListRequest {
    var request = ListRequest(prefix: prefix)
    if !listsExactKeyOnly { request.delimiter = delimiter }
    return request
  }

  fileprivate func oldVersionsRequest(from place: VersionCursor) -> ListRequest {
    var request = ListRequest(prefix: Key.oldVersionsPrefix(below: prefix) + (listsExactKeyOnly ? [0] : []))
    let rest = place.after == .highest ? [] : [0] + place.after.description.utf8
    request.from = Array((Key.oldVersionsPrefix(below: place.key) + rest).prefix(Key.bytesMax))
    request.delimiter = ofValues.delimiter
    return request
  }
}
