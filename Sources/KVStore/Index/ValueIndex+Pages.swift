import KVCore
import KVLinux
import Synchronization

/// Reading pages of a listing from the index.
extension ValueIndex {
  /// The maximum number of entries that are scanned for one page.
  private static let scannedEntriesMax = 20_000

  /// Returns a page of the listing, restricted to the keys that `isOwn` accepts.
  func page(_ request: ListRequest, isOwn: (Key) -> Bool) throws(Unusable) -> ListPage {
    let opened = try requireUsableMap()
    let table = request.listsPartListsOnly ? opened.partLists : opened.listing
    var gathering = ListPageBuilder(limit: request.limit)
    let start = request.from.lexicographicallyPrecedes(request.prefix) ? request.prefix : request.from
    var scan = Scan(request, stem: IndexEntry.stem(request.prefix))
    var damage: String?
    do throws(SystemError) {
      try opened.map.withReadTransaction { look throws(SystemError) in
        try look.forEach(in: table, from: IndexEntry.stem(start)) { name, bytes in
          guard scan.isAfterPrevious(name), let entry = try? IndexEntryChecksum.verifiedContent(bytes, name: name),
            let value = IndexEntry.decode(name, entry)
          else {
            damage = "an entry that is malformed, or in no order"
            return .stop
          }
          return scan.step(name, value, isOwn, passedMax: Self.scannedEntriesMax, into: &gathering)
        }
      }
    } catch {
      damage = "\(error)"
    }
    guard let damage else { return gathering.page() }
    // The index will be rebuilt, and listings wait for that as they do at startup.
    fail(.broken(reason: damage), opened)
    throw .building(shardCount: 0)
  }

  private func requireUsableMap() throws(Unusable) -> IndexMap {
    let (condition, groupCount) = state.withLock { ($0.condition, $0.listedGroupCount) }
    switch condition {
    case .open(let opened) where groupCount == Slot.groupCount: return opened
    case .failed(let reason): throw .failed(reason: reason)
    case .open, .broken, .closed: throw .building(shardCount: groupCount)
    }
  }

  /// The state of one scan over the entries for a page.
  private struct Scan {
    private let request: ListRequest
    private let prefixStem: [UInt8]
    private var lastName: [UInt8] = []
    private var passedCount = 0
    /// The stem of the long keys that are being scanned. All entries with this stem must be read even if the page is
    /// full.
    private var openStem: [UInt8]?

    private static let stepBehindReserved =
      ListPageBuilder.firstName(behind: Key.reservedPrefix).map(OrderedMap.Step.seek) ?? .stop

    init(_ request: ListRequest, stem: [UInt8]) {
      self.request = request
      prefixStem = stem
    }

    /// Returns whether a name sorts after the previous one. After bit flips in the file it may not, and the scan might
    /// never end.
    mutating func isAfterPrevious(_ name: [UInt8]) -> Bool {
      defer { lastName = name }
      return lastName.lexicographicallyPrecedes(name)
    }

    mutating func step(
      _ name: [UInt8], _ value: ListedValue, _ isOwn: (Key) -> Bool, passedMax: Int,
      into gathering: inout ListPageBuilder
    ) -> OrderedMap.Step {
      let stem = IndexEntry.isLong(name) ? Array(name[..<IndexEntry.stemBytes]) : nil
      if !name.starts(with: prefixStem) { return .stop }
      if !request.listsReservedKeys, Key.isReserved(name) { return Self.stepBehindReserved }
      if gathering.isFull || passedCount >= passedMax, stem == nil || stem != openStem {
        gathering.end(before: stem ?? value.key)
        return .stop
      }
      openStem = stem
      passedCount += 1
      guard value.key.starts(with: request.prefix), !value.key.lexicographicallyPrecedes(request.from),
        let key = try? Key(value.key), isOwn(key)
      else { return .next }
      guard let group = request.group(of: value.key) else {
        gathering.insert(.value(value))
        return .next
      }
      gathering.insert(.group(group))
      guard group.count < IndexEntry.stemBytes, let behind = ListPageBuilder.firstName(behind: group) else {
        return .next
      }
      return .seek(behind)
    }
  }
}
