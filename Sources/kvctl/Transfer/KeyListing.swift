import KVCore
import KVDialect
import KVHTTP

/// One value in a listing. Everything except the key may be unknown.
struct ListedValue: Equatable, Sendable {
  let key: [UInt8]
  var byteCount: Int?
  var entityTag: EntityTag?
  /// The time at which the value was stored, in the form `2026-11-28T20:22:58Z`.
  var time: String?
  /// Whether too few of the key's hosts respond to determine its value. A GET fails until enough of them do.
  var isUndecided = false
  /// Whether the value is known to be damaged. A GET fails until the value is stored again.
  var isDamaged = false
}

extension ListedValue {
  init(_ value: KVCore.ListedValue) {
    self.init(
      key: value.key, byteCount: value.byteCount,
      entityTag: value.checksum.flatMap { EntityTag(argument: $0.entityTag) }, time: value.modifiedAt.timestamp,
      isUndecided: value.isUndecided, isDamaged: value.isDamaged)
  }
}

/// Iterates, page by page, over the cluster's values whose keys have a given prefix. An instance must be used by only
/// one task.
final class KeyListing {
  /// The entries of one page.
  struct Page: Sendable {
    /// The values in byte order of their keys.
    var values: [ListedValue] = []
    /// The common prefixes, each of which stands for keys that are not listed individually.
    var prefixes: [[UInt8]] = []
  }

  /// The maximum number of values on a page.
  static let pageValuesMax = 10_000

  /// The names of the nodes whose values are missing from the listing, wholly or in part.
  private var missingNodes: Set<String> = []
  private var request: ListRequest
  private let nodes: Nodes
  private let connections: ConnectionCache
  private let retries: Retries
  private let allowsIncomplete: Bool
  private var valuesLeft: Int
  private var lastKey: [UInt8]?
  private var isFinished = false

  /// Creates a listing that fails at the first incomplete page. If `allowsIncomplete` is true, incomplete pages are
  /// accepted, and the caller must call `checkComplete` at the end.
  init(
    _ request: ListRequest, _ nodes: Nodes, retries: Retries = .none, valuesMax: Int = .max,
    allowsIncomplete: Bool = false
  ) {
    self.allowsIncomplete = allowsIncomplete
    self.request = request
    self.request.format = .lines
    self.nodes = nodes
    self.retries = retries
    connections = ConnectionCache(nodes)
    valuesLeft = valuesMax
  }

  /// Returns the next page, or nil after the last page.
  func next() async throws(CommandError) -> Page? {
    guard !isFinished, valuesLeft > 0 else { return nil }
    request.limit = min(valuesLeft, Self.pageValuesMax)
    let page = try await requestPage(request)
    missingNodes.formUnion(page.missingNodes)
    if !allowsIncomplete { try checkComplete() }
    var part = Page()
    for entry in page.entries {
      switch entry {
      case .value(let value): part.values.append(ListedValue(value))
      case .group(let prefix): part.prefixes.append(prefix)
      }
    }
    try check(part, page.next)
    valuesLeft -= part.values.count
    if let next = page.next { request.from = next }
    isFinished = page.next == nil
    return part
  }

  /// Consumes the rest of the listing, and returns the number and total size of the values that `counts` accepts.
  func total(_ progress: ProgressBar, where counts: (ListedValue) -> Bool = { _ in true }) async throws(CommandError)
    -> (values: Int, bytes: Int)
  {
    var sum = (values: 0, bytes: 0)
    while let part = try await next() {
      let values = part.values.filter(counts)
      let bytes = values.reduce(0) { $0 + ($1.byteCount ?? 0) }
      sum = (sum.values + values.count, sum.bytes + bytes)
      progress.label = "LIST \(Quantity.values(sum.values))"
      progress.addTransferredBytes(bytes)
    }
    return sum
  }

  /// Throws if any page so far was incomplete.
  func checkComplete() throws(CommandError) {
    guard !missingNodes.isEmpty else { return }
    let names = missingNodes.sorted().joined(separator: ", ")
    throw CommandError(
      .unreachable, "LIST: the listing is incomplete: \(names) did not answer or cannot read all values (kvctl status)")
  }

  private func requestPage(_ request: ListRequest) async throws(CommandError) -> ListPage {
    try await retries.run { () async throws(CommandError) -> ListPage in
      try await connections.withConnection(nodes.candidates, subject: "LIST") {
        (connection) async throws(CommandError) -> ListPage in
        try await connection.page(request)
      }
    }
  }

  /// Checks that keys ascend and that the listing advances. Commands that compare listings rely on the order, and a
  /// listing that went backwards would never end.
  private func check(_ part: Page, _ next: [UInt8]?) throws(CommandError) {
    for value in part.values {
      if let lastKey, !lastKey.lexicographicallyPrecedes(value.key) {
        throw CommandError(.failure, "LIST: the keys are not in order: \(PrintableText.escape(value.key))")
      }
      lastKey = value.key
    }
    if let next, !request.from.lexicographicallyPrecedes(next) {
      throw CommandError(.failure, "LIST: the listing makes no progress: a page repeats the one before")
    }
  }
}

extension NodeConnection {
  /// Fetches one page of a listing. The request's format must be `.lines`.
  func page(_ request: ListRequest) async throws(CommandError) -> ListPage {
    let text = try await fetchBody(request.head(), bytesMax: ListPage.encodedBytesMax)
    do throws(HTTPSyntaxError) {
      return try ListPage(parsing: text)
    } catch {
      throw CommandError(.failure, "\(subject): \(endpoint): \(error)")
    }
  }
}

extension Key {
  /// Creates a key from the bytes of a listing entry.
  init(listed bytes: [UInt8]) throws(CommandError) {
    do throws(KeyError) { self = try Key(bytes) } catch { throw CommandError(.failure, "LIST: \(error)") }
  }
}
