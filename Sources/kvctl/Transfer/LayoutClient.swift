import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// The requests by which kvctl reads the layout from nodes and sends them admin commands.
enum LayoutClient {
  private static let commandResponseBytesMax = 4096

  /// Returns the layout report of the first reachable node.
  static func report(_ nodes: Nodes) async throws(CommandError) -> LayoutReport {
    try await report(
      NodeConnection.open(nodes.candidates, nodes.configuration.limits.withShortTimeout, subject: "LAYOUT"))
  }

  /// Returns the layout report of one node.
  static func report(of endpoint: Endpoint, _ nodes: Nodes) async throws(CommandError) -> LayoutReport {
    try await report(NodeConnection.open([endpoint], nodes.configuration.limits.withShortTimeout, subject: "LAYOUT"))
  }

  /// Requests the layout report over an open connection.
  static func report(_ connection: NodeConnection) async throws(CommandError) -> LayoutReport {
    let text = try await connection.fetchBody(
      LayoutRequest.head(to: connection.endpoint.address), bytesMax: LayoutReport.writtenBytesMax)
    do throws(ByteReader.Malformed) { return try LayoutReport(text) } catch {
      throw CommandError(.failure, "LAYOUT: \(connection.endpoint) answered with no layout: \(error)")
    }
  }

  /// Returns the first reachable node's report and its layout. Throws if that node has no layout.
  static func layout(_ nodes: Nodes) async throws(CommandError) -> (report: LayoutReport, layout: Layout) {
    let report = try await report(nodes)
    guard let layout = report.layout else {
      throw CommandError(.failure, "LAYOUT: \(report.node) has none: \(report.progress ?? "it has no peers")")
    }
    return (report, layout)
  }

  /// Sends a command to the admin port of this host's node, and returns the first line of the response.
  static func sendCommand(
    _ name: String, about topic: String = "layout", _ parameters: [(String, String)],
    _ connectionOptions: Endpoint.ConnectionOptions,
    _ configuration: Configuration
  ) async throws(CommandError) -> String {
    let query = parameters.map { "\($0)=" + String(decoding: PercentCoding.encode(Array($1.utf8)), as: UTF8.self) }
    let endpoint = adminPort(configuration, connectionOptions)
    let connection = try await NodeConnection.open([endpoint], configuration.limits, subject: topic.uppercased())
    let head = HTTPRequestHead(
      method: "POST",
      target: HTTPTarget(
        key: Array("\(topic)/\(name)".utf8), query: query.isEmpty ? nil : Array(query.joined(separator: "&").utf8)),
      fields: ["Kvnode-Order": name, "Content-Length": "0"])
    let answer = try await connection.sendRequest(head)
    guard answer.status == 200 else { throw try await connection.failure(answer, method: "POST") }
    let text = try await connection.receiveText(answer, method: "POST", bytesMax: commandResponseBytesMax)
    return PrintableText.sanitize(text.prefix { $0 != UInt8(ascii: "\n") })
  }

  /// Returns the endpoint of the admin port. Any local user can listen on that port while the node is stopped, so an
  /// access key that kvctl found by itself is sent only to a node that presents this host's certificate.
  private static func adminPort(_ configuration: Configuration, _ connectionOptions: Endpoint.ConnectionOptions)
    -> Endpoint
  {
    let address = adminAddress(configuration)
    guard configuration.access.adminRequiresTokens else { return Endpoint(address) }
    guard connectionOptions.isTokenFound else {
      return Endpoint(
        address, Endpoint.ConnectionOptions(token: connectionOptions.token, needsRoot: connectionOptions.needsRoot))
    }
    var endpoint = Endpoint(address, connectionOptions)
    if !configuration.peers.isEmpty {
      let listed = configuration.peers.first { $0.name == configuration.nodeName }
      endpoint.certifiedHost = listed?.address.host ?? .name(configuration.nodeName.lowercased())
    }
    return endpoint
  }

  private static func adminAddress(_ configuration: Configuration) -> PeerAddress {
    switch configuration.adminListen {
    case .address(let address, let port) where !address.isUnspecified:
      PeerAddress(host: .address(address), port: port)
    case .address(_, let port), .port(let port): PeerAddress(host: .address(.v4(0x7f00_0001)), port: port)
    }
  }
}
