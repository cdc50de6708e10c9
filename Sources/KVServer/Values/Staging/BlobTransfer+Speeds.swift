import KVCore
import KVLinux
import KVReplica
import KVWire

/// Measures the owners' speeds during an upload, so that `SlowPeers` can detect a slow host or disk.
extension BlobTransfer {
  /// Returns the meter for an owner. A disk of this host cannot be compared with owners behind a network, and the other
  /// hosts time the data directory.
  func meter(of peer: Peer, isAllLocal: Bool) -> WaitMeter {
    guard push.peers.isLocal(peer) else { return push.peers.slow.meter(.upload, of: peer) }
    guard peer.diskNumber > 0 else { return WaitMeter { _ in } }
    let meter = push.peers.slow.meter(isAllLocal ? .upload : .relayedWrite, of: peer)
    // Samples are held back, because the final sync covers all of the bytes.
    meter.holdReports(!isAllLocal)
    return meter
  }

  func noteSlowOffer(to peer: Peer, waited: Duration) {
    if !push.peers.isLocal(peer) || peer.diskNumber > 0 { push.peers.slow.note(.upload, of: peer, waited: waited) }
  }

  /// Records an owner's speed when the wait for its confirmation has ended.
  func recordSpeed(of index: Int, isStored: Bool) {
    let (senders, chain, byteCount) = shared.withLock { ($0.senders, $0.chain, $0.upload.window.end) }
    let (sender, place) = (senders[index], chain?.links.firstIndex(of: index))
    // An owner that was limited by another owner's pace has not shown its own speed.
    let longestWait = senders.map(\.meter.total).max() ?? .zero
    if place ?? 0 == 0, longestWait - sender.meter.total <= WaitMeter.waitPerSample { sender.meter.finish() }
    if let place, let lag = chain?.times.lag(at: place, isStored: isStored) {
      push.peers.slow.note(.upload, of: sender.peer, waited: lag, byteCount: byteCount)
    }
  }
}
