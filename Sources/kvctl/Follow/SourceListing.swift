import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// Iterates, page by page, over the source's objects or versions. An instance must be used by only one task.
final class SourceListing {
  private static let emptyPagesMax = 100_000

  private var request: SourceListRequest?
  private let source: SourceStore
  private let connections: ConnectionCache
  private var previous: [SourceVersion] = []
  private var emptyCount = 0
  /// The request for the last page whose number is a power of two. A listing that loops eventually repeats such a
  /// request.
  private var loopDetectionCheckpoint: (request: SourceListRequest?, pageCount: Int) = (nil, 0)

  init(_ request: SourceListRequest, _ source: SourceStore, _ connections: ConnectionCache) {
    (self.request, self.source, self.connections) = (request, source, connections)
  }

  var hasEnded: Bool { request == nil }

  /// Returns the entries of the next page, which may be empty, or nil after the last page.
  func next() async throws(CommandError) -> [SourceVersion]? {
    guard let request else { return nil }
    let subject = "LIST \(request.bucket)/\(PrintableText.escape(request.prefix))"
    let reply = try await source.sendRequest("GET", request.target, connections, subject: subject)
    guard reply.head.status == 200 else { throw source.failure(reply, subject) }
    let page: SourcePage
    do { page = try SourcePage(try XMLDocument.parse(reply.text), answering: request) } catch {
      throw source.invalidResponseError("\(error)", subject)
    }
    // A page that starts in the middle of a key's versions may repeat some of them, and SeaweedFS lists some twice.
    let known = Set(previous.reversed().prefix { $0.key == previous.last?.key }.map(\.id))
    var fresh: [SourceVersion] = []
    for version in page.versions where version.key != previous.last?.key || !known.contains(version.id) {
      let sameKey = fresh.reversed().prefix { $0.key == version.key }
      if !sameKey.contains(where: { $0.id == version.id && $0.fingerprint == version.fingerprint }) {
        fresh.append(version)
      }
    }
    emptyCount = fresh.isEmpty ? emptyCount + 1 : 0
    let isStuck =
      emptyCount >= Self.emptyPagesMax || !page.versions.isEmpty && page.versions == previous
      || request == loopDetectionCheckpoint.request
    loopDetectionCheckpoint.pageCount += 1
    if loopDetectionCheckpoint.pageCount.nonzeroBitCount == 1 { loopDetectionCheckpoint.request = request }
    guard page.next == nil || !isStuck else {
      throw source.invalidResponseError("the listing makes no progress", subject)
    }
    (self.request, previous) = (page.next, page.versions.isEmpty ? previous : page.versions)
    return fresh
  }
}
