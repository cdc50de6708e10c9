import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire

/// The sender's view of the owners that forward a blob to each other. Only the first owner is sent the bytes, so the
/// sender's link carries them once; each other owner fetches them from its predecessor (`ChainFollower`).
///
/// A chain does not reveal which of its owners is slow. It is therefore dissolved at the first problem, and the rest of
/// the blob is sent to every owner directly.
struct Chain {
  /// The speed is evaluated each time the sender has waited this long for the first owner.
  private static let speedCheckInterval = Duration.seconds(1)

  private let peers: PeerClient
  /// The owners in chain order. Empty once the chain is dissolved.
  private(set) var links: [BlobTransfer.Receiver]
  private var lastSpeedSample = WaitMeter.Sample()

  /// Starts the chain. Every owner but the first must already have been sent its sources.
  init(_ links: [BlobTransfer.Receiver], _ peers: PeerClient) {
    (self.peers, self.links) = (peers, links.count > 1 ? links : [])
    links.first?.sink.join(after: ChainCommand.receive(from: 0).chunk)
    for link in self.links { link.meter.holdReports(true) }
  }

  /// Dissolves the chain if an owner has dropped out or the transfer is too slow. `byteCount` is the number of bytes
  /// sent so far.
  mutating func review(at byteCount: Int) {
    guard !links.isEmpty, links.contains(where: hasDroppedOut) || isTooSlow(at: byteCount) else { return }
    for link in links.dropFirst() { link.sink.join(after: ChainCommand.receive(from: byteCount).chunk) }
    for link in links {
      if link.sink.isDropped, link.meter.total >= Self.speedCheckInterval { link.meter.finish() }
      link.meter.holdReports(false)
    }
    links = []
  }

  /// Sends the blob's length to the followers.
  func end(at byteCount: Int) {
    for link in links.dropFirst() { link.sink.join(after: ChainCommand.end(at: byteCount).chunk) }
  }

  /// Also checks the owner's health, because a hanging follower does not stall the sender but must no longer count as a
  /// copy.
  private func hasDroppedOut(_ link: BlobTransfer.Receiver) -> Bool {
    link.sink.isDropped || peers.health.state(of: link.offer.peer) != .healthy
  }

  private mutating func isTooSlow(at byteCount: Int) -> Bool {
    let now = WaitMeter.Sample(waited: links[0].meter.total, byteCount: byteCount)
    let span = WaitMeter.Sample(
      waited: now.waited - lastSpeedSample.waited, byteCount: byteCount - lastSpeedSample.byteCount)
    guard span.waited >= Self.speedCheckInterval else { return false }
    lastSpeedSample = now
    return peers.slow.isMuchSlower(.upload, span, beside: links.map(\.offer.peer))
  }
}
