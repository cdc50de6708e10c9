import KVCore
import KVHTTP
import Synchronization

/// The idle connections of one task, kept for its next request to the same nodes.
final class ConnectionCache {
  private let nodes: Nodes
  private var idle: [PeerAddress: NodeConnection] = [:]

  init(_ nodes: Nodes) {
    self.nodes = nodes
  }

  /// Runs `ask` on a connection to the first reachable candidate. If a cached connection turns out to be
  /// closed, `ask` runs once more on a new connection, so the request must be idempotent.
  func withConnection<Result>(
    _ candidates: [Endpoint], subject: String, _ ask: (NodeConnection) async throws(CommandError) -> Result
  ) async throws(CommandError) -> Result {
    let candidates = UnresponsiveNodes.responsiveFirst(of: candidates)
    if let address = candidates.first?.address, let kept = idle.removeValue(forKey: address) {
      kept.subject = subject
      do throws(CommandError) {
        let result = try await ask(kept)
        cacheIfReusable(kept, address)
        return result
      } catch {
        guard error.status == .unreachable else {
          if error.status != .failure { cacheIfReusable(kept, address) }
          throw error
        }
      }
    }
    let connection = try await NodeConnection.open(candidates, nodes.configuration.limits, subject: subject)
    let result = try await ask(connection)
    if let first = candidates.first, connection.endpoint == first { cacheIfReusable(connection, first.address) }
    return result
  }

  /// Sends a request like `withConnection`, and returns the connection so that the caller can stream the response body.
  /// The connection is reused only if the caller passes it to `returnForReuse` after reading the whole body.
  func sendRequest(_ candidates: [Endpoint], subject: String, _ head: HTTPRequestHead, _ body: [UInt8] = [])
    async throws(CommandError) -> (NodeConnection, HTTPResponseHead)
  {
    let (connection, answer) = try await withConnection(candidates, subject: subject) {
      connection async throws(CommandError) in
      (connection, try await connection.sendRequest(head, body))
    }
    idle[connection.endpoint.address] = nil
    return (connection, answer)
  }

  func returnForReuse(_ connection: NodeConnection) { cacheIfReusable(connection, connection.endpoint.address) }

  private func cacheIfReusable(_ connection: NodeConnection, _ address: PeerAddress) {
    if connection.isReusable { idle[address] = connection }
  }
}

/// The nodes that have failed to respond to this process. They are tried last from then on, so that each costs only one
/// timeout.
enum UnresponsiveNodes {
  private static let addresses = Mutex<Set<PeerAddress>>([])

  static func add(_ endpoint: Endpoint) { addresses.withLock { _ = $0.insert(endpoint.address) } }

  /// Returns `candidates` with the unresponsive nodes moved to the end.
  static func responsiveFirst(of candidates: [Endpoint]) -> [Endpoint] {
    let silent = addresses.withLock { $0 }
    guard !silent.isEmpty, candidates.count > 1 else { return candidates }
    return candidates.filter { !silent.contains($0.address) } + candidates.filter { silent.contains($0.address) }
  }
}
