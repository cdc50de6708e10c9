import KVCore
import KVDialect
import KVHTTP

/// A value as a listing tells of it. All but the key may be unknown.
struct ListedValue: Equatable, Sendable {
  let key: [UInt8]
  var byteCount: Int?
  var entityTag: EntityTag?
  /// When it was stored, as `2026-11-28T20:22:58Z`.
  var time: String?
  /// Whether too few of the key's hosts answer to decide what its value is. A GET fails until they do.
  var isUndecided = false
  /// Whether the value is known to be damaged. A GET fails until it is stored again.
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

/// Goes through the values of the cluster whose keys have a prefix, page by page. It belongs to one task.
final class KeyListing {
  /// What came on a page.
  struct Part: Sendable {
    /// The values in byte order of their keys.
    var values: [ListedValue] = []
    /// What several keys begin with that are not listed one by one.
    var prefixes: [[UInt8]] = []
  }

  /// How many values a page has at most.
  static let pageValuesMax = 10_000

  /// The nodes whose values are not all listed.
  private var missing: Set<String> = []
  private var request: ListRequest
  private let nodes: Nodes
  private let connections: ConnectionCache
  private let retries: Retries
  private let mayLack: Bool
  private var valuesLeft: Int
  private var lastKey: [UInt8]?
  private var isOver = false

  /// A page that lacks values makes it fail, unless it `mayLack` some: then `checkWhole` is to be called in the end.
  init(
    _ request: ListRequest, _ nodes: Nodes, retries: Retries = .none, valuesMax: Int = .max, mayLack: Bool = false
  ) {
    self.mayLack = mayLack
    self.request = request
    self.request.format = .lines
    self.nodes = nodes
    self.retries = retries
    connections = ConnectionCache(nodes)
    valuesLeft = valuesMax
  }

  /// The next part, or nil after the last.
  func next() async throws(CommandError) -> Part? {
    guard !isOver, valuesLeft > 0 else { return nil }
    request.limit = min(valuesLeft, Self.pageValuesMax)
    let page = try await ask(request)
    missing.formUnion(page.missing)
    if !mayLack { try checkWhole() }
    var part = Part()
    for entry in page.entries {
      switch entry {
      case .value(let value): part.values.append(ListedValue(value))
      case .group(let prefix): part.prefixes.append(prefix)
      }
    }
    try check(part, page.next)
    valuesLeft -= part.values.count
    if let next = page.next { request.from = next }
    isOver = page.next == nil
    return part
  }

  /// How many values there are from here on, and their bytes.
  func total(_ progress: ProgressBar, where counts: (ListedValue) -> Bool = { _ in true }) async throws(CommandError)
    -> (values: Int, bytes: Int)
  {
    var sum = (values: 0, bytes: 0)
    while let part = try await next() {
      let values = part.values.filter(counts)
      let bytes = values.reduce(0) { $0 + ($1.byteCount ?? 0) }
      sum = (sum.values + values.count, sum.bytes + bytes)
      progress.label = "LIST \(Quantity.values(sum.values))"
      progress.moved(bytes)
    }
    return sum
  }

  /// Fails if values were missing so far.
  func checkWhole() throws(CommandError) {
    guard !missing.isEmpty else { return }
    let names = missing.sorted().joined(separator: ", ")
    throw CommandError(
      .unreachable, "LIST: the listing is incomplete: \(names) did not answer or cannot read all values (kvctl status)")
  }

  private func ask(_ request: ListRequest) async throws(CommandError) -> ListPage {
    try await retries.run { () async throws(CommandError) -> ListPage in
      try await connections.with(nodes.candidates, subject: "LIST") {
        (connection) async throws(CommandError) -> ListPage in
        try await connection.page(request)
      }
    }
  }

  /// A command that compares a listing with something relies on its order; and one that goes back would never end.
  private func check(_ part: Part, _ next: [UInt8]?) throws(CommandError) {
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
  /// A page of a listing. The request asks for lines.
  func page(_ request: ListRequest) async throws(CommandError) -> ListPage {
    let text = try await text(request.head(), bytesMax: ListPage.writtenBytesMax)
    do throws(HTTPSyntaxError) {
      return try ListPage(parsing: text)
    } catch {
      throw CommandError(.failure, "\(subject): \(endpoint): \(error)")
    }
  }
}

extension Key {
  /// A key that a listing has.
  init(listed bytes: [UInt8]) throws(CommandError) {
    do throws(KeyError) { self = try Key(bytes) } catch { throw CommandError(.failure, "LIST: \(error)") }
  }
}
