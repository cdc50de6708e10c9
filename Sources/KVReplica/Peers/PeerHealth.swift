import KVCluster
import KVCore

/// The judge of other hosts and of disks: how each is, and in which order the owners of a key are asked.
///
/// `PeerWatch` records their failures and greetings, and `SlowPeers` their times.
package struct PeerHealth: Sendable {
  /// From best to worst.
  package enum State: Comparable, Sendable {
    case healthy
    /// It answers, but much later than the others.
    case slow
    /// A recent request has had no answer.
    case failing
    /// Its host has not answered the last greeting, or has not reported this disk.
    case silent
  }

  let watch: PeerWatch
  let slow: SlowPeers
  /// The `MemberName` of the disk that asks.
  let ownName: @Sendable () -> String

  package func state(of peer: Peer) -> State { watch.fault(of: peer) ?? (slow.isSlow(peer.name) ? .slow : .healthy) }

  /// The owners from best to worst, and among equals this host's disks first. Now and then a slow first owner keeps its place, to show
  /// whether it has recovered by that measure.
  package func order(_ owners: [Peer], tryingFor measure: SpeedMeasure? = nil) -> [Peer] {
    guard owners.count > 1 else { return owners }
    let ownHost = MemberName.host(of: ownName())
    let ranks = owners.map { (state(of: $0), $0.host == ownHost ? 0 : 1) }
    if ranks[0].0 == .slow, let measure, slow.takeTrial(measure, of: owners[0]) { return owners }
    return owners.indices.sorted { ranks[$0] < ranks[$1] }.map { owners[$0] }
  }

  /// The members that are not healthy, from best to worst. Nearly always there is none.
  func unhealthy(among members: [Member], _ topology: Topology) -> [Member] {
    let states = members.compactMap { member -> (member: Member, state: State)? in
      let state = topology.peer(of: member).map(state) ?? .silent
      return state == .healthy ? nil : (member, state)
    }
    return states.sorted { $0.state < $1.state }.map(\.member)
  }
}
