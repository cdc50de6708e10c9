import KVCluster
import KVCore
import KVLinux
import KVDialect
import KVStore
import KVWire

/// Why a request was not served. The cases divide by what can still be said to the client.
package enum ExchangeError: Error {
  /// No byte of a response has gone out: the client is told.
  case refused(Failure)
  /// The request met a `StaleLayout` before its body was read: `retryingIfStale` repeats it, and refuses it with this failure if
  /// that does not help.
  case staleLayout(Failure)
  /// A response has begun, or the client is not there any more: the connection is reset.
  case broken(reason: String)

  /// A client's value that could not be received to its end.
  package init(_ error: BodyError, receiving subject: String) {
    switch error {
    case .stream(.timedOut):
      self = .refused(Failure(.timedOut, "\(subject): no byte came for too long (IdleTimeout=)"))
    case .stream(let error): self = .broken(reason: "\(error)")
    case .brokenOff: self = .broken(reason: "the client closed the connection amid the value")
    case .malformed(let error): self = .refused(Failure(error))
    }
  }
}

/// Runs a check whose failure is told to the client.
package func mappingFailures<Result>(_ check: () throws(Failure) -> Result) throws(ExchangeError) -> Result {
  do throws(Failure) { return try check() } catch { throw .refused(error) }
}

/// Runs a call to the store; its failure becomes the answer to the request.
package func mappingStoreErrors<Result: ~Copyable>(
  _ request: ValueRequest, _ call: () throws(StoreError) -> Result
) throws(ExchangeError) -> Result {
  do throws(StoreError) { return try call() } catch { throw .refused(error.failure(request.operation, request.key)) }
}

/// The same of a call that waits.
package func mappingStoreErrors<Result: ~Copyable>(
  _ request: ValueRequest, _ call: () async throws(StoreError) -> Result
) async throws(ExchangeError) -> Result {
  do throws(StoreError) { return try await call() } catch {
    throw .refused(error.failure(request.operation, request.key))
  }
}
