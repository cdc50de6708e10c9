import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// A value that has been received completely and is waiting for the owners' vote.
struct ReceivedValue: Sendable {
  let registerValue: RegisterValue
  /// The digests that are stored with the value, formatted as a header field.
  let digests: String?
}

/// The outcome of a request that this node tried to serve without a vote.
enum LocalOutcome {
  case done(Answer)
  /// The value was received but needs a vote, because its key has versions or has gained other owners meanwhile.
  case shared(ReceivedValue)
  case outgrown(FirstFile)
  /// The key has versions, so a round must delete it.
  case versioned
}

/// Serves requests about the keys that this node owns, from its own store.
struct LocalValues: Sendable {
  let store: Store
  /// The threads that send large values from the page cache.
  let transfers: Lanes
  let digestThreads: DigestThreads
  /// Waits until the hosts have agreed on the first layout. Returns false on timeout.
  let awaitFirstLayout: @Sendable () async -> Bool
  /// Returns the host's current rules that keep versions.
  let versionRules: @Sendable () -> [PrefixRule]
  let growingBlobs = GrowingBlobs()

  /// Serves a request without a vote, provided that this node has decided about the key alone since layout version
  /// `epoch`.
  nonisolated(nonsending) func serve(
    _ request: ValueRequest, _ limits: Limits, since epoch: UInt64, _ body: inout RequestBody
  ) async throws(ExchangeError) -> LocalOutcome {
    switch request.operation {
    case .get, .head:
      do throws(ExchangeError) { return .done(try await get(request)) } catch {
        // The value may have moved to another node meanwhile.
        guard case .refused(let failure) = error, failure.kind == .notFound,
          !store.isSoleOwner(request.key, since: epoch)
        else { throw error }
        throw .staleLayout(about: request.subject)
      }
    case .put:
      return try await store.runIncomingTransfer(from: request.origin) { () async throws(ExchangeError) in
        try await put(request, limits, epoch, &body)
      }
    case .delete: return try await delete(request, epoch)
    }
  }

  private func delete(_ request: ValueRequest, _ epoch: UInt64) async throws(ExchangeError) -> LocalOutcome {
    let condition = WriteCondition(request.preconditions, for: .delete)
    let existed: Bool
    do throws(StoreError) {
      existed = try await store.writer.delete(request.key, if: condition, epoch: epoch)
    } catch {
      if case .versioned = error { return .versioned }
      if case .shared = error { throw .staleLayout(about: request.subject) }
      throw .refused(error.failure(request.operation, request.key))
    }
    return .done(Answer(.deleted(request.key, existed: existed)))
  }
}

extension ValueRequest {
  /// Where the bytes of a PUT come from.
  var origin: Store.Origin { options.isComposed ? .cluster : .body(byteCount: valueBytes) }
}
