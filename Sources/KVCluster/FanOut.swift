import KVCore

/// What a host with a cache tells the first owner of a key that answers, before and after it reads a version.
package struct TransferNote: Hashable, Sendable {
  package enum Event: UInt8, Sendable {
    /// A client wants the version, and the host does not have it.
    case wanted = 1
    /// The host has passed the version on without keeping it.
    case relayed
    /// The host has all of it.
    case kept
    /// The host was to keep it and does not have it.
    case abandoned
    /// The host's source has failed, and it goes on at an owner.
    case sourceFailed
    /// The bytes had another checksum. Their source is told too.
    case damaged
  }

  package let key: Key
  package let upload: VersionID
  package let host: String
  package let event: Event

  package init(_ event: Event, _ key: Key, _ upload: VersionID, host: String) {
    (self.event, self.key, self.upload, self.host) = (event, key, upload, host)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    guard let event = Event(rawValue: try reader.byte()) else { throw ByteReader.Malformed("an unknown event") }
    self.init(event, try reader.key(), try reader.upload(), host: try reader.hostName())
  }

  func write(to writer: inout ByteWriter) {
    writer.write(event.rawValue)
    writer.write(key.bytes)
    writer.write(upload)
    writer.write(host)
  }
}

/// The host from which a cache is to be filled.
package struct TransferSource: Hashable, Sendable {
  package let host: String
  /// Through how many caches the bytes come that are still being filled themselves.
  package let depth: UInt8

  package init(host: String, depth: UInt8) { (self.host, self.depth) = (host, depth) }
}

/// An owner's record of which hosts read one version, and from where. It only spreads the load: what is forgotten or out of date
/// costs time, and never makes a read wrong.
package struct FanOut: Sendable {
  /// How many transfers a host sends at once while another host could.
  private static let sendingMax = 2
  /// A version is kept from the second request within this time on.
  private static let memory = Duration.seconds(3600)

  private struct Transfer {
    var source: TransferSource
    /// When it is taken for over, since its host may have died.
    let expiry: Instant
  }

  private struct Reader {
    var askedAt: Instant?
    /// A transfer that only passes through the host, and one that fills its cache.
    var relay: Transfer?
    var fill: Transfer?
    var isSource = false
  }

  /// By the names of hosts, of which the list has a limited number.
  private var readers: [String: Reader] = [:]

  package init() {}

  /// Where a host is to fill its cache from; nil if it is only to relay, as the version has not been wanted twice. That it has if
  /// this host has asked within an hour, or another one is reading it now. `owners` has at least one.
  package mutating func source(for host: String, owners: [String], valueBytes: Int, at now: Instant) -> TransferSource?
  {
    expire(at: now)
    let isRepeated = readers[host]?.askedAt.map { now.since($0) < Self.memory } ?? false
    var reader = Reader(askedAt: now, relay: readers[host]?.relay)
    readers[host] = reader
    defer { readers[host] = reader }
    // As long as it takes at 1 MiB a second.
    let expiry = now.advanced(by: .seconds(10 + valueBytes >> 20))
    guard isRepeated || !transfers.isEmpty else {
      reader.relay = Transfer(source: TransferSource(host: owners[0], depth: 0), expiry: expiry)
      return nil
    }
    let source = leastBusy(owners, for: host)
    (reader.fill, reader.isSource) = (Transfer(source: source, expiry: expiry), true)
    return source
  }

  /// Takes note of how a host's transfer has gone. `owner` is where it goes on if its source has failed.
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

  /// An owner while one sends fewer than two; else the host that sends least, so that chains form.
  private func leastBusy(_ owners: [String], for host: String) -> TransferSource {
    let loads = Dictionary(transfers.map { ($0.source.host, 1) }, uniquingKeysWith: +)
    let rank = { (source: TransferSource) in (loads[source.host] ?? 0, source.depth) }
    var sources = owners.map { TransferSource(host: $0, depth: 0) }
    if sources.allSatisfy({ rank($0).0 >= Self.sendingMax }) {
      sources += readers.filter(\.value.isSource).keys.sorted().compactMap { name in
        depth(of: name, avoiding: host).map { TransferSource(host: name, depth: $0) }
      }
    }
    return sources.min { rank($0) < rank($1) } ?? sources[0]
  }

  /// Nil if the source gets its bytes by way of that host, which would wait for itself.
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
