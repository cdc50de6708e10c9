import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// A byte range of a value on one of this host's disks or in its data directory. If the disk fails, hangs or is too
/// slow, another owner sends the rest.
final class DiskValue: Sendable {
  /// The result of a read from the disk: the bytes, or a stream of the remaining range from another owner.
  enum Reading {
    case done([UInt8])
    case failedOver(RelayedValue)
  }

  /// The maximum number of bytes buffered for a slow client, if the value is compressed or not in the page cache.
  private static let pieceBytesMax = 256 << 10

  let offsets: Range<Int>
  /// Nil once `send` has returned. The answer outlives that call, and must not keep the disk's store open.
  private let file: Mutex<DiskFile?>
  private let failover: Failover
  private let link: PeerLink
  private let meter: WaitMeter?

  init(_ file: DiskFile, _ offsets: Range<Int>, _ others: Failover, _ link: PeerLink, _ meter: WaitMeter?) {
    (self.offsets, self.failover, self.link, self.meter) = (offsets, others, link, meter)
    self.file = Mutex(file)
  }

  /// Sends the range; may be called only once. Returns the remainder if it has to come from another owner.
  func send(to stream: borrowing Stream) async throws(ExchangeError) -> RelayedValue? {
    stream.setCorked(true)
    defer {
      stream.setCorked(false)
      meter?.finish()
    }
    defer { _ = file.withLock { $0.take() } }
    var rest = offsets.dropFirst(try await openFile.sendCached(offsets, to: stream))
    meter?.recordTransfer(offsets.count - rest.count)
    while !rest.isEmpty {
      switch try await piece(rest.prefix(Self.pieceBytesMax), of: rest) {
      case .failedOver(let relayed): return relayed
      case .done(let piece):
        do throws(StreamError) { try await stream.send(piece) } catch {
          throw .broken(reason: "the client does not take the value: \(error)")
        }
        rest = rest.dropFirst(piece.count)
      }
    }
    return nil
  }

  /// Reads the small range `offsets`, or fails over to another owner. `rest` is the whole range that remains to be
  /// read.
  func piece(_ offsets: Range<Int>, of rest: Range<Int>) async throws(ExchangeError) -> Reading {
    let file = openFile
    guard file.isInService else { return .failedOver(try await relayed(rest, because: "it is out of service")) }
    let (outcomes, began) = (Mailbox<Result<[UInt8], StoreError>>(), Instant.now)
    let isStarted = link.peers.calls.start(atDisk: link.peer.diskNumber, link.limits) {
      outcomes.put(await file.read(offsets, of: rest))
    }
    guard isStarted else { return .failedOver(try await relayed(rest, because: "too many requests wait for it")) }
    var news = await outcomes.next(until: began.advanced(by: RelayAttempts.stallMax))
    let (isCrawling, hasStalled) = (isTooSlow(since: began), news.isTimedOut)
    if isCrawling || hasStalled, let relayed = await failover.relayed(rest, after: link.peer, isCrawling: true) {
      return .failedOver(relayed)
    }
    if hasStalled { news = await outcomes.next(until: began.advanced(by: link.limits.idleTimeout)) }
    switch news {
    case .message(.success(let piece)):
      meter?.recordTransfer(piece.count)
      return .done(piece)
    case .message(.failure(let error)): return .failedOver(try await relayed(rest, because: error.reason))
    case .timedOut: return .failedOver(try await relayed(rest, because: "timed out"))
    case .cancelled: throw .broken(reason: "the node stops")
    }
  }

  private var openFile: DiskFile {
    guard let file = file.withLock({ $0 }) else { preconditionFailure("a value is sent only once") }
    return file
  }

  private func isTooSlow(since began: Instant) -> Bool {
    guard let meter, let sample = meter.recordWait(since: began) else { return false }
    return failover.isTooSlow(sample, meter, at: link.peer)
  }

  private func relayed(_ rest: Range<Int>, because reason: String) async throws(ExchangeError) -> RelayedValue {
    // The data directory is not a peer of its own node.
    if link.peer.diskNumber > 0 { link.count(.broken) }
    if let relayed = await failover.relayed(rest, after: link.peer) { return relayed }
    throw .broken(reason: "\(link.peer) failed amid the value: \(reason)")
  }
}

extension Mailbox.WaitResult {
  fileprivate var isTimedOut: Bool { if case .timedOut = self { true } else { false } }
}
