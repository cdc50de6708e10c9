import KVCluster
import KVCore
import KVHTTP
import KVReplica
import KVS3

/// Removes the old versions and lone markers whose time has come. This host's index names the keys to look at; what is removed is
/// decided by a listing of the cluster, since the copies here may be out of date.
struct OldVersionExpiry: Sendable {
  let versions: VersionedValues
  let settings: SharedSettings
  /// A time that has certainly come.
  let now: HTTPDate
  /// Fails unless the rules are still in force.
  let checkRules: @Sendable () throws(ExchangeError) -> Void

  /// The keys of a page that may have something due. Other owners than the first wait for one more period.
  func candidates(in page: ListPage, periodSeconds: Int) async -> [Key] {
    var histories: [(key: Key, marker: VersionRecord?, olds: [ListedValue])] = []
    for case .value(let value) in page.entries {
      guard let (key, number) = (try? Key(value.key))?.versionOf else { continue }
      if histories.last?.key != key { histories.append((key, number == nil ? value.versionRecord : nil, [])) }
      if number != nil { histories[histories.count - 1].olds.append(value) }
    }
    var keys: [Key] = []
    for (key, marker, olds) in histories {
      let delaySeconds = versions.values.current.value.topology.isFirstOwner(of: key) ? 0 : periodSeconds
      let time = HTTPDate(secondsSince1970: now.secondsSince1970 - delaySeconds)
      if await mayBeDue(key, marker, olds, isWhole: key != histories.first?.key, at: time) { keys.append(key) }
    }
    return keys
  }

  /// The key of each old version on a page that stays without a rule.
  func unruled(in page: ListPage) async -> [Key] {
    var keys: [Key] = []
    for case .value(let value) in page.entries {
      guard case (let key, _?)? = (try? Key(value.key))?.versionOf, let record = value.versionRecord else { continue }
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

  /// Unless the history `isWhole`, newer versions may be on an earlier page.
  private func mayBeDue(_ key: Key, _ marker: VersionRecord?, _ olds: [ListedValue], isWhole: Bool, at time: HTTPDate)
    async -> Bool
  {
    let expiry = VersionExpiry(of: key.bytes, settings)
    let olds = olds.filter { $0.versionRecord?.number != marker?.number }
    if let marker, olds.isEmpty { return expiry.removesLone(marker, at: time) }
    var current = marker
    if current == nil, olds.contains(where: { $0.versionRecord.map(expiry.needsCurrent) == true }) {
      current = try? await versions.find(nil, of: key)?.record
    }
    let due = olds.enumerated().filter { index, old in
      !expiry.tagLists(removing: old, current: current, newerCount: isWhole ? index : .max, at: time).isEmpty
    }
    guard due.count == 1, marker == nil else { return !due.isEmpty }
    // A version that has come back stays kept, and would cost a listing of the cluster in every sweep.
    return await ownNumber(of: key) != due[0].element.versionRecord?.number
  }

  /// That of the key's current version, by this host's index.
  private func ownNumber(of key: Key) async -> VersionNumber? {
    var request = ListRequest(prefix: key.bytes)
    (request.limit, request.isOwnOnly, request.isPartial) = (1, true, true)
    let page = try? await versions.singleFiles.list(request, versions.values.current.value)
    guard case .value(let value)? = page?.entries.first, value.key == key.bytes else { return nil }
    return value.versionRecord?.number
  }

  /// Returns how many versions it has removed.
  func expire(_ key: Key) async throws(ExchangeError) -> Int {
    let expiry = VersionExpiry(of: key.bytes, settings)
    var request = VersionListRequest(prefix: key.bytes, isOfOneKey: true)
    var (current, newerCount, keptCount, removedCount) = (VersionRecord?.none, 0, 0, 0)
    while !Task.isCancelled {
      let page = try await versions.list(request)
      current = page.versions.first(where: \.isCurrent)?.record ?? current
      for old in page.versions where !old.isCurrent {
        guard let record = old.record else { continue }
        let tagLists = expiry.tagLists(removing: old.value, current: current, newerCount: newerCount, at: now)
        if expiry.isShown(record, current: current) { newerCount += 1 }
        // If it has been the current version since, its time has begun again.
        let removal = VersionRemoval(record.number, .old(replacedAtMilliseconds: record.replacedAtMilliseconds))
        let isRemoved = try await has(oneOf: tagLists, key, record) ? try await remove(removal, key) : false
        if isRemoved { removedCount += 1 } else { keptCount += 1 }
      }
      guard let next = page.next else {
        guard keptCount == 0, let current, current.isMarker, expiry.removesLone(current, at: now) else { break }
        _ = try await remove(VersionRemoval(current.number, .current(follower: nil)), key)
        break
      }
      request.from = next
    }
    return removedCount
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

  private func remove(_ removal: VersionRemoval, _ key: Key) async throws(ExchangeError) -> Bool {
    try checkRules()
    do throws(ExchangeError) {
      return try await versions.decide(.remove(removal), of: key, about: "DEL \(key)") == nil
    } catch {
      guard error.kind == .forbidden else { throw error }
      return false
    }
  }
}

extension ValueHead {
  /// Whether it has all of these tags of S3.
  func hasTags(_ wanted: [Expiry.Tag]) -> Bool {
    let tags = S3Properties(fields).tags.map { Expiry.Tag(name: $0.key, value: $0.value) }
    return wanted.allSatisfy(tags.contains)
  }
}

extension Topology {
  func isFirstOwner(of key: Key) -> Bool { ownerNames(of: key.slot).first.map(MemberName.host(of:)) == hostName }
}
