import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// A value whose bytes are here, and wait for what is decided about them.
struct ReceivedValue: Sendable {
  let descriptor: ValueVersion
  /// The digests that are kept beside it, as a field says them.
  let digests: String?
}

/// What came of a request that this node wanted to serve on its own.
enum LocalOutcome {
  case done(Answer)
  /// The value is here, but its key has versions, or has got other owners meanwhile.
  case shared(ReceivedValue)
  case outgrown(FirstFile)
  /// The key has versions, so a round must delete it.
  case versioned
}

/// Serves requests about the keys that this node owns, from its own store.
struct LocalValues: Sendable {
  let store: Store
  /// For large values that take no disk.
  let transfers: Lanes
  let digestThreads: DigestThreads
  /// Waits while the hosts agree on the owners of keys; false if that takes too long.
  let awaitFirstLayout: @Sendable () async -> Bool
  /// The host's rules that keep versions, as they are now.
  let versionRules: @Sendable () -> [PrefixRule]
  let growing = GrowingBlobs()

  /// Does what is asked, if this node has decided about the key alone since the layout of that version.
  nonisolated(nonsending) func serve(
    _ request: ValueRequest, _ limits: Limits, since epoch: UInt64, _ body: inout RequestBody
  ) async throws(ExchangeError) -> LocalOutcome {
    switch request.operation {
    case .get, .head:
      do throws(ExchangeError) { return .done(try await get(request)) } catch {
        // It may have gone to another node meanwhile.
        guard case .refused(let failure) = error, failure.kind == .notFound, !store.isAlone(request.key, since: epoch)
        else { throw error }
        throw .staleLayout(about: request.subject)
      }
    case .put:
      return try await store.receiving(from: request.origin) { () async throws(ExchangeError) in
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
