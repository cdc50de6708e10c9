import KVCore
import KVHTTP
import KVS3

/// Access to a source and a target that are both kvnode clusters, which can report digests and listings by slot.
package protocol SlotSites: Sites {
  func sourceSlots(_ request: SlotsRequest) async throws(Failure) -> SlotsResponse
  func targetSlots(_ request: SlotsRequest) async throws(Failure) -> SlotsResponse
}

/// Finds and updates the keys of one group that differ between two clusters. Only the slots whose digests are not
/// recorded in `SlotDigestCache` are listed.
package struct GroupReconciliation<Stores: SlotSites> {
  /// Brings a key up to date, and returns whether that has succeeded. If the histories are nil, the function must list
  /// the key itself.
  package typealias Work = (_ key: [UInt8], KeyVersions?) async throws(Stores.Failure) -> Bool

  /// The result of comparing one key in the two listings of its slot.
  private struct Finding {
    let key: [UInt8]
    let histories: KeyVersions?
    let changes: Bool
    /// Whether only a request for single versions can show if the key is complete.
    let needsCheck: Bool
    let dueMilliseconds: Int64?

    var needsWork: Bool { changes || needsCheck || histories == nil }
  }

  private let group: Int
  private let listing: SourceListRequest
  private let notes: SlotDigestCache
  private let sites: Stores

  package init(of group: Int, below listing: SourceListRequest, _ notes: SlotDigestCache, _ sites: Stores) {
    (self.group, self.listing, self.notes, self.sites) = (group, listing, notes, sites)
  }

  package func run(_ work: Work) async throws(Stores.Failure) {
    let (target, source) = (try await sites.targetSlots(request([])), try await sites.sourceSlots(request([])))
    var places = notes.slotPositionsToCompare(
      of: group, source: source, target: target, atMilliseconds: sites.nowMilliseconds)[...]
    while !places.isEmpty {
      try await visit(Array(places.prefix(SlotsRequest.slotIndicesMax)), work)
      places = places.dropFirst(SlotsRequest.slotIndicesMax)
    }
  }

  private func request(_ places: [Int]) -> SlotsRequest {
    SlotsRequest(prefix: listing.prefixWithBucket, group: group, slotIndices: places)
  }

  /// Lists and updates the slots at `places`. The source is listed after the target, so that nothing is replaced by an
  /// older version.
  private func visit(_ places: [Int], _ work: Work) async throws(Stores.Failure) {
    let (target, source) = (try await sites.targetSlots(request(places)), try await sites.sourceSlots(request(places)))
    var worked: [(place: Int, source: [SlotKey], checked: Set<[UInt8]>)] = []
    for (index, place) in places.enumerated() {
      let found = findings(source.listings[index], target.listings[index])
      guard found.contains(where: \.needsWork) else {
        note(place, found, source, target)
        continue
      }
      var isDone = true
      for finding in found where finding.needsWork {
        if try await !work(finding.key, finding.histories) { isDone = false }
      }
      if isDone { worked.append((place, source.listings[index], Set(found.filter { !$0.changes }.map(\.key)))) }
    }
    guard !worked.isEmpty else { return }
    // List the target again, because a write may have been lost since, or followed by a delayed one.
    let after = try await sites.targetSlots(request(worked.map(\.place)))
    for (slot, keys) in zip(worked, after.listings) {
      let found = findings(slot.source, keys)
      // A key that was checked in detail and needed no new version may still differ in a listing.
      if found.allSatisfy({ !$0.needsWork || !$0.changes && slot.checked.contains($0.key) }) {
        note(slot.place, found, source, after)
      }
    }
  }

  private func note(_ place: Int, _ found: [Finding], _ source: SlotsResponse, _ target: SlotsResponse) {
    guard let pair = DigestPair(source: source.slotDigests[place], target: target.slotDigests[place]) else { return }
    notes.note(
      Slot(group: group, indexInGroup: place), pair,
      valueCount: found.count { $0.histories?.source.first?.fingerprint.isMarker == false },
      dueMilliseconds: found.compactMap(\.dueMilliseconds).min(), atMilliseconds: sites.nowMilliseconds)
  }

  private func findings(_ source: [SlotKey], _ target: [SlotKey]) -> [Finding] {
    let byKey = { (keys: [SlotKey]) in Dictionary(keys.map { ($0.key, $0.versions) }) { first, _ in first } }
    let (theirs, ours) = (byKey(source), byKey(target))
    return Set(theirs.keys).union(ours.keys).sorted { $0.lexicographicallyPrecedes($1) }.map { key in
      // A version that is damaged at the source would look like a different version, and its intact copy here would be
      // removed.
      guard let wanted = theirs[key, default: []], let present = ours[key, default: []],
        !wanted.contains(where: \.listed.value.isDamaged)
      else {
        let due = sites.nowMilliseconds + KeyUpkeep.recheckDelayMilliseconds
        return Finding(key: key, histories: nil, changes: false, needsCheck: false, dueMilliseconds: due)
      }
      let histories = KeyVersions(key: key, source: asListedByS3(wanted), target: present.map(TargetVersion.init))
      let (plan, upkeep) = (sites.plan(histories), sites.upkeep(histories))
      return Finding(
        key: key, histories: histories, changes: !plan.isDone || upkeep?.removals.isEmpty == false,
        needsCheck: upkeep?.amendments.isEmpty == false || !plan.gaps.isEmpty, dueMilliseconds: upkeep?.dueMilliseconds)
    }
  }

  /// Converts the versions to the form in which S3 lists them, since they are then read through S3.
  private func asListedByS3(_ versions: [SlotKey.Version]) -> [SourceVersion] {
    let current = versions.first(where: \.listed.isCurrent)?.listed.record
    return versions.compactMap { version in
      let (listed, hasIDs) = (version.listed, listing.listsVersions)
      guard hasIDs ? listed.record?.isShownToS3(current: current) != false : listed.isCurrent && !listed.isMarker
      else { return nil }
      var shown = SourceVersion(
        key: listed.value.key, id: hasIDs ? (listed.record?.s3Name ?? .null).description : nil,
        Fingerprint(listed, atMilliseconds: hasIDs ? listed.storedAtMilliseconds : listed.value.modifiedAtMilliseconds),
        isCurrent: listed.isCurrent)
      (shown.detailsHash, shown.lock) = (version.detailsHash, listed.record?.lock ?? VersionLock())
      return shown
    }
  }
}

extension Fingerprint {
  fileprivate init(_ listed: ListedVersion, atMilliseconds time: Int64) {
    self.init(
      storedAtMilliseconds: time, byteCount: listed.value.byteCount,
      entityTag: listed.isMarker ? nil : listed.value.s3Tag)
  }
}

extension TargetVersion {
  fileprivate init(_ version: SlotKey.Version) {
    let (listed, record) = (version.listed, version.listed.record)
    self.init(
      key: listed.value.key, name: listed.name, Fingerprint(listed, atMilliseconds: listed.storedAtMilliseconds),
      isCurrent: listed.isCurrent)
    (checksum, writer, isDamaged) = (
      listed.isMarker ? nil : listed.value.checksum, record?.writer, listed.value.isDamaged
    )
    (replacedAtMilliseconds, lock) = (record?.replacedAtMilliseconds, record?.lock ?? VersionLock())
    detailsHash = version.detailsHash
  }
}

extension SourceListRequest {
  /// The prefix including the bucket's name.
  package var prefixWithBucket: [UInt8] { Array("\(bucket)/".utf8) + prefix }

  /// Returns the HTTP target for a slots request about this listing's keys. A store that does not support the request
  /// lists at most one object instead.
  package func target(of request: SlotsRequest) -> HTTPTarget {
    HTTPTarget(
      s3: Array(bucket.utf8),
      [SlotsRequest.parameter: Array(request.text.utf8), "prefix": prefix, "max-keys": Array("1".utf8)])
  }
}
