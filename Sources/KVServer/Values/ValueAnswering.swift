import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Executes the node's internal requests, such as those of the S3 gateway. They are neither counted nor authorized,
/// because the client's original request already was.
protocol ValueAnswering: Sendable {
  var current: CurrentCluster { get }

  /// Executes a request under the current layout.
  nonisolated(nonsending) func answer(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer
}

extension ValueService: ValueAnswering {
  nonisolated(nonsending) func answer(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer
  {
    let cluster = current.value
    return try await answer(request, cluster.route(request), cluster, &body)
  }
}

extension ValueAnswering {
  /// Returns the head of a key's value, including its blob ID, or nil if the key has no value. If `consistency` is nil,
  /// the node's setting applies.
  func head(_ key: Key, consistency: ReadConsistency? = nil) async throws(ExchangeError) -> ValueHead? {
    var request = ValueRequest(.head, key)
    (request.consistency, request.options.isInternal) = (consistency, true)
    guard case .value(let head)? = try await answerIfPresent(request)?.response else { return nil }
    return head
  }

  /// Deletes a value. Returns false if the key had no value.
  @discardableResult
  func delete(_ key: Key, if preconditions: Preconditions = Preconditions()) async throws(ExchangeError) -> Bool {
    var request = ValueRequest(.delete, key)
    request.preconditions = preconditions
    guard let answer = try await answerIfPresent(request) else { return false }
    guard case .deleted(_, let existed, _) = answer.response else { return true }
    return existed
  }

  /// Executes a request without a body. Returns nil if the key has no value.
  func answerIfPresent(_ request: ValueRequest) async throws(ExchangeError) -> Answer? {
    do throws(ExchangeError) { return try await answer(request) } catch {
      guard error.kind == .notFound else { throw error }
      return nil
    }
  }

  /// Executes a request whose body is in memory.
  nonisolated(nonsending) func answer(_ request: ValueRequest, bytes: [UInt8] = []) async throws(ExchangeError)
    -> Answer
  {
    var request = request
    if request.operation == .put { (request.body, request.valueBytes) = (.length(bytes.count), bytes.count) }
    var body = RequestBody(of: bytes)
    return try await answer(request, &body)
  }

  /// Stores the value that `next` supplies. `next` is called only once the owners are ready for the bytes, and nothing
  /// is stored if it fails.
  func put(_ request: ValueRequest, from next: RequestBody.Supplier) async throws(ExchangeError) -> Response {
    try await RequestBody.supplied(by: next) { body throws(ExchangeError) in try await answer(request, &body).response }
  }
}

extension Array where Element: Sendable {
  /// The number of requests in flight at a time. Each spends most of its time waiting for a disk.
  private static var requestsAtOnce: Int { 8 }

  /// Runs `request` for each element, a few at a time, and returns all results.
  func requestEach<Outcome: Sendable>(
    _ request: @escaping @Sendable (Element) async throws(ExchangeError) -> Outcome
  ) async -> [Result<Outcome, ExchangeError>] {
    await concurrentMap(atOnce: Self.requestsAtOnce, on: .current) { item in
      await Result(of: { () async throws(ExchangeError) in try await request(item) })
    }
  }
}

extension ExchangeError {
  /// The kind of failure to report to the client, or nil if the error is not a refusal.
  var kind: Failure.Kind? { if case .refused(let failure) = self { failure.kind } else { nil } }

  var reason: String {
    switch self {
    case .refused(let failure), .staleLayout(let failure): failure.message
    case .broken(let reason): reason
    }
  }
}
