import KVCluster
import KVCore

/// Rates the health of other hosts and of disks, and decides in which order the owners of a key are asked.
///
/// `PeerWatch` records their failures and heartbeats, and `SlowPeers` their response times.
package struct PeerHealth: Sendable {
  /// The health of a peer, ordered from best to worst.
  package enum State: Comparable, Sendable {
    case healthy
    /// The peer responds, but much more slowly than the others.
    case slow
    /// A recent request to the peer got no response.
    case failing
    /// The peer's host did not respond to the last heartbeat, or did not report this disk.
    case silent
  }

  let watch: PeerWatch
  let slow: SlowPeers
  /// Returns the `MemberName` of the disk that sends the requests.
  let ownName: @Sendable () -> String

  package func state(of peer: Peer) -> State { watch.fault(of: peer) ?? (slow.isSlow(peer.name) ? .slow : .healthy) }

  /// Sorts the owners from best to worst health, with this host's disks first among equals. A slow first owner
  /// occasionally keeps its place, to test by `measure` whether it has recovered.
  package func order(_ owners: [Peer], tryingFor measure: SpeedMeasure? = nil) -> [Peer] {
    guard owners.count > 1 else { return owners }
    let ownHost = MemberName.host(of: ownName())
    let ranks = owners.map { (state(of: $0), $0.host == ownHost ? 0 : 1) }
    if ranks[0].0 == .slow, let measure, slow.claimRecoveryProbe(measure, of: owners[0]) { return owners }
    return owners.indices.sorted { ranks[$0] < ranks[$1] }.map { owners[$0] }
  }

  /// Returns the members that are not healthy, from best to worst. The result is nearly always empty.
  func unhealthy(among members: [Member], _ topology: Topology) -> [Member] {
    let states = members.compactMap { member -> (member: Member, state: State)? in
      let state = topology.peer(of: member).map(state) ?? .silent
      return state == .healthy ? nil : (member, state)
    }
    return states.sorted { $0.state < $1.state }.map(\.member)
  }
}
