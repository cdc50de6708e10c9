import KVCore

/// An immutable snapshot of the cluster's hosts and the owners of its keys, according to the layout. It is a class
/// because every task that serves a request holds it.
///
/// Without a layout, only a standalone host serves requests. The peer list then gives the owners that the first layout
/// will have, which are used to count stranded values and by `kvctl`.
package final class Topology: Sendable {
  /// The decision on where a request is served.
  package enum Route: Equatable, Sendable {
    case own(GroupOwnership)
    /// Relay the request to this peer, or to the `others`, which also serve the key.
    case peer(Peer, others: [Peer])
    case refused(Failure)
    /// The named node uses a later layout, which must be fetched from it first.
    case behind(String)

    /// The peer to which the request is relayed, if any.
    package var peer: Peer? { if case .peer(let peer, _) = self { peer } else { nil } }
  }

  /// The name of the node that this snapshot belongs to.
  package let nodeName: String
  /// The name of the node's host. It differs from `nodeName` if the node is one of the disks of `Disks=`.
  package let hostName: String
  /// All nodes in the peer list, in order; empty for a standalone node.
  package let peers: [Peer]
  /// The layout in force; nil before the first one is decided.
  package let layout: Layout?
  /// The id of this node's disk.
  package let ownDisk: DiskID?
  /// Whether this node serves every key because it has always been standalone. Its peer list then only names the hosts
  /// with which it is to agree on a layout.
  package let isStandalone: Bool
  /// A hash of the peer list, its order and the placement rule, as 16 hexadecimal digits. Two nodes compare their
  /// fingerprints if either has no layout.
  package let fingerprint: String
  private let placement: Placement
  /// The listed nodes that store values, in order.
  private let storingPeers: [Peer]
  /// This node's index in `storingPeers`; nil if it is not listed there.
  private let ownIndex: Int?
  /// Every node whose address is known, by name.
  private let addresses: [String: Peer]
  private let memberPeers: [Member: Peer]

  /// Creates a snapshot from a validated peer list. `digest` must compute MD5 (RFC 1321), for the fingerprint. `known`
  /// are nodes that the list no longer names.
  package init(
    nodeName: String, peers: [Peer], digest: ([UInt8]) -> [UInt8], layout: Layout? = nil, ownDisk: DiskID? = nil,
    known: [Peer] = [], isStandalone: Bool = false
  ) {
    self.isStandalone = isStandalone && layout == nil
    (self.nodeName, hostName) = (nodeName, MemberName.host(of: nodeName))
    self.peers = peers
    (self.layout, layoutVersion) = (layout, layout?.version)
    self.ownDisk = ownDisk
    isGivenUp = layout.map { layout in ownDisk.flatMap(layout.member(of:)).map(layout.lost.contains) ?? false } ?? false
    ownMember = isGivenUp ? nil : ownDisk.flatMap { layout?.member(of: $0) }
    storingPeers = peers.filter { $0.weight > 0 }
    placement = Placement(nodeCount: max(storingPeers.count, 1))
    ownIndex = peers.isEmpty ? 0 : storingPeers.firstIndex { $0.name == nodeName }
    let addresses = Dictionary((peers + known).map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
    self.addresses = addresses
    memberPeers = (layout?.members ?? []).reduce(into: [:]) { $0[$1.member] = addresses[$1.host]?.disk($1.diskNumber) }
    let canonical = "ranges\n" + peers.map { "\($0.name)=\($0.address)\($0.weight == 0 ? " weight=0" : "")\n" }.joined()
    fingerprint = digest(Array(canonical.utf8)).prefix(8).map(Self.hexDigits).joined()
    let mark = layout.map { LayoutMark(cluster: "\($0.cluster)", version: $0.version) }
    relayMark = RelayMark(node: hostName, fingerprint: fingerprint, layout: mark)
  }

  /// The version of the layout in force; nil before there is one. It is stored separately because every request needs
  /// it, and a layout is large.
  package let layoutVersion: UInt64?

  /// The number of the 65,536 slots that this host owns.
  package var ownSlotCount: Int {
    guard let layout, layout.current.hasDisks else { return (0..<Slot.count).count { owns(Slot(number: $0)) } }
    let own = Set(layout.members.filter { $0.host == hostName }.map(\.member))
    return (0..<Slot.count).count { !own.isDisjoint(with: layout.view(of: Slot(number: $0)).voters) }
  }

  /// The name, fingerprint and layout version that this node sends with relayed requests.
  package let relayMark: RelayMark

  /// The other hosts in the order of the peer list, followed by those that only the layout names.
  package var otherPeers: [Peer] {
    let others = (layout?.members ?? []).filter { $0.diskNumber == 0 }.map(\.name).filter { name in
      !peers.contains { $0.name == name }
    }
    return (peers + others.compactMap { addresses[$0] }).filter { $0.name != hostName }
  }

  /// The other hosts that may have values. A host with `weight=0` has values until they have moved away.
  package var otherStoringPeers: [Peer] {
    otherPeers.filter { peer in peer.weight > 0 || layout?.members.contains { $0.name == peer.name } == true }
  }

  /// The hosts of `otherStoringPeers` and their disks, and the other members of this host.
  package var otherStoringHostsAndDisks: [Peer] {
    var seen: Set<String> = [nodeName]
    let disks = (layout?.members ?? []).filter {
      ($0.diskNumber > 0 || $0.host == hostName) && layout?.lost.contains($0.member) != true
        && seen.insert($0.name).inserted
    }
    return otherStoringPeers + disks.compactMap { memberPeers[$0.member] }
  }

  /// The nodes with known addresses that the peer list does not name.
  package var unlistedPeers: [Peer] { addresses.values.filter { peer in !peers.contains { $0.name == peer.name } } }

  /// Returns the named host or disk, if its address is known.
  package func peer(named name: String) -> Peer? {
    addresses[name]
      ?? (MemberName.isValid(name) ? addresses[MemberName.host(of: name)]?.disk(MemberName.disk(of: name)) : nil)
  }

  /// Returns the peer for a member of the layout, if its address is known.
  package func peer(of member: Member) -> Peer? { memberPeers[member] }

  /// This node's member number; nil if it is not in the layout, or has been given up and has no vote.
  package let ownMember: Member?

  /// Whether this node's disk has been given up with its data, although the layout still names it.
  package let isGivenUp: Bool

  /// Whether this node is a data directory that stores no values, because other disks of its host do.
  package var storesOnlyOnOtherDisks: Bool {
    let storing = layout?.members.filter { $0.host == nodeName && $0.storesValues } ?? []
    return !storing.isEmpty && !storing.contains { $0.name == nodeName }
  }

  /// Whether the layout expects values on a different disk that has this node's name.
  package var hasNameOfAbsentDisk: Bool {
    guard let layout, ownMember == nil else { return false }
    return layout.members.contains { $0.name == nodeName && $0.storesValues && !layout.lost.contains($0.member) }
  }

  /// Returns whether this node serves the slot's keys itself.
  package func owns(_ slot: Slot) -> Bool {
    if let layout { return !isGivenUp && layout.isCoordinator(ownDisk, of: slot) }
    return isStandalone || placement.owner(of: slot) == ownIndex
  }

  /// Returns the slot's first owner; nil on a standalone node, or if the owner's address is unknown.
  package func owner(of slot: Slot) -> Peer? {
    if let layout { return memberPeers[layout.coordinator(of: slot).member] }
    return isStandalone || storingPeers.isEmpty ? nil : storingPeers[placement.owner(of: slot)]
  }

  /// Returns the names of all nodes that serve the slot, in the order in which they are asked.
  package func ownerNames(of slot: Slot) -> [String] {
    if let layout { return layout.coordinators(of: slot).map(\.name) }
    return [owner(of: slot)?.name ?? nodeName]
  }

  /// Returns the owners to which a request can be relayed: the one to ask first, and the alternatives if values have
  /// copies.
  private func owners(of slot: Slot) -> (first: Peer, others: [Peer])? {
    guard let layout, layout.isReplicated else { return owner(of: slot).map { ($0, []) } }
    // A voter with this node's name is a previous disk, which is gone.
    var owners = layout.view(of: slot).voters.compactMap { memberPeers[$0] }.filter { $0.name != nodeName }
    // Prefer a disk of this host, which saves one transfer over the network.
    if let near = owners.firstIndex(where: { $0.diskNumber > 0 && $0.host == hostName }) {
      owners.insert(owners.remove(at: near), at: 0)
    }
    return owners.first.map { ($0, Array(owners.dropFirst())) }
  }

  /// Returns the name of the slot's first owner; nil if this node is an owner itself.
  package func otherOwner(of slot: Slot) -> String? {
    if let layout {
      let view = layout.view(of: slot)
      if let own = ownMember, view.hasVoter(own) { return nil }
      return layout.coordinator(of: slot).name
    }
    guard let owner = owner(of: slot), !owns(slot) else { return nil }
    return owner.name
  }

  /// Returns the epoch of a slot with a single owner, by which two nodes check that they mean the same owner. Returns
  /// nil if the slot has several voters or there is no layout.
  package func epoch(ofOneOwned slot: Slot) -> UInt64? {
    guard let ownership = layout?.ownership(slot.group), !ownership.isShared else { return nil }
    return ownership.epoch
  }

  /// Decides where a request for a key of `slot` is served. A relayed request is never relayed again, so differing
  /// configurations cannot cause a loop.
  package func route(_ slot: Slot, relayedBy mark: RelayMark?, about subject: @autoclosure () -> String) -> Route {
    if let mark {
      if isBehind(mark) { return .behind(mark.node) }
      if let failure = disagreement(with: mark, about: subject()) { return .refused(failure) }
    }
    guard let layout else {
      if peers.count <= 1 || isStandalone && mark == nil { return .own(.standalone) }
      return .refused(Failure(.unavailable, "\(subject()): \(nodeName) has no layout yet"))
    }
    if isGivenUp, !layout.isReplicated, layout.coordinator(of: slot).disk == ownDisk {
      return .refused(
        Failure(.unavailable, "\(subject()): \(nodeName), which answered for the key, was given up with what it has"))
    }
    if owns(slot) { return .own(layout.ownership(slot.group)) }
    guard let (owner, others) = owners(of: slot) else {
      let name = layout.coordinator(of: slot).name
      return .refused(
        Failure(.unavailable, "\(subject()): \(name) answers for the key, and \(nodeName) does not know its address"))
    }
    if owner.name == nodeName { return .refused(lostDiskFailure(mark != nil, about: subject())) }
    guard let mark else { return .peer(owner, others: others) }
    return .refused(
      Failure(
        .misdirected,
        "\(subject()): \(mark.node) takes \(nodeName) for the owner, but it is \(owner.name); their layouts differ"))
  }

  /// Returns the error for a key whose only copy is on this host's previous disk.
  private func lostDiskFailure(_ isRelayed: Bool, about subject: String) -> Failure {
    Failure(
      isRelayed ? .misdirected : .unavailable,
      "\(subject): \(nodeName) has another disk than before, and the value's only copy was on that: mount it, or give up "
        + "what was on it (kvctl layout force --accept-loss \(nodeName))")
  }

  /// Returns whether the sender of `mark` uses a later layout than this node.
  package func isBehind(_ mark: RelayMark) -> Bool {
    guard let other = mark.layout else { return false }
    guard let own = relayMark.layout else { return true }
    return other.cluster == own.cluster && other.version > own.version
  }

  /// Returns the error for a sender that has a different peer list or belongs to another cluster; nil if both nodes
  /// agree. The peer lists are not compared if both nodes have a layout.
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

  /// Returns the error for a sender that requests this node's part of a listing but assigns keys differently, so that
  /// some keys would be missing; nil if both nodes agree.
  package func listingDisagreement(with mark: RelayMark) -> Failure? {
    if let failure = disagreement(with: mark, about: "LIST") { return failure }
    guard let own = layout?.version, let other = mark.layout?.version, own != other else { return nil }
    return Failure(.misdirected, "LIST: \(mark.node) and \(nodeName) have different layouts, \(other) and \(own)")
  }

  private static func hexDigits(_ byte: UInt8) -> String { (byte < 16 ? "0" : "") + String(byte, radix: 16) }
}
