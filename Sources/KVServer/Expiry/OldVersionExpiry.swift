import KVCluster
import KVCore
import KVHTTP
import KVReplica
import KVS3

/// Removes expired old versions, and expired delete markers that have no versions left. This host's index supplies the
/// candidate keys. A listing of the cluster decides what is removed, because the local copies may be stale.
struct OldVersionExpiry: Sendable {
  /// The number of versions that one visit may always remove per key, however many keys the page has.
  private static let keyRemovalsMin = 4

  let versions: VersionedValues
  let settings: SharedSettings
  /// A time that has certainly passed.
  let now: HTTPDate
  /// Throws unless the rules are still in force.
  let checkRules: @Sendable () throws(ExchangeError) -> Void

  func expire(_ page: ListPage, by agenda: ExpiryScanSchedule) async -> ExpiredPage {
    var outcome = ExpiredPage(page, agenda, at: now)
    let keys = await candidates(in: page, agenda, &outcome.visit)
    let share = max(Geometry.removalsPerVisit / max(keys.count, 1), Self.keyRemovalsMin)
    outcome.add(
      await keys.requestEach { key throws(ExchangeError) in try await expire(key, removalsMax: share) }, of: keys)
    return outcome
  }

  /// Returns the keys of a page that may have versions due for removal. Owners other than the first wait one extra
  /// period.
  private func candidates(in page: ListPage, _ agenda: ExpiryScanSchedule, _ visit: inout ExpiryScanSchedule.Visit)
    async -> [Key]
  {
    var histories: [(key: Key, marker: VersionRecord?, olds: [ListedValue])] = []
    for case .value(let value) in page.entries {
      guard let (key, number) = (try? Key(value.key))?.clientKeyAndVersion else { continue }
      if histories.last?.key != key { histories.append((key, number == nil ? value.versionRecord : nil, [])) }
      if number != nil { histories[histories.count - 1].olds.append(value) }
    }
    var keys: [Key] = []
    for (key, marker, olds) in histories {
      let (expiry, seconds) = (VersionExpiry(of: key.bytes, settings), now.secondsSince1970)
      let delaySeconds = versions.values.current.value.topology.isFirstOwner(of: key) ? 0 : agenda.periodSeconds
      var needsJudging = false
      for (name, record) in olds.map({ ($0.key, $0.versionRecord) })
        + (marker.map { [(key.oldVersionsStem, $0)] } ?? [])
      {
        let moments = record.map(expiry.possibleDueTimes)?.map { $0 + delaySeconds } ?? []
        visit.recordDueTimes(moments, after: seconds)
        needsJudging = needsJudging || agenda.needsEvaluation(name, in: key.slot, moments, at: seconds)
      }
      let (isWhole, time) = (key != histories.first?.key, HTTPDate(secondsSince1970: seconds - delaySeconds))
      if needsJudging, await mayBeDue(key, expiry, marker, olds, isWhole: isWhole, at: time) { keys.append(key) }
    }
    return keys
  }

  /// Returns the key of each old version on the page that remains although no rule keeps it.
  func versionsWithoutRule(in page: ListPage) async -> [Key] {
    var keys: [Key] = []
    for case .value(let value) in page.entries {
      guard case (let key, _?)? = (try? Key(value.key))?.clientKeyAndVersion, let record = value.versionRecord else {
        continue
      }
      let expiry = VersionExpiry(of: key.bytes, settings)
      guard expiry.lacksRule(record, current: nil) else { continue }
      if expiry.needsCurrent(for: record) {
        guard let current = try? await versions.find(nil, of: key), expiry.lacksRule(record, current: current.record)
        else { continue }
      }
      keys.append(key)
    }
    return keys
  }

  /// Returns whether any of the key's listed versions may be due for removal. If `isWhole` is false, newer versions may
  /// be on an earlier page.
  private func mayBeDue(
    _ key: Key, _ expiry: VersionExpiry, _ marker: VersionRecord?, _ olds: [ListedValue], isWhole: Bool,
    at time: HTTPDate
  )
    async -> Bool
  {
    let olds = olds.filter { $0.versionRecord?.number != marker?.number }
    if let marker, olds.isEmpty { return expiry.removesLoneMarker(marker, at: time) }
    var current = marker
    if current == nil, olds.contains(where: { $0.versionRecord.map(expiry.needsCurrent) == true }) {
      do throws(ExchangeError) { current = try await versions.find(nil, of: key)?.record } catch { return true }
    }
    let due = olds.enumerated().filter { index, old in
      !expiry.tagLists(removing: old, current: current, newerCount: isWhole ? index : .max, at: time).isEmpty
    }
    guard due.count == 1, marker == nil else { return !due.isEmpty }
    // A version that has become current again also remains stored as an old version. Without this check it would cost a
    // listing of the cluster on every visit.
    return await localVersionID(of: key) != due[0].element.versionRecord?.number
  }

  /// Returns the ID of the key's current version according to this host's index.
  private func localVersionID(of key: Key) async -> VersionID? {
    var request = ListRequest(prefix: key.bytes)
    (request.limit, request.listsLocalValuesOnly, request.isPartial) = (1, true, true)
    let page = try? await versions.singleFiles.list(request, versions.values.current.value)
    guard case .value(let value)? = page?.entries.first, value.key == key.bytes else { return nil }
    return value.versionRecord?.number
  }

  private func expire(_ key: Key, removalsMax: Int) async throws(ExchangeError) -> ExpiredPage.Progress {
    let expiry = VersionExpiry(of: key.bytes, settings)
    var request = VersionListRequest(prefix: key.bytes, listsExactKeyOnly: true)
    var (current, newerCount, oldCount, triedCount) = (VersionRecord?.none, 0, 0, 0)
    var progress = ExpiredPage.Progress()
    while !Task.isCancelled {
      let page = try await versions.list(request)
      current = page.versions.first(where: \.isCurrent)?.record ?? current
      for old in page.versions where !old.isCurrent {
        guard let record = old.record else { continue }
        let tagLists = expiry.tagLists(removing: old.value, current: current, newerCount: newerCount, at: now)
        oldCount += 1
        if expiry.isVisibleInS3(record, current: current) { newerCount += 1 }
        guard try await has(oneOf: tagLists, key, record) else { continue }
        guard triedCount < removalsMax else {
          progress.isUnfinished = progress.deletedCount > 0
          return progress
        }
        triedCount += 1
        // If the version has been current again since it was listed, its retention period has restarted.
        let removal = VersionRemoval(record.number, .old(replacedAtMilliseconds: record.replacedAtMilliseconds))
        if try await remove(removal, key, &progress) { progress.deletedCount += 1 }
      }
      guard let next = page.next else { break }
      request.from = next
    }
    guard !Task.isCancelled, oldCount == progress.deletedCount, let current, current.isMarker,
      expiry.removesLoneMarker(current, at: now)
    else { return progress }
    _ = try await remove(VersionRemoval(current.number, .current(predecessor: nil)), key, &progress)
    return progress
  }

  private func has(oneOf tagLists: [[Expiry.Tag]], _ key: Key, _ record: VersionRecord) async throws(ExchangeError)
    -> Bool
  {
    if tagLists.isEmpty || tagLists.contains([]) { return !tagLists.isEmpty }
    guard let old = key.oldVersion(record.number),
      let head = try await versions.singleFiles.head(old, consistency: .majority)
    else { return false }
    return tagLists.contains(where: head.hasTags)
  }

  private func remove(_ removal: VersionRemoval, _ key: Key, _ progress: inout ExpiredPage.Progress)
    async throws(ExchangeError) -> Bool
  {
    try checkRules()
    do throws(ExchangeError) {
      if try await versions.voteOnChange(.remove(removal), of: key, about: "DEL \(key)") == nil { return true }
    } catch {
      guard error.kind == .forbidden else { throw error }
      progress.refusal = error.reason
    }
    progress.needsRetry = true
    return false
  }
}

extension ValueHead {
  /// Returns whether the value has all of the given S3 tags.
  func hasTags(_ wanted: [Expiry.Tag]) -> Bool {
    let tags = S3Properties(fields).tags.map { Expiry.Tag(name: $0.key, value: $0.value) }
    return wanted.allSatisfy(tags.contains)
  }
}

extension Topology {
  func isFirstOwner(of key: Key) -> Bool { ownerNames(of: key.slot).first.map(MemberName.host(of:)) == hostName }
}
