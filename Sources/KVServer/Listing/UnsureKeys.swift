import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Keys about which the owners' pages differ: their registers say what is decided.
extension ReplicatedListing {
  /// The entries that findings come to, in the same order; nil if nothing is to be listed.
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
      if let value = await told(key, held.descriptor, by: holders) { return value }
      // Each owner lists a damaged value with the time at which it found the damage.
      if listed.allSatisfy(\.isDamaged), let value = MergedListing.newest(listed) { return value }
      // It has been written again since.
      guard key.isOldVersion else { return ListedValue(key: key.bytes, held.descriptor) }
      // An old version keeps its bytes and its type, by which the collector of parts knows a list.
      guard var value = listed.first(where: { $0.checksum == held.descriptor.checksum }) else {
        return ListedValue(key: key.bytes, held.descriptor, hasChecksum: false)
      }
      value.versionRecord = held.descriptor.versionRecord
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
  /// type the value is. Nil if no holder lists it.
  private func told(_ key: Key, _ descriptor: KVCluster.ValueVersion, by holders: [Member]) async -> ListedValue? {
    var request = ListRequest(prefix: key.bytes)
    request.limit = 1
    for holder in holders {
      guard let host = layout.members.first(where: { $0.member == holder })?.name,
        case .success(let page) = await part(request, of: host), case .value(let value)? = page.entries.first,
        value.key == key.bytes, descriptor.isTold(by: value)
      else { continue }
      return value
    }
    return nil
  }
}

extension ListedValue {
  /// What can be told of a value without its fields.
  init(key: [UInt8], _ descriptor: KVCluster.ValueVersion, hasChecksum: Bool = true) {
    self.init(
      key: key, byteCount: descriptor.valueBytes, checksum: hasChecksum ? descriptor.checksum : nil,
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
