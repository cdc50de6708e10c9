import KVCore

/// The hosts of the cluster and the owners of its keys, by the layout. Each task that serves a request holds it, so it is shared.
///
/// Without a layout, only a host on its own serves. The peer list then gives the owners that the first layout will have: for the count
/// of stranded values, and for `kvctl`.
package final class Topology: Sendable {
  /// Where a request goes.
  package enum Route: Equatable, Sendable {
    case own(GroupOwnership)
    /// To another node, or to others that answer for the key as well.
    case peer(Peer, others: [Peer])
    case refused(Failure)
    /// The node of that name uses a later layout, which is to be had from it first.
    case behind(String)

    /// The other node, where the request goes to one.
    package var peer: Peer? { if case .peer(let peer, _) = self { peer } else { nil } }
  }

  /// The node whose view this is.
  package let nodeName: String
  /// The same, or its host if it is one of the disks of `Disks=`.
  package let hostName: String
  /// All nodes that the peer list names, in order; empty for a node on its own.
  package let peers: [Peer]
  /// The layout in force, once there is one.
  package let layout: Layout?
  /// This node's disk in it.
  package let ownDisk: DiskID?
  /// Whether this node answers for every key because it has always served on its own. Its peer list says only with which
  /// hosts it is to agree on a layout.
  package let isAlone: Bool
  /// Sixteen hex digits that stand for the peer list, its order and the placement rule. They are compared
  /// if one of two nodes has no layout.
  package let fingerprint: String
  private let placement: Placement
  /// The listed nodes that store values, in order.
  private let storing: [Peer]
  /// This node's place in the list; nil if that does not name it.
  private let ownIndex: Int?
  /// Every node whose address is known, by name.
  private let addresses: [String: Peer]
  private let memberPeers: [Member: Peer]

  /// The view of a list that has been checked; `digest` is MD5 (RFC 1321), for the fingerprint. `known` are nodes that the
  /// list does not name any more.
  package init(
    nodeName: String, peers: [Peer], digest: ([UInt8]) -> [UInt8], layout: Layout? = nil, ownDisk: DiskID? = nil,
    known: [Peer] = [], isAlone: Bool = false
  ) {
    self.isAlone = isAlone && layout == nil
    (self.nodeName, hostName) = (nodeName, MemberName.host(of: nodeName))
    self.peers = peers
    (self.layout, layoutVersion) = (layout, layout?.version)
    self.ownDisk = ownDisk
    isGivenUp = layout.map { layout in ownDisk.flatMap(layout.member(of:)).map(layout.lost.contains) ?? false } ?? false
    ownMember = isGivenUp ? nil : ownDisk.flatMap { layout?.member(of: $0) }
    storing = peers.filter { $0.weight > 0 }
    placement = Placement(nodeCount: max(storing.count, 1))
    ownIndex = peers.isEmpty ? 0 : storing.firstIndex { $0.name == nodeName }
    let addresses = Dictionary((peers + known).map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
    self.addresses = addresses
    memberPeers = (layout?.members ?? []).reduce(into: [:]) { $0[$1.member] = addresses[$1.host]?.disk($1.diskNumber) }
    let canonical = "ranges\n" + peers.map { "\($0.name)=\($0.address)\($0.weight == 0 ? " weight=0" : "")\n" }.joined()
    fingerprint = digest(Array(canonical.utf8)).prefix(8).map(Self.hexDigits).joined()
    let mark = layout.map { LayoutMark(cluster: "\($0.cluster)", version: $0.version) }
    relayMark = RelayMark(node: hostName, fingerprint: fingerprint, layout: mark)
  }

  /// The version of the layout in force, or nil before there is one. Every request asks for it, and a layout is large.
  package let layoutVersion: UInt64?

  /// How many slots this host owns, of 65,536.
  package var ownSlotCount: Int {
    guard let layout, layout.current.hasDisks else { return (0..<Slot.count).count { owns(Slot(number: $0)) } }
    let own = Set(layout.members.filter { $0.host == hostName }.map(\.member))
    return (0..<Slot.count).count { !own.isDisjoint(with: layout.view(of: Slot(number: $0)).voters) }
  }

  /// What this node tells others when it relays to them.
  package let relayMark: RelayMark

  /// The other nodes, in the order of the list; then those that the layout has besides.
  package var otherPeers: [Peer] {
    let others = (layout?.members ?? []).filter { $0.diskNumber == 0 }.map(\.name).filter { name in
      !peers.contains { $0.name == name }
    }
    return (peers + others.compactMap { addresses[$0] }).filter { $0.name != hostName }
  }

  /// Those of them that may have values: a host with `weight=0` has some until they have moved.
  package var otherStoringPeers: [Peer] {
    otherPeers.filter { peer in peer.weight > 0 || layout?.members.contains { $0.name == peer.name } == true }
  }

  /// The same, each with its disks, and the other disks of this host.
  package var otherStores: [Peer] {
    var seen: Set<String> = [nodeName]
    let disks = (layout?.members ?? []).filter {
      ($0.diskNumber > 0 || $0.host == hostName) && layout?.lost.contains($0.member) != true
        && seen.insert($0.name).inserted
    }
    return otherStoringPeers + disks.compactMap { memberPeers[$0.member] }
  }

  /// The nodes that the list does not name, as far as their addresses are known.
  package var others: [Peer] { addresses.values.filter { peer in !peers.contains { $0.name == peer.name } } }

  /// A node by its name, if its address is known.
  package func peer(named name: String) -> Peer? {
    addresses[name]
      ?? (MemberName.isValid(name) ? addresses[MemberName.host(of: name)]?.disk(MemberName.disk(of: name)) : nil)
  }

  /// The node whose disk is a member of the layout.
  package func peer(of member: Member) -> Peer? { memberPeers[member] }

  /// This node's number in the layout; nil also where it has been given up, so that it has no vote any more.
  package let ownMember: Member?

  /// Whether the others do without this node and what is on its disk, although the layout still names it.
  package let isGivenUp: Bool

  /// Whether this is a data directory that gets no values, since other disks of its host do.
  package var leavesValuesToDisks: Bool {
    let storing = layout?.members.filter { $0.host == nodeName && $0.storesValues } ?? []
    return !storing.isEmpty && !storing.contains { $0.name == nodeName }
  }

  /// Whether the layout expects values on another disk under this one's name.
  package var standsForAbsentDisk: Bool {
    guard let layout, ownMember == nil else { return false }
    return layout.members.contains { $0.name == nodeName && $0.storesValues && !layout.lost.contains($0.member) }
  }

  /// Whether this node answers for the slot.
  package func owns(_ slot: Slot) -> Bool {
    if let layout { return !isGivenUp && layout.isCoordinator(ownDisk, of: slot) }
    return isAlone || placement.owner(of: slot) == ownIndex
  }

  /// The node that answers for the slot, or nil for a node on its own, and where its address is not known.
  package func owner(of slot: Slot) -> Peer? {
    if let layout { return memberPeers[layout.coordinator(of: slot).member] }
    return isAlone || storing.isEmpty ? nil : storing[placement.owner(of: slot)]
  }

  /// The names of all nodes that answer for the slot, the one that is asked first in front.
  package func ownerNames(of slot: Slot) -> [String] {
    if let layout { return layout.coordinators(of: slot).map(\.name) }
    return [owner(of: slot)?.name ?? nodeName]
  }

  /// The nodes that answer for the slot: the one to ask first, and those that do as well where there are copies.
  private func owners(of slot: Slot) -> (first: Peer, others: [Peer])? {
    guard let layout, layout.hasCopies else { return owner(of: slot).map { ($0, []) } }
    // Under this node's own name another disk is meant, which is gone.
    var owners = layout.view(of: slot).voters.compactMap { memberPeers[$0] }.filter { $0.name != nodeName }
    // A disk of this host spares the bytes one way over the network.
    if let near = owners.firstIndex(where: { $0.diskNumber > 0 && $0.host == hostName }) {
      owners.insert(owners.remove(at: near), at: 0)
    }
    return owners.first.map { ($0, Array(owners.dropFirst())) }
  }

  /// The name of the slot's owner where that is another node.
  package func otherOwner(of slot: Slot) -> String? {
    if let layout {
      let view = layout.view(of: slot)
      if let own = ownMember, view.hasVoter(own) { return nil }
      return layout.coordinator(of: slot).name
    }
    guard let owner = owner(of: slot), !owns(slot) else { return nil }
    return owner.name
  }

  /// What tells whether another node means the same owner of a slot's only copy; nil if there is none such.
  package func epoch(ofOneOwned slot: Slot) -> UInt64? {
    guard let ownership = layout?.ownership(slot.group), !ownership.isShared else { return nil }
    return ownership.epoch
  }

  /// Where a request about a key of that slot goes. A request that was relayed here is never relayed on, so no pair of
  /// configurations can make a loop.
  package func route(_ slot: Slot, relayedBy mark: RelayMark?, about subject: @autoclosure () -> String) -> Route {
    if let mark {
      if isBehind(mark) { return .behind(mark.node) }
      if let failure = disagreement(with: mark, about: subject()) { return .refused(failure) }
    }
    guard let layout else {
      if peers.count <= 1 || isAlone && mark == nil { return .own(.alone) }
      return .refused(Failure(.unavailable, "\(subject()): \(nodeName) has no layout yet"))
    }
    if isGivenUp, !layout.hasCopies, layout.coordinator(of: slot).disk == ownDisk {
      return .refused(
        Failure(.unavailable, "\(subject()): \(nodeName), which answered for the key, was given up with what it has"))
    }
    if owns(slot) { return .own(layout.ownership(slot.group)) }
    guard let (owner, others) = owners(of: slot) else {
      let name = layout.coordinator(of: slot).name
      return .refused(
        Failure(.unavailable, "\(subject()): \(name) answers for the key, and \(nodeName) does not know its address"))
    }
    if owner.name == nodeName { return .refused(lostDisk(mark != nil, about: subject())) }
    guard let mark else { return .peer(owner, others: others) }
    return .refused(
      Failure(
        .misdirected,
        "\(subject()): \(mark.node) takes \(nodeName) for the owner, but it is \(owner.name); their layouts differ"))
  }

  /// What to say of a key whose only copy is on the disk that this host had before.
  private func lostDisk(_ isRelayed: Bool, about subject: String) -> Failure {
    Failure(
      isRelayed ? .misdirected : .unavailable,
      "\(subject): \(nodeName) has another disk than before, and the value's only copy was on that: mount it, or give up "
        + "what was on it (kvctl layout force --accept-loss \(nodeName))")
  }

  /// Whether a node uses a later layout than this one.
  package func isBehind(_ mark: RelayMark) -> Bool {
    guard let other = mark.layout else { return false }
    guard let own = relayMark.layout else { return true }
    return other.cluster == own.cluster && other.version > own.version
  }

  /// What to tell a node that has another peer list, or belongs to another cluster; nil if both agree. If both
  /// have a layout, their lists do not count.
  package func disagreement(with mark: RelayMark, about subject: String) -> Failure? {
    if let own = relayMark.layout, let other = mark.layout {
      guard other.cluster != own.cluster else { return nil }
      return Failure(.misdirected, "\(subject): \(mark.node) and \(nodeName) belong to different clusters")
    }
    guard mark.fingerprint != fingerprint else { return nil }
    return Failure(
      .misdirected,
      "\(subject): \(mark.node) and \(nodeName) have different peer lists "
        + "(fingerprints \(mark.fingerprint) and \(fingerprint)); make [Peers] the same on every node")
  }

  /// What to tell a node that asks for this one's part of a listing and divides the keys otherwise: some would be missing.
  package func listingDisagreement(with mark: RelayMark) -> Failure? {
    if let failure = disagreement(with: mark, about: "LIST") { return failure }
    guard let own = layout?.version, let other = mark.layout?.version, own != other else { return nil }
    return Failure(.misdirected, "LIST: \(mark.node) and \(nodeName) have different layouts, \(other) and \(own)")
  }

  private static func hexDigits(_ byte: UInt8) -> String { (byte < 16 ? "0" : "") + String(byte, radix: 16) }
}
