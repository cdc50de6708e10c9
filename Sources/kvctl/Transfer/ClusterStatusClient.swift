import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// Collects the status of all hosts. The known hosts are queried concurrently, and one of them supplies the status of
/// any others.
struct ClusterStatusClient: Sendable {
  /// Longer than the ten seconds for which a node waits for the other hosts.
  private static let responseTimeout = Duration.seconds(15)
  private static let responseBytesMax = 16 << 20

  let nodes: Nodes
  /// This host's configuration directory, if the request concerns this host's cluster and the user can read the
  /// directory.
  var directory: HostDirectory?

  /// Returns the status of all hosts. The hosts that were queried directly come first, in their given order.
  func report() async -> ClusterReport {
    var report = await collectStatuses()
    report.needsRoot = nodes.connectionOptions.needsRoot
    report.unfinishedCommand = directory.flatMap {
      UnfinishedCommand.problem(in: $0, dataDirectory: nodes.configuration.dataDirectory)
    }
    if directory != nil, nodes.configuration.isManaged {
      report.movedOwnHost = OwnHost.entryWithNewAddress(in: nodes.configuration)
    }
    return report
  }

  private func collectStatuses() async -> ClusterReport {
    let limits = nodes.configuration.limits
    let asked = await nodes.mapConcurrently {
      ClusterReport.Entry(endpoint: $0, answer: await Self.requestStatus(of: $0, limits))
    }
    guard let spokesman = asked.first(where: { $0.status != nil })?.endpoint else {
      return ClusterReport(entries: asked, fingerprint: nodes.fingerprint)
    }
    let layout = try? await LayoutClient.report(of: spokesman, nodes)
    // A configured peer list names all hosts, whereas the nodes named by the user may be only some of them.
    let others = nodes.configuration.peers.isEmpty ? await hosts(as: spokesman) : []
    return ClusterReport(
      entries: Self.merged(asked, others, layout), fingerprint: nodes.fingerprint, layout: layout)
  }

  /// Requests one node's own status. A failure is returned as `.down`.
  static func requestStatus(of endpoint: Endpoint, _ limits: Limits) async -> ClusterReport.Entry.Answer {
    var isSilent = false
    do throws(CommandError) {
      let connection = try await NodeConnection.open([endpoint], limits.withShortTimeout, subject: "STATUS")
      defer { isSilent = connection.hasTimedOut }
      let text = try await connection.fetchBody(StatusRequest.head(to: endpoint.address), bytesMax: NodeStatus.bytesMax)
      do throws(NodeStatusError) {
        return .up(try NodeStatus(parsing: text))
      } catch {
        return .down(reason: "\(endpoint) answered with something that is not a status: \(error.reason)")
      }
    } catch {
      let reason = error.line.subject == nil ? "\(endpoint): \(error.message)" : error.line.reason
      let absence: Problem.Code =
        error.cause == .certificateOutOfDate ? .certificate : isSilent ? .hostSilent : .hostDown
      let code = error.status == .unreachable ? absence : .statusDenied
      return .down(reason: reason, code: code, cause: error.cause)
    }
  }

  /// Returns the status of all hosts as `spokesman` sees them, or an empty array if that request fails.
  private func hosts(as spokesman: Endpoint) async -> [ClusterStatusResponse.Host] {
    var limits = nodes.configuration.limits
    limits.idleTimeout = min(limits.idleTimeout, Self.responseTimeout)
    do {
      let connection = try await NodeConnection.open([spokesman], limits, subject: "STATUS")
      let head = HTTPRequestHead(method: "GET", target: HTTPTarget(key: [], query: Array("cluster".utf8)))
      return try ClusterStatusResponse(parsing: try await connection.fetchBody(head, bytesMax: Self.responseBytesMax))
        .hosts
    } catch {
      return []
    }
  }

  /// Appends the hosts that were not queried directly, and fills in the names of the queried hosts that did not
  /// respond.
  private static func merged(
    _ asked: [ClusterReport.Entry], _ others: [ClusterStatusResponse.Host], _ layout: LayoutReport?
  ) -> [ClusterReport.Entry] {
    // No `??` with an address: Swift 6.3 misaligns the copy of its UInt128 in debug builds, which then crash.
    let peers = others.map { host in
      if let text = layout?.address(of: host.name), let known = try? PeerAddress(parsing: text) {
        return Peer(name: host.name, address: known)
      }
      return Peer(name: host.name, address: PeerAddress(host: .name(host.name)))
    }
    let named = asked.map { entry in
      let address = entry.endpoint.address
      let index =
        peers.map(\.address).firstIndex(of: address) ?? peers.map { .name($0.name) }.firstIndex(of: address.host)
      guard entry.status == nil, let index else { return entry }
      return ClusterReport.Entry(
        endpoint: Endpoint(Peer(name: peers[index].name, address: address)), answer: entry.answer)
    }
    let askedNames = Set(named.map(\.name))
    let askedAddresses = Set(asked.map(\.endpoint.address))
    return named
      + zip(others, peers).compactMap { host, peer in
        guard !askedNames.contains(peer.name), !askedAddresses.contains(peer.address) else { return nil }
        let answer: ClusterReport.Entry.Answer =
          switch host.state {
          case .success(let status): .up(status)
          case .failure(let silence):
            .down(reason: ErrorLine(parsing: silence.reason, about: "STATUS").reason, code: silence.code)
          }
        return ClusterReport.Entry(endpoint: Endpoint(peer), answer: answer)
      }
  }
}

/// The response to `GET /?cluster`: `{"nodes":[…]}`, with each host's status or the reason why it is missing. Other
/// members may follow.
struct ClusterStatusResponse {
  struct Host: Sendable {
    let name: String
    let state: Result<NodeStatus, Unavailability>
  }

  /// The reason why a host's status is unavailable.
  struct Unavailability: Error {
    let reason: String
    var code = Problem.Code.hostDown
  }

  private(set) var hosts: [Host] = []

  init(parsing text: [UInt8]) throws(JSONError) {
    var reader = JSONReader(text)
    try reader.consume(UInt8(ascii: "{"))
    guard try reader.readString() == "nodes" else { throw reader.expected("\"nodes\"") }
    try reader.consume(UInt8(ascii: ":"))
    try reader.consume(UInt8(ascii: "["))
    repeat { hosts.append(try Self.host(&reader)) } while reader.consumeIfNext(UInt8(ascii: ","))
    try reader.consume(UInt8(ascii: "]"))
    while reader.consumeIfNext(UInt8(ascii: ",")) {
      _ = try reader.readString()
      try reader.consume(UInt8(ascii: ":"))
      try reader.skipValue()
    }
    try reader.consume(UInt8(ascii: "}"))
    try reader.finish()
  }

  private static func host(_ reader: inout JSONReader) throws(JSONError) -> Host {
    var (object, name, reason, code) = (JSONObject(), "?", String?.none, Problem.Code.hostDown)
    try reader.consume(UInt8(ascii: "{"))
    repeat {
      let member = try reader.readString()
      try reader.consume(UInt8(ascii: ":"))
      switch try reader.readValue() {
      case .integer(let number): object.add(member, number)
      case .string(let text):
        object.add(member, text)
        if member == "code", text == Problem.Code.hostSilent.rawValue { code = .hostSilent }
        // These strings are printed to a terminal, so they must be sanitized.
        if member == "node" { name = PrintableText.sanitize(text.utf8) }
        if member == "error" { reason = PrintableText.sanitize(text.utf8) }
      }
    } while reader.consumeIfNext(UInt8(ascii: ","))
    try reader.consume(UInt8(ascii: "}"))
    if let reason { return Host(name: name, state: .failure(Unavailability(reason: reason, code: code))) }
    do throws(NodeStatusError) {
      return Host(name: name, state: .success(try NodeStatus(parsing: object.bytes)))
    } catch {
      return Host(
        name: name, state: .failure(Unavailability(reason: "\(name) has a malformed status: \(error.reason)")))
    }
  }
}
