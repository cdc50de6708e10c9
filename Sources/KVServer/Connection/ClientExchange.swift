import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire

extension Client {
  /// Calls `send`, and converts a failure into an `ExchangeError`.
  nonisolated(nonsending) mutating func answer(_ response: Response, value: [UInt8]? = nil) async throws(ExchangeError)
  {
    do throws(StreamError) {
      try await send(response, value: value)
    } catch {
      throw .broken(reason: "the client does not take the answer: \(error)")
    }
  }

  /// Runs work that may take long, and periodically notifies the client that it is still in progress.
  mutating func keepInformed<Outcome: Sendable>(
    during work: @escaping LongWork<Outcome>
  ) async throws(ExchangeError) -> Outcome {
    try await finish(work) { try? await sendProgress() }
  }
}

extension RequestBody {
  /// Runs work that may take long. A client that expects interim responses is periodically notified that the work is
  /// still in progress.
  func keepInformed<Outcome: Sendable>(
    if isExpected: Bool, during work: @escaping LongWork<Outcome>
  ) async throws(ExchangeError) -> Outcome {
    try await finish(work) { if isExpected { try? await sendProgress() } }
  }
}

typealias LongWork<Outcome> = @Sendable () async throws(ExchangeError) -> Outcome

/// Runs the work to completion and calls `tell` every few seconds. The work continues even if the client has left, as
/// does any PUT whose bytes have arrived.
private func finish<Outcome: Sendable>(
  _ work: @escaping LongWork<Outcome>, telling tell: () async -> Void
) async throws(ExchangeError) -> Outcome {
  let end = Mailbox<Void>()
  async let outcome = result(of: work, telling: end)
  while case .timedOut = await end.next(until: .after(.seconds(5))) { await tell() }
  return try await outcome.get()
}

private func result<Outcome>(
  of work: () async throws(ExchangeError) -> Outcome, telling end: Mailbox<Void>
) async -> Result<Outcome, ExchangeError> {
  defer { end.put(()) }
  return await Result(of: work)
}
