import KVCore
import KVLinux
import Synchronization

/// Reading pages of the index.
extension ValueIndex {
  /// How many entries are passed over for one page.
  private static let passedMax = 20_000

  /// A page of the values of the keys that `isOwn` lets through.
  func page(_ request: ListRequest, isOwn: (Key) -> Bool) throws(Unusable) -> ListPage {
    let opened = try usable()
    let table = request.isOfPartLists ? opened.partLists : opened.listing
    var gathering = ListGathering(limit: request.limit)
    let start = request.from.lexicographicallyPrecedes(request.prefix) ? request.prefix : request.from
    var scan = Scan(request, stem: IndexEntry.stem(request.prefix))
    var damage: String?
    do throws(SystemError) {
      try opened.map.look { look throws(SystemError) in
        try look.forEach(in: table, from: IndexEntry.stem(start)) { name, bytes in
          guard scan.isBehindLast(name), let entry = try? IndexSeal.opened(bytes, name: name),
            let value = IndexEntry.decode(name, entry)
          else {
            damage = "an entry that is malformed, or in no order"
            return .stop
          }
          return scan.step(name, value, isOwn, passedMax: Self.passedMax, into: &gathering)
        }
      }
    } catch {
      damage = "\(error)"
    }
    guard let damage else { return gathering.page() }
    // It is made anew, and listings wait for that as they do at the start.
    fail(.broken(reason: damage), opened)
    throw .building(shardCount: 0)
  }

  private func usable() throws(Unusable) -> IndexMap {
    let (condition, groupCount) = state.withLock { ($0.condition, $0.listedGroupCount) }
    switch condition {
    case .open(let opened) where groupCount == Slot.groupCount: return opened
    case .failed(let reason): throw .failed(reason: reason)
    case .open, .broken, .closed: throw .building(shardCount: groupCount)
    }
  }

  /// One way through the entries of a page.
  private struct Scan {
    private let request: ListRequest
    private let prefixStem: [UInt8]
    private var lastName: [UInt8] = []
    private var passedCount = 0
    /// What the names of longer keys begin with that must all be seen, whatever the page has.
    private var openStem: [UInt8]?

    private static let stepBehindReserved =
      ListGathering.firstName(behind: Key.reservedPrefix).map(OrderedMap.Step.seek) ?? .stop

    init(_ request: ListRequest, stem: [UInt8]) {
      self.request = request
      prefixStem = stem
    }

    /// Whether a name comes behind the one before it. Where bits have flipped in the file it may not, and what is gone
    /// through might have no end.
    mutating func isBehindLast(_ name: [UInt8]) -> Bool {
      defer { lastName = name }
      return lastName.lexicographicallyPrecedes(name)
    }

    mutating func step(
      _ name: [UInt8], _ value: ListedValue, _ isOwn: (Key) -> Bool, passedMax: Int,
      into gathering: inout ListGathering
    ) -> OrderedMap.Step {
      let stem = IndexEntry.isLong(name) ? Array(name[..<IndexEntry.stemBytes]) : nil
      if !name.starts(with: prefixStem) { return .stop }
      if !request.isOfReserved, Key.isReserved(name) { return Self.stepBehindReserved }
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
      guard group.count < IndexEntry.stemBytes, let behind = ListGathering.firstName(behind: group) else {
        return .next
      }
      return .seek(behind)
    }
  }
}
