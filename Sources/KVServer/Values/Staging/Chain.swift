import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire

/// The owners that pass a blob on to each other, as its sender sees them. Only the first is sent the bytes, so the sender's link carries
/// them once; each of the others follows the one before it (`ChainFollower`).
///
/// A chain does not show which of its owners is slow. So it is dissolved at the first trouble, and all are sent the rest.
struct Chain {
  /// The speed is judged after each such span of waiting.
  private static let judgedWait = Duration.seconds(1)

  private let peers: PeerClient
  /// Empty once it is dissolved.
  private(set) var links: [BlobTransfer.Receiver]
  private var judged = WaitMeter.Sample()

  /// All but the first have been told which owner to follow.
  init(_ links: [BlobTransfer.Receiver], _ peers: PeerClient) {
    (self.peers, self.links) = (peers, links.count > 1 ? links : [])
    links.first?.sink.join(after: ChainOrder.take(from: 0).chunk)
    for link in self.links { link.meter.holdReports(true) }
  }

  /// Dissolves it if an owner has dropped out or the bytes crawl, of which so many have been sent.
  mutating func review(at byteCount: Int) {
    guard !links.isEmpty, links.contains(where: hasDroppedOut) || isCrawling(at: byteCount) else { return }
    for link in links.dropFirst() { link.sink.join(after: ChainOrder.take(from: byteCount).chunk) }
    for link in links {
      if link.sink.isLeftOut, link.meter.total >= Self.judgedWait { link.meter.finish() }
      link.meter.holdReports(false)
    }
    links = []
  }

  /// Tells the followers the blob's length.
  func end(at byteCount: Int) {
    for link in links.dropFirst() { link.sink.join(after: ChainOrder.end(at: byteCount).chunk) }
  }

  /// A follower that hangs holds nothing up, and must not go on counting as a copy.
  private func hasDroppedOut(_ link: BlobTransfer.Receiver) -> Bool {
    link.sink.isLeftOut || peers.health.state(of: link.offer.peer) != .healthy
  }

  private mutating func isCrawling(at byteCount: Int) -> Bool {
    let now = WaitMeter.Sample(waited: links[0].meter.total, byteCount: byteCount)
    let span = WaitMeter.Sample(waited: now.waited - judged.waited, byteCount: byteCount - judged.byteCount)
    guard span.waited >= Self.judgedWait else { return false }
    judged = now
    return peers.slow.isCrawling(.upload, span, beside: links.map(\.offer.peer))
  }
}
