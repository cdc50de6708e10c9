import KVCore
import KVDialect
import KVHTTP

/// Iterates over the versions of a set of keys, ordered by key and then newest first. An instance must be used by only
/// one task.
final class VersionListing {
  /// Enough for a full page of the longest keys and content types, with every byte escaped.
  private static let pageBytesMax = 16 << 20

  private var requests: ArraySlice<VersionListRequest>
  private let nodes: Nodes
  private let connections: ConnectionCache
  private let retries: Retries

  init(_ requests: [VersionListRequest], _ nodes: Nodes, retries: Retries = .none, connections: ConnectionCache? = nil)
  {
    (self.requests, self.nodes, self.retries) = (requests[...], nodes, retries)
    self.connections = connections ?? ConnectionCache(nodes)
  }

  /// Returns the versions of the next page, which may be empty, or nil after the last page.
  func next() async throws(CommandError) -> [KeyVersion]? {
    guard var request = requests.popFirst() else { return nil }
    let page = try await retries.run { () async throws(CommandError) -> KeyVersionPage in
      try await connections.withConnection(nodes.candidates, subject: "VERSIONS") {
        (connection) async throws(CommandError) in
        try await Self.page(request, over: connection)
      }
    }
    if let next = page.next {
      guard request.from < next else {
        throw CommandError(.failure, "VERSIONS: the listing makes no progress: a page repeats the one before")
      }
      request.from = next
      requests.insert(request, at: requests.startIndex)
    }
    return page.versions
  }

  /// Consumes the rest of the listing, and returns the number and total size of the versions that `counts` accepts.
  func total(where counts: (KeyVersion) -> Bool) async throws(CommandError) -> (count: Int, bytes: Int) {
    var sum = (count: 0, bytes: 0)
    while let versions = try await next() {
      for version in versions where counts(version) { sum = (sum.count + 1, sum.bytes &+ version.byteCount) }
    }
    return sum
  }

  private static func page(_ request: VersionListRequest, over connection: NodeConnection) async throws(CommandError)
    -> KeyVersionPage
  {
    let answer = try await connection.sendRequest(VersionRequest.list(request).head)
    guard answer.status == 200 else { throw try await connection.failure(answer, method: "GET") }
    let text = try await connection.receiveText(answer, bytesMax: pageBytesMax)
    do throws(JSONError) { return try KeyVersionPage(parsing: text) } catch {
      throw CommandError(.failure, "VERSIONS: the answer of \(connection.endpoint) cannot be read: \(error)")
    }
  }
}

extension VersionListRequest {
  init(of key: Key) { self.init(prefix: key.bytes, listsExactKeyOnly: true) }
}
