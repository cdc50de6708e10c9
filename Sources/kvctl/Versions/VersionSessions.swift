import KVCore
import KVHTTP
import KVS3

/// Finds the session of the temporary access key that wrote a version. Listings do not contain it, so each version
/// costs one request.
struct VersionSessions {
  let nodes: Nodes
  let connections: ConnectionCache

  /// Returns `parent/session`. Nil for a version of a permanent key, a delete marker, or a version that is gone.
  func session(of version: KeyVersion) async throws(CommandError) -> String? {
    guard let writer = version.writer, !version.isMarker, !version.isDamaged else { return nil }
    let subject = "STAT \(version.key)"
    let fields = try await connections.withConnection(nodes.candidates(for: version.key), subject: subject) {
      (connection) async throws(CommandError) -> HTTPFields in
      let answer = try await connection.sendRequest(.readRequest(.head, version.key, version.name))
      guard answer.status == 200 || answer.status == 404 else {
        throw try await connection.failure(answer, method: "HEAD")
      }
      return answer.fields
    }
    let names = S3Properties(decoding: fields[ValueFields.s3Name] ?? "").session?.split(separator: "/") ?? []
    // Another access key may have copied the value with its metadata, as kvctl undo does.
    guard names.count == 2, VersionWriter(tokenName: String(names[0])).description == writer else { return nil }
    return names.joined(separator: "/")
  }
}
