import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire

extension Client {
  /// `send` for exchanges.
  nonisolated(nonsending) mutating func answer(_ response: Response, value: [UInt8]? = nil) async throws(ExchangeError)
  {
    do throws(StreamError) {
      try await send(response, value: value)
    } catch {
      throw .broken(reason: "the client does not take the answer: \(error)")
    }
  }

  /// Does work that may take long, and tells the client now and then that it goes on.
  mutating func keepInformed<Outcome: Sendable>(
    during work: @escaping LongWork<Outcome>
  ) async throws(ExchangeError) -> Outcome {
    try await finish(work) { try? await sendProgress() }
  }
}

extension RequestBody {
  /// Does work that may take long. A client that expects interim answers is told now and then that it goes on.
  func keepInformed<Outcome: Sendable>(
    if isExpected: Bool, during work: @escaping LongWork<Outcome>
  ) async throws(ExchangeError) -> Outcome {
    try await finish(work) { if isExpected { try? await sendProgress() } }
  }
}

typealias LongWork<Outcome> = @Sendable () async throws(ExchangeError) -> Outcome

/// Does the work to its end although the client has left, as any PUT whose bytes have come, and calls `tell` every few seconds.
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
