import KVCore
import KVHTTP
import KVLinux

/// Changes the addresses of hosts that keep their names and disks. The layout identifies hosts by name, so no values
/// move: each host only receives the new list, and a certificate for its new address.
struct HostMove {
  private static let settlingTimeout = Duration.seconds(120)

  /// All hosts in their order, with the new addresses.
  let peers: [Peer]
  /// The hosts whose new addresses differ from the listed ones.
  let moved: [Peer]

  /// `named` are the hosts with their new addresses. They keep their weights and zones.
  init(_ named: [Peer], among listed: [Peer]) throws(CommandError) {
    for peer in named {
      guard let old = listed.first(where: { $0.name == peer.name }) else {
        throw CommandError(.usage, "there is no host '\(peer.name)'; the hosts are \(listed.map(\.name).listed)")
      }
      guard named.count(where: { $0.name == peer.name }) == 1, [1, old.weight].contains(peer.weight),
        [nil, old.zone].contains(peer.zone)
      else { throw CommandError(.usage, "\(peer.name): expected one new address, and no other weight or zone") }
    }
    let peers = listed.map { old in named.first { $0.name == old.name }.map { old.moved(to: $0.address) } ?? old }
    for (index, peer) in peers.enumerated() {
      guard let other = peers[..<index].first(where: { $0.address == peer.address }) else { continue }
      throw CommandError(.usage, "\(other) and \(peer): each host needs an address of its own")
    }
    (self.peers, moved) = (peers, peers.filter { !listed.contains($0) })
  }

  /// Whether two lists differ at most in their addresses.
  static func isMove(from listed: [Peer], to wished: [Peer]) -> Bool {
    listed.count == wished.count && zip(listed, wished).allSatisfy { $0.moved(to: $1.address) == $1 }
  }

  /// Returns the `kvctl host move` command line that changes the addresses in `listed` to those in `peers`.
  static func command(_ peers: [Peer], among listed: [Peer]) -> String {
    let changed = peers.filter { peer in !listed.contains { $0.name == peer.name && $0.address == peer.address } }
    let hosts = changed.map { ClusterList.line(Peer(name: $0.name, address: $0.address)) }
    return (["kvctl", "host", "move"] + hosts + (listed.count > 1 ? ["--ssh"] : [])).commandLine
  }

  /// Prints the plan, asks for confirmation, and carries it out. This host's list changes last, so an interrupted run
  /// can be repeated.
  func run(as member: Membership, shell: RemoteShell?, isDryRun: Bool, asks: Bool) throws(CommandError) {
    let output = try StandardOutput()
    let (own, list) = (member.configuration.nodeName, member.list.updatingAddresses(moved))
    try check(try member.directory.configuration(with: [.list: list.bytes]))
    let rollout = Rollout(member, shell: shell)
    let deliveries = peers.putting(first: own).reversed().map { member.delivery(.update, to: $0, [.list: list.bytes]) }
    let steps = try rollout.check(deliveries)
    try rollout.checkMajority(of: peers)
    let lines = { (peers: [Peer]) in peers.map(ClusterList.line).joined(separator: " ") }
    try output.write(
      lines: ["Hosts now:   \(lines(member.configuration.peers))", "Afterwards:  \(lines(peers))", "No value moves."]
        + steps)
    guard !isDryRun else { return }
    if asks { try Confirmation.askAboutPlan() }
    try rollout.send(deliveries)
    guard rollout.absent.isEmpty else {
      return try output.write("Run this command again once \(rollout.absent.listed) can be reached.\n")
    }
    guard rollout.usesSSH || peers.count == 1 else { return }
    try Membership(member.directory).awaitRebalancing(patience: Self.settlingTimeout)
    try output.write("All hosts answer at their addresses. Clients that use an old address need the new one.\n")
  }

  /// Checks that the hosts would accept each other, and that this machine has its new address. The other hosts'
  /// addresses are verified through ssh, because each host refuses a bundle addressed to another.
  private func check(_ planned: Configuration) throws(CommandError) {
    try checkAccess(planned)
    guard let own = moved.first(where: { $0.name == planned.nodeName }), !OwnHost.isOwn(own.address.host),
      try PortProbe.failures(planned).contains(where: { $0.target == own.name })
    else { return }
    throw CommandError(.failure, "this machine does not have the address of \(own); give it that first")
  }

  /// Fails if the hosts would refuse each other at their new addresses.
  func checkAccess(_ planned: Configuration) throws(CommandError) {
    for peer in moved where peers.count > 1 {
      guard case .address(let address) = peer.address.host,
        !planned.access.permitsConnection(from: address) || !planned.access.permitsPeer(at: address)
      else { continue }
      throw CommandError(.failure, "the hosts would refuse \(peer); add its address to AllowedPeers= on every host")
    }
  }
}

extension Peer {
  fileprivate func moved(to address: PeerAddress) -> Peer {
    Peer(name: name, address: address, weight: weight, zone: zone)
  }
}
