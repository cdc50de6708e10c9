import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Some bytes of a value on one of this host's disks. If the disk fails, hangs or crawls, another owner sends the rest.
final class DiskValue: Sendable {
  /// The result of a read at the disk.
  enum Reading<Outcome> {
    case done(Outcome)
    case goesOn(RelayedValue)
  }

  /// So much of a packed value is held for a slow client.
  private static let unpackedBytesMax = 256 << 10

  let offsets: Range<Int>
  private let file: DiskFile
  private let others: Failover
  private let link: PeerLink
  private let meter: WaitMeter?

  init(_ file: DiskFile, _ offsets: Range<Int>, _ others: Failover, _ link: PeerLink, _ meter: WaitMeter?) {
    (self.file, self.offsets, self.others, self.link, self.meter) = (file, offsets, others, link, meter)
  }

  /// Sends the bytes, once. Returns those that have to come from another owner.
  func send(to stream: borrowing Stream) async throws(ExchangeError) -> RelayedValue? {
    stream.setFillsPackets(true)
    defer {
      stream.setFillsPackets(false)
      meter?.finish()
    }
    return file.isPacked ? try await sendUnpacked(to: stream) : try await sendFile(to: stream)
  }

  /// Only the disk's threads wait for the disk: they bring into the page cache what sendfile(2) takes from there.
  private func sendFile(to stream: borrowing Stream) async throws(ExchangeError) -> RelayedValue? {
    var sending = ValueSending(offsets, cachedTo: file.isInMemory ? offsets.upperBound : offsets.lowerBound)
    while true {
      let start = sending.offset
      let error = try await file.sendCached(&sending, to: stream)
      meter?.moved(sending.offset - start)
      let rest = sending.offset..<offsets.upperBound
      if rest.isEmpty { return nil }
      if error != nil || sending.isComplete {
        return try await relayed(rest, because: error?.reason ?? "the file ends")
      }
      switch try await read(rest, of: rest, { $0.byteCount }) {
      case .done(let byteCount): sending.noteLoaded(byteCount)
      case .goesOn(let relayed): return relayed
      }
    }
  }

  private func sendUnpacked(to stream: borrowing Stream) async throws(ExchangeError) -> RelayedValue? {
    var rest = offsets
    while !rest.isEmpty {
      switch try await piece(rest.prefix(Self.unpackedBytesMax), of: rest) {
      case .goesOn(let relayed): return relayed
      case .done(let piece):
        do throws(StreamError) { try await stream.send(piece) } catch {
          throw .broken(reason: "the client does not take the value: \(error)")
        }
        rest = rest.dropFirst(piece.count)
      }
    }
    return nil
  }

  /// The first of those bytes. `rest` are all that are still wanted.
  func piece(_ offsets: Range<Int>, of rest: Range<Int>) async throws(ExchangeError) -> Reading<[UInt8]> {
    try await read(offsets, of: rest) { [meter] bytes in
      meter?.moved(bytes.byteCount)
      return [UInt8](copying: bytes)
    }
  }

  private func read<Outcome: Sendable>(
    _ offsets: Range<Int>, of rest: Range<Int>, _ use: @escaping @Sendable (RawSpan) -> Outcome
  ) async throws(ExchangeError) -> Reading<Outcome> {
    let (outcomes, began) = (Mailbox<Result<Outcome, StoreError>>(), Instant.now)
    let isStarted = link.peers.calls.start(atDisk: link.peer.diskNumber, link.limits) { [file] in
      outcomes.put(await file.read(offsets, of: rest, use))
    }
    guard isStarted else { return .goesOn(try await relayed(rest, because: "too many requests wait for it")) }
    var news = await outcomes.next(until: began.advanced(by: RelayAttempts.stallMax))
    let (isCrawling, hasStalled) = (isCrawling(after: Instant.now.since(began)), news.isTimedOut)
    if isCrawling || hasStalled, let relayed = await others.relayed(rest, crawler: link.peer) {
      return .goesOn(relayed)
    }
    if hasStalled { news = await outcomes.next(until: began.advanced(by: link.limits.idleTimeout)) }
    switch news {
    case .message(.success(let outcome)): return .done(outcome)
    case .message(.failure(let error)): return .goesOn(try await relayed(rest, because: error.reason))
    case .timedOut: return .goesOn(try await relayed(rest, because: "timed out"))
    case .cancelled: throw .broken(reason: "the node stops")
    }
  }

  private func isCrawling(after wait: Duration) -> Bool {
    guard let meter, let sample = meter.waited(wait) else { return false }
    return others.isCrawling(sample, meter, at: link.peer)
  }

  private func relayed(_ rest: Range<Int>, because reason: String) async throws(ExchangeError) -> RelayedValue {
    link.count(.broken)
    if let relayed = await others.relayed(rest) { return relayed }
    throw .broken(reason: "\(link.peer) failed amid the value: \(reason)")
  }
}

extension Mailbox.News {
  fileprivate var isTimedOut: Bool { if case .timedOut = self { true } else { false } }
}
