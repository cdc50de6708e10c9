import KVCore
import KVDialect
import KVHTTP

/// A request to delete a key's value, or to remove one of its versions.
struct Deletion {
  let key: Key
  /// If set, the deletion succeeds only if the key's current value has this entity tag.
  var entityTag: EntityTag?
  /// If set, this version is removed permanently.
  var version: VersionName?

  private var head: HTTPRequestHead {
    if let version { return VersionRequest.remove(key, version).head }
    var head = HTTPRequestHead(method: "DELETE", target: HTTPTarget(key: key.bytes))
    if let entityTag { head.fields.append("If-Match", entityTag.field) }
    return head
  }

  /// Performs the deletion over cached connections. Returns false if there was nothing to delete, which also happens if
  /// a first attempt succeeded but its connection broke before the response.
  func run(_ nodes: Nodes, _ connections: ConnectionCache) async throws(CommandError) -> Bool {
    let (candidates, subject) = (nodes.candidates(for: key), "DEL \(key)")
    do throws(CommandError) {
      return try await connections.withConnection(candidates, subject: subject) {
        connection async throws(CommandError) in
        try await run(over: connection)
      }
    } catch {
      // The condition also fails if the key has no value, so check for that case.
      guard error.status == .preconditionFailed else { throw error }
      let status = try await connections.withConnection(candidates, subject: subject) {
        connection async throws(CommandError) in
        try await connection.sendRequest(HTTPRequestHead(method: "HEAD", target: head.target)).status
      }
      guard status == 404 else { throw error }
      return false
    }
  }

  /// Performs the deletion. Returns false if there was nothing to delete.
  func run(over connection: NodeConnection) async throws(CommandError) -> Bool {
    let answer = try await connection.sendRequest(head)
    guard answer.status == 204 || answer.status == 404 else {
      throw try await connection.failure(answer, method: "DELETE")
    }
    _ = try await connection.receiveText(answer, method: "DELETE", bytesMax: PeerProtocol.errorTextBytesMax)
    return answer.status == 204
  }
}
