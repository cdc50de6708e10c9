import KVCluster
import KVCore

/// The host that is responsible for a key, together with the key's other owners.
struct KeyOwner: Sendable {
  /// Another owner of the key.
  struct OtherOwner: Sendable {
    let name: String
    let address: String?

    var description: String { KeyOwner.description(name, address) }
  }

  let name: String
  /// The owner's address, or nil if no node knows it.
  let address: String?
  /// The key's other owners, in order. While values move, this includes the future owners.
  var others: [OtherOwner] = []
  /// The `MemberName` of each copy's disk, if some host has several.
  var disks: [String] = []
  /// The version of the layout that names these owners, or nil if they were derived from the peer list.
  var version: UInt64?

  /// The name and address, such as `node2 (192.0.2.12:7776)`.
  var description: String { Self.description(name, address) }

  private static func description(_ name: String, _ address: String?) -> String {
    address.map { "\(name) (\($0))" } ?? name
  }

  /// Queries all nodes and returns the owner according to the newest layout, or according to the peer list if there is
  /// no layout.
  static func find(_ key: Key, _ nodes: Nodes) async -> KeyOwner? {
    let reports = await nodes.mapConcurrently { endpoint in try? await LayoutClient.report(of: endpoint, nodes) }
    let newest = reports.compactMap { $0 }.max { $0.layout?.version ?? 0 < $1.layout?.version ?? 0 }
    if let owner = newest.flatMap({ KeyOwner(key, $0) }) ?? fromPeerList(key, nodes) { return owner }
    // The only node that was named may be a standalone node, which owns every key.
    guard reports.count == 1, let newest, newest.hosts.allSatisfy({ $0.desired.names.count <= 1 }) else { return nil }
    return KeyOwner(Peer(name: newest.node, address: nodes.all[0].address))
  }

  /// Returns the owner according to a single node, which has just responded to another request.
  static func find(_ key: Key, at endpoint: Endpoint, _ nodes: Nodes) async -> KeyOwner? {
    let report = try? await LayoutClient.report(of: endpoint, nodes)
    return report.flatMap { KeyOwner(key, $0) } ?? fromPeerList(key, nodes)
  }

  private init?(_ key: Key, _ report: LayoutReport) {
    guard let layout = report.layout else { return nil }
    let names = layout.coordinators(of: key.slot).map(\.host)
    name = names.first ?? layout.coordinator(of: key.slot).host
    if layout.lists.contains(where: \.hasDisks) { disks = layout.coordinators(of: key.slot).map(\.name) }
    address = report.address(of: name)
    version = layout.version
    // A host appears twice while one of its disks is being replaced.
    for other in names where other != name && !others.contains(where: { $0.name == other }) {
      others.append(OtherOwner(name: other, address: report.address(of: other)))
    }
  }

  private init(_ peer: Peer) { (name, address) = (peer.name, "\(peer.address)") }

  private static func fromPeerList(_ key: Key, _ nodes: Nodes) -> KeyOwner? {
    if let owner = nodes.owner(of: key) { return KeyOwner(owner) }
    // Without peers, the one node owns every key.
    guard !nodes.hasExplicitEndpoints, let only = nodes.all.first else { return nil }
    return KeyOwner(Peer(name: nodes.configuration.nodeName, address: only.address))
  }
}
