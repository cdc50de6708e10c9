import KVCore

/// A report that a host with a cache sends before and after it reads a version of a key. It goes to the first owner
/// that responds, which records it in a `FanOut`.
package struct TransferNote: Hashable, Sendable {
  package enum Event: UInt8, Sendable {
    /// A client has requested the version, and the host does not have it.
    case wanted = 1
    /// The host has relayed the version without caching it.
    case relayed
    /// The host has cached the whole version.
    case kept
    /// The host was to cache the version, but has not.
    case abandoned
    /// The host's source has failed, and the transfer continues from an owner.
    case sourceFailed
    /// The received bytes had a wrong checksum. Their source is notified too.
    case damaged
  }

  package let key: Key
  package let blob: BlobID
  package let host: String
  package let event: Event

  package init(_ event: Event, _ key: Key, _ blob: BlobID, host: String) {
    (self.event, self.key, self.blob, self.host) = (event, key, blob, host)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    guard let event = Event(rawValue: try reader.byte()) else { throw ByteReader.Malformed("an unknown event") }
    self.init(event, try reader.key(), try reader.blobID(), host: try reader.hostName())
  }

  func write(to writer: inout ByteWriter) {
    writer.write(event.rawValue)
    writer.write(key.bytes)
    writer.write(blob)
    writer.write(host)
  }
}

/// The host from which a cache is to be filled.
package struct TransferSource: Hashable, Sendable {
  package let host: String
  /// The number of caches upstream that are themselves still being filled.
  package let depth: UInt8

  package init(host: String, depth: UInt8) { (self.host, self.depth) = (host, depth) }
}

/// An owner's record of which hosts are reading one version, and from which source. It is used only to spread the load:
/// missing or stale entries cost time, but never make a read wrong.
package struct FanOut: Sendable {
  /// The number of concurrent transfers that an owner serves before caches are used as sources too.
  private static let transfersPerOwnerMax = 2
  /// A version is cached only if it is requested a second time within this period.
  private static let repeatRequestWindow = Duration.seconds(3600)

  private struct Transfer {
    var source: TransferSource
    /// The time after which the transfer is assumed to have ended, since its host may have crashed.
    let expiry: Instant
  }

  /// The state of one host that has requested the version.
  private struct Reader {
    var askedAt: Instant?
    /// The transfer that the host only relays to a client. `fill` is the transfer that fills its cache.
    var relay: Transfer?
    var fill: Transfer?
    var isSource = false
  }

  /// The readers by host name. The number of hosts in the cluster bounds its size.
  private var readers: [String: Reader] = [:]

  package init() {}

  /// Returns the source from which `host` should fill its cache, or nil if it should only relay the version.
  ///
  /// A version is cached if `host` has already requested it within the last hour, or if another transfer is in flight.
  /// `owners` must not be empty.
  package mutating func source(for host: String, owners: [String], valueBytes: Int, at now: Instant) -> TransferSource?
  {
    expire(at: now)
    let isRepeated = readers[host]?.askedAt.map { now.since($0) < Self.repeatRequestWindow } ?? false
    var reader = Reader(askedAt: now, relay: readers[host]?.relay)
    readers[host] = reader
    defer { readers[host] = reader }
    // Allow 10 seconds plus the duration of the transfer at 1 MiB per second.
    let expiry = now.advanced(by: .seconds(10 + valueBytes >> 20))
    guard isRepeated || !transfers.isEmpty else {
      reader.relay = Transfer(source: TransferSource(host: owners[0], depth: 0), expiry: expiry)
      return nil
    }
    let source = leastBusy(owners, for: host)
    (reader.fill, reader.isSource) = (Transfer(source: source, expiry: expiry), true)
    return source
  }

  /// Records the outcome of a host's transfer. `owner` is the new source if the previous source has failed.
  package mutating func note(_ event: TransferNote.Event, at host: String, owner: String) {
    if event == .sourceFailed || event == .damaged, let source = readers[host]?.fill?.source.host {
      readers[source]?.isSource = false
    }
    switch event {
    case .wanted: break
    case .relayed: readers[host]?.relay = nil
    case .sourceFailed: readers[host]?.fill?.source = TransferSource(host: owner, depth: 0)
    case .kept, .abandoned, .damaged:
      readers[host]?.fill = nil
      readers[host]?.isSource = event == .kept
    }
  }

  private var transfers: [Transfer] { readers.values.flatMap { [$0.relay, $0.fill].compactMap(\.self) } }

  private mutating func expire(at now: Instant) {
    for (host, reader) in readers {
      if let relay = reader.relay, relay.expiry < now { readers[host]?.relay = nil }
      if let fill = reader.fill, fill.expiry < now { readers[host]?.fill = nil }
    }
  }

  /// Returns the least busy source. Caches are considered only once every owner serves `transfersPerOwnerMax`
  /// transfers, so that chains form under load.
  private func leastBusy(_ owners: [String], for host: String) -> TransferSource {
    let loads = Dictionary(transfers.map { ($0.source.host, 1) }, uniquingKeysWith: +)
    let rank = { (source: TransferSource) in (loads[source.host] ?? 0, source.depth) }
    var sources = owners.map { TransferSource(host: $0, depth: 0) }
    if sources.allSatisfy({ rank($0).0 >= Self.transfersPerOwnerMax }) {
      sources += readers.filter(\.value.isSource).keys.sorted().compactMap { name in
        depth(of: name, avoiding: host).map { TransferSource(host: name, depth: $0) }
      }
    }
    return sources.min { rank($0) < rank($1) } ?? sources[0]
  }

  /// Returns the number of unfinished cache fills upstream of and including `source`. Returns nil if the chain passes
  /// through `host`, which would then wait for itself.
  private func depth(of source: String, avoiding host: String) -> UInt8? {
    var upstream = source
    for depth in 0...UInt8.max {
      if upstream == host { return nil }
      guard let fill = readers[upstream]?.fill else { return depth }
      upstream = fill.source.host
    }
    return nil
  }
}
