import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// A body that one task of this node writes and another reads, as if a client sent it.
struct BodyPipe {
  typealias Reader<Outcome> = @Sendable (inout RequestBody) async throws(ExchangeError) -> Outcome

  /// How long the reader may take to say whether it wants the body.
  private static let invitationTimeout = Duration.seconds(24 * 3600)

  private let framing: BodyFraming
  private let subject: String
  private let idleTimeout: Duration

  init(_ framing: BodyFraming, about subject: String, _ limits: Limits) {
    (self.framing, self.subject, idleTimeout) = (framing, subject, limits.idleTimeout)
  }

  /// Runs both. `write` is called once `read` has invited the body.
  func run<Outcome: Sendable>(
    writing write: (borrowing Stream) async throws(ExchangeError) -> Void, reading read: @escaping Reader<Outcome>
  ) async throws(ExchangeError) -> Outcome {
    let near: Handoff<Stream>
    let far: Handoff<Stream>
    do throws(SystemError) {
      (near, far) = try Socket.pair {
        (Handoff(Stream($0, idleTimeout: idleTimeout)), Handoff(Stream($1, idleTimeout: idleTimeout)))
      }
    } catch {
      throw .refused(Failure(.unavailable, "\(subject): \(error)"))
    }
    let framing = framing
    async let outcome = Self.result(of: read, from: far, framing)
    let written = await Self.result(of: write, on: near.take())
    do throws(ExchangeError) { return try await outcome.get() } catch {
      // The reader that refuses the body says why, and `write` only sees that nothing reads on. A body that breaks off does so because of
      // `write`.
      guard case .broken(let reason) = error else { throw error }
      try written.get()
      throw .refused(Failure(.unavailable, "\(subject): \(reason)"))
    }
  }

  private static func result<Outcome>(
    of read: Reader<Outcome>, from far: Handoff<Stream>, _ framing: BodyFraming
  ) async -> Result<Outcome, ExchangeError> {
    var body = RequestBody(far.take(), framing)
    body.awaitsContinue = true
    do throws(ExchangeError) { return .success(try await read(&body)) } catch { return .failure(error) }
  }

  /// The stream ends with the work: the reader sees by its framing whether it is whole.
  private static func result(
    of write: (borrowing Stream) async throws(ExchangeError) -> Void, on stream: consuming Stream
  ) async -> Result<Void, ExchangeError> {
    // If the reader does not want it, the stream ends without a word.
    guard (try? await stream.fill(bytesMax: HTTPDialect.continueHead.count, until: .after(invitationTimeout))) == true
    else { return .success(()) }
    do throws(ExchangeError) { return .success(try await write(stream)) } catch { return .failure(error) }
  }
}

extension Stream {
  /// Sends bytes of a body.
  func sendBody(_ bytes: [UInt8]) async throws(ExchangeError) {
    do throws(StreamError) { try await send(bytes) } catch { throw .broken(reason: "\(error)") }
  }
}
