import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire

extension Client {
  /// How long a client waits for its answer, or for word that it takes longer.
  private static let progressInterval = Duration.seconds(5)

  /// `send` for exchanges.
  nonisolated(nonsending) mutating func answer(_ response: Response, value: [UInt8]? = nil) async throws(ExchangeError)
  {
    do throws(StreamError) {
      try await send(response, value: value)
    } catch {
      throw .broken(reason: "the client does not take the answer: \(error)")
    }
  }

  /// Does work that may take long, and tells the client now and then that it goes on. It is done to its end although the client has
  /// left, as any PUT whose bytes have come.
  mutating func keepInformed<Outcome: Sendable>(
    during work: @escaping @Sendable () async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    let end = Mailbox<Void>()
    async let outcome = Self.result(of: work, telling: end)
    while case .timedOut = await end.next(until: .after(Self.progressInterval)) { try? await sendProgress() }
    return try await outcome.get()
  }

  private static func result<Outcome>(
    of work: () async throws(ExchangeError) -> Outcome, telling end: Mailbox<Void>
  ) async -> Result<Outcome, ExchangeError> {
    defer { end.put(()) }
    return await Result(of: work)
  }
}
