import KVCore
import KVDialect
import KVHTTP

/// Deletes a value.
struct Deletion {
  let key: Key
  /// The key must have the value with this tag.
  var entityTag: EntityTag?
  /// The version to remove for good.
  var version: VersionName?

  private var head: HTTPRequestHead {
    if let version { return VersionRequest.remove(key, version).head }
    var head = HTTPRequestHead(method: "DELETE", target: HTTPTarget(key: key.bytes))
    if let entityTag { head.fields.append("If-Match", entityTag.matchField) }
    return head
  }

  /// Deletes it over connections that are kept. False if there was nothing to delete: that may be its own doing, where
  /// a connection broke before the answer.
  func run(_ nodes: Nodes, _ connections: ConnectionCache) async throws(CommandError) -> Bool {
    let (candidates, subject) = (nodes.candidates(for: key), "DEL \(key)")
    do throws(CommandError) {
      return try await connections.with(candidates, subject: subject) { connection async throws(CommandError) in
        try await run(over: connection)
      }
    } catch {
      // A key without a value fails the condition too.
      guard error.status == .preconditionFailed else { throw error }
      let status = try await connections.with(candidates, subject: subject) { connection async throws(CommandError) in
        try await connection.ask(HTTPRequestHead(method: "HEAD", target: head.target)).status
      }
      guard status == 404 else { throw error }
      return false
    }
  }

  /// Deletes it. False if there was nothing to delete.
  func run(over connection: NodeConnection) async throws(CommandError) -> Bool {
    let answer = try await connection.ask(head)
    guard answer.status == 204 || answer.status == 404 else {
      throw try await connection.failure(answer, method: "DELETE")
    }
    _ = try await connection.receiveText(answer, method: "DELETE", bytesMax: PeerProtocol.errorTextBytesMax)
    return answer.status == 204
  }
}
