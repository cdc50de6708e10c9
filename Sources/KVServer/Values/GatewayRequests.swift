import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// What gateways ask: requests that come from no client as they are. They are neither counted nor asked for their permission, since
/// what the client sent was.
extension ValueService {
  /// How long the owners may take to say whether they want a value.
  private static let invitationTimeout = Duration.seconds(24 * 3600)

  /// What there is under a key, less its bytes; nil if there is nothing.
  func head(_ key: Key) async throws(ExchangeError) -> ValueHead? {
    do throws(ExchangeError) {
      guard case .value(let head) = try await answer(ValueRequest(.head, key)).response else { return nil }
      return head
    } catch {
      guard case .refused(let failure) = error, failure.kind == .notFound else { throw error }
      return nil
    }
  }

  /// Deletes a value. False if there was none.
  @discardableResult
  func delete(_ key: Key, if preconditions: Preconditions = Preconditions()) async throws(ExchangeError) -> Bool {
    var request = ValueRequest(.delete, key)
    request.preconditions = preconditions
    do throws(ExchangeError) {
      guard case .deleted(_, let existed) = try await answer(request).response else { return true }
      return existed
    } catch {
      guard case .refused(let failure) = error, failure.kind == .notFound else { throw error }
      return false
    }
  }

  /// Carries out a request whose body is here.
  func answer(_ request: ValueRequest, bytes: [UInt8] = []) async throws(ExchangeError) -> Answer {
    var request = request
    if request.operation == .put { (request.body, request.valueBytes) = (.length(bytes.count), bytes.count) }
    var body = RequestBody(of: bytes)
    return try await answer(request, &body)
  }

  /// Carries out a request by the layout in force.
  func answer(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError) -> Answer {
    let cluster = current.value
    let route = cluster.topology.route(request.key.slot, relayedBy: nil, about: request.subject)
    return try await answer(request, route, cluster, &body)
  }

  /// Stores a value that `write` puts together, framed as the request says. It is called once the owners want the value. Nothing is
  /// stored if it fails.
  func put(
    _ request: ValueRequest, writing write: (borrowing Stream) async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) -> Response {
    let idleTimeout = current.value.limits.idleTimeout
    let near: Handoff<Stream>
    let far: Handoff<Stream>
    do throws(SystemError) {
      (near, far) = try Socket.pair {
        (Handoff(Stream($0, idleTimeout: idleTimeout)), Handoff(Stream($1, idleTimeout: idleTimeout)))
      }
    } catch {
      throw .refused(Failure(.unavailable, "\(request.subject): \(error)"))
    }
    async let outcome = store(request, from: far)
    let written = await Self.result(of: write, on: near.take())
    do throws(ExchangeError) { return try await outcome.get() } catch {
      // The handler that refuses the value says why, and `write` only sees that nothing reads on. A body that breaks off does so because of
      // `write`.
      guard case .broken(let reason) = error else { throw error }
      try written.get()
      throw .refused(Failure(.unavailable, "\(request.subject): \(reason)"))
    }
  }

  private func store(_ request: ValueRequest, from far: Handoff<Stream>) async -> Result<Response, ExchangeError> {
    var body = RequestBody(far.take(), request.body)
    body.awaitsContinue = true
    do throws(ExchangeError) { return .success(try await answer(request, &body).response) } catch {
      return .failure(error)
    }
  }

  /// The stream ends with the work: the handler that reads it sees by its framing whether it is whole.
  private static func result(
    of write: (borrowing Stream) async throws(ExchangeError) -> Void, on stream: consuming Stream
  ) async -> Result<Void, ExchangeError> {
    // Where they do not want it, the stream ends without a word.
    guard (try? await stream.fill(bytesMax: HTTPDialect.continueHead.count, until: .after(invitationTimeout))) == true
    else { return .success(()) }
    do throws(ExchangeError) { return .success(try await write(stream)) } catch { return .failure(error) }
  }
}
