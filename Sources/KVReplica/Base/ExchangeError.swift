import KVCluster
import KVCore
import KVLinux
import KVDialect
import KVStore
import KVWire

/// The reason why a request was not served. The cases differ in what can still be sent to the client.
package enum ExchangeError: Error {
  /// No byte of a response has been sent, so the failure is reported to the client.
  case refused(Failure)
  /// The request met a `StaleLayout` before its body was read. `retryingIfStale` retries it, and reports this failure
  /// if the retries do not succeed.
  case staleLayout(Failure)
  /// A response has already begun, or the client has disconnected, so the connection is reset.
  case broken(reason: String)

  /// Creates the error for a request body that could not be received completely.
  package init(_ error: BodyError, receiving subject: String) {
    switch error {
    case .stream(.timedOut):
      self = .refused(Failure(.timedOut, "\(subject): no byte came for too long (IdleTimeout=)"))
    case .stream(let error): self = .broken(reason: "\(error)")
    case .truncated: self = .broken(reason: "the client closed the connection amid the value")
    case .malformed(let error): self = .refused(Failure(error))
    }
  }
}

/// Runs a check, and converts its failure into an error that is reported to the client.
package func mappingFailures<Result>(_ check: () throws(Failure) -> Result) throws(ExchangeError) -> Result {
  do throws(Failure) { return try check() } catch { throw .refused(error) }
}

/// Runs a call to the store, and converts its error into the failure response for `request`.
package func mappingStoreErrors<Result: ~Copyable>(
  _ request: ValueRequest, _ call: () throws(StoreError) -> Result
) throws(ExchangeError) -> Result {
  do throws(StoreError) { return try call() } catch { throw .refused(error.failure(request.operation, request.key)) }
}

/// Runs an asynchronous call to the store, and converts its error into the failure response for `request`.
package func mappingStoreErrors<Result: ~Copyable>(
  _ request: ValueRequest, _ call: () async throws(StoreError) -> Result
) async throws(ExchangeError) -> Result {
  do throws(StoreError) { return try await call() } catch {
    throw .refused(error.failure(request.operation, request.key))
  }
}
