import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Answers a follower's `SlotsRequest` for one disk, with the digests of groups and slots and the keys of selected
/// slots.
package final class SlotFiles: Sendable {
  private let store: Store
  /// A cache of each group's digest. A follower polls every second, so the index is read only for groups that have
  /// changed.
  private let groupDigests = Mutex<[Int: (digest: UInt64, stamp: StoreUsage.ChangeStamp)]>([:])

  package init(_ store: Store) { self.store = store }

  package func answer(to request: SlotsRequest) async throws(StoreError) -> SlotsResponse {
    var answer = SlotsResponse()
    guard let group = request.group else {
      for group in 0..<Slot.groupCount { answer.groupDigests.append(try await digest(of: group)) }
      return answer
    }
    let digests = try await store.groupFiles.summary(of: group).digest.slots
    (answer.groupDigests, answer.slotDigests) = ([FNV1a.hash(numbers: digests)], digests)
    guard !request.slotIndices.isEmpty else { return answer }
    var wanted = SlotSet()
    for place in request.slotIndices { wanted.insert(place) }
    let all = try await store.groupFiles.states(of: group, in: wanted, behind: nil, limit: .max).page
    let states = Dictionary(grouping: all, by: \.key.slot.indexInGroup)
    for place in request.slotIndices {
      let (digest, keys) = await listing(of: states[place] ?? [], below: request.prefix)
      answer.slotDigests[place] = digest
      answer.listings.append(keys)
    }
    return answer
  }

  private func digest(of group: Int) async throws(StoreError) -> UInt64 {
    if let kept = groupDigests.withLock({ $0[group] }), store.usage.isUnchanged(shard: group, since: kept.stamp) {
      return kept.digest
    }
    let stamp = store.usage.changeStamp(shard: group)
    let digest = FNV1a.hash(numbers: try await store.groupFiles.summary(of: group).digest.slots)
    groupDigests.withLock { $0[group] = (digest, stamp) }
    return digest
  }

  /// Returns the keys below `prefix` among one slot's files, and the digest of exactly the file states that were
  /// listed. The digest is nil if a file has changed in the meantime.
  private func listing(of states: [KeyState], below prefix: [UInt8]) async -> (UInt64?, [SlotKey]) {
    var digest: UInt64? = states.reduce(0) { $0 ^ GroupDigest.hash($1) }
    var keys: [SlotKey] = []
    for (key, files) in Dictionary(grouping: states, by: { $0.key.clientKeyAndVersion?.key ?? $0.key })
    where !key.isReserved && key.bytes.starts(with: prefix) {
      let isShort = files.count <= SlotKey.versionsMax
      let versions = isShort ? await store.files.perform { self.versions(of: key, in: files) } : nil
      if isShort, versions == nil { digest = nil }
      if versions?.isEmpty != true { keys.append(SlotKey(key: key.bytes, versions: versions)) }
    }
    return (digest, keys.sorted { $0.key.lexicographicallyPrecedes($1.key) })
  }

  /// Returns the versions of a key that are in the given files. Returns nil if a file is no longer in the given state,
  /// or cannot be read.
  private func versions(of key: Key, in files: [KeyState]) -> [SlotKey.Version]? {
    var versions: [SlotKey.Version] = []
    for state in files {
      let head = try? store.files.open(state.key)?.head
      // Read the state after the fields: if it is unchanged, the fields belong to that state too.
      let reading = store.groupFiles.indexer.readFile(of: state.key, saved: SavedListing())
      guard reading.indexed.record?.state == state else { return nil }
      guard var value = (reading.indexed.deleteMarkerEntry ?? reading.indexed.listingEntry)?.wholeValueEntry else {
        continue
      }
      value.key = key.bytes
      if let number = state.key.clientKeyAndVersion?.number { value.addVersionRecordIfMissing(number) }
      let details = head.map { ($0.wholeValueHead ?? $0).fields.detailsHash }
      versions.append(SlotKey.Version(ListedVersion(value, isCurrent: state.key == key), detailsHash: details ?? 0))
    }
    // Ignore an old-version key that has the current version's number.
    let current = versions.first(where: \.listed.isCurrent)?.listed.name
    return versions.filter { $0.listed.isCurrent || $0.listed.name != current }.sorted {
      $0.listed.continuationCursor < $1.listed.continuationCursor
    }
  }
}
