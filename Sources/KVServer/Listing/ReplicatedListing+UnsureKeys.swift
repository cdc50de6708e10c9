import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Resolves keys about which the owners' pages disagree, by reading their registers.
extension ReplicatedListing {
  /// Returns the entry for each finding, in the same order. An entry is nil if its key is not to be listed.
  func entries(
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

  /// Must not be inlined into the child task: there, an optimised build of Swift 6.3 returns a wrong index with the
  /// result.
  private func entry(of key: Key, _ listed: [ListedValue]) async -> Result<ListEntry?, ExchangeError> {
    do throws(ExchangeError) {
      return .success(try await resolvedEntry(key, listed).map { .value($0) })
    } catch {
      return .failure(error)
    }
  }

  /// Returns the listing entry for the key's chosen value. If that cannot be determined, returns the newest entry that
  /// the owners listed, marked as undecided.
  private func resolvedEntry(_ key: Key, _ listed: [ListedValue]) async throws(ExchangeError) -> ListedValue? {
    // A current delete marker is listed under a different name than the key of its register.
    let markedKey = key.clientKeyAndVersion.flatMap { $0.number == nil ? $0.key : nil }
    switch try await decision(markedKey ?? key) {
    case .chosen(let held, _) where markedKey != nil:
      let marker = try await deleteMarker(of: markedKey ?? key, current: held?.registerValue.versionRecord, listed)
      return marker.map { ListedValue(marker: $0, named: key.bytes) }
    case .chosen(let held?, let holders) where held.registerValue.kind == .value:
      if let value = listed.first(where: { held.registerValue.isDescribed(by: $0) }) { return value }
      if let value = await fetchEntry(key, held.registerValue, by: holders) { return value }
      // Each owner lists a damaged value with the time at which it found the damage.
      if listed.allSatisfy(\.isDamaged), let value = MergedListing.newest(listed) { return value }
      // The key has been written again since the register was read.
      guard key.isOldVersion else { return ListedValue(key: key.bytes, held.registerValue) }
      // An old version's bytes and Content-Type never change. The collector of parts recognises a part list by that
      // type.
      guard var value = listed.first(where: { $0.checksum == held.registerValue.checksum }) else {
        return ListedValue(key: key.bytes, held.registerValue, hasChecksum: false)
      }
      value.versionRecord = held.registerValue.versionRecord
      return value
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

  /// Returns a listed delete marker that has since become an old version, which the owners' pages may lack, or else the
  /// current delete marker.
  private func deleteMarker(of key: Key, current: VersionRecord?, _ listed: [ListedValue]) async throws(ExchangeError)
    -> VersionRecord?
  {
    let numbers = Set(listed.compactMap(\.versionRecord?.number)).filter { $0 != current?.number }
    for old in numbers.sorted(by: >).compactMap(key.oldVersion) {
      guard case .chosen(let held, _) = try await decision(old) else { throw .staleLayout(.listingOutdated) }
      if let record = held?.registerValue.versionRecord { return record }
    }
    return current?.isMarker == true ? current : nil
  }

  /// Requests from `holders` the listing entry of a value that was chosen after the owners' pages were read, because
  /// the register does not contain the Content-Type. Returns nil if no holder lists the value.
  private func fetchEntry(_ key: Key, _ registerValue: KVCluster.RegisterValue, by holders: [Member]) async
    -> ListedValue?
  {
    var request = ListRequest(prefix: key.bytes)
    request.limit = 1
    for holder in holders {
      guard let host = layout.members.first(where: { $0.member == holder })?.name,
        case .success(let page) = await part(request, of: host), case .value(let value)? = page.entries.first,
        value.key == key.bytes, registerValue.isDescribed(by: value)
      else { continue }
      return value
    }
    return nil
  }
}

extension ListedValue {
  /// Creates an entry from a register value alone, without the value's fields.
  init(key: [UInt8], _ registerValue: KVCluster.RegisterValue, hasChecksum: Bool = true) {
    self.init(
      key: key, byteCount: registerValue.valueBytes, checksum: hasChecksum ? registerValue.checksum : nil,
      modifiedAt: HTTPDate(nanosecondsSince1970: registerValue.committedAtNanoseconds),
      versionRecord: registerValue.versionRecord)
  }
}

extension KVCluster.RegisterValue {
  /// Returns whether the listing entry describes this value.
  fileprivate func isDescribed(by value: ListedValue) -> Bool {
    value.byteCount == valueBytes && value.checksum == checksum && value.versionRecord == versionRecord
      && value.modifiedAt == HTTPDate(nanosecondsSince1970: committedAtNanoseconds)
  }
}
