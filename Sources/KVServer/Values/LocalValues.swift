import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// A value whose bytes are here, and wait for what is decided about them.
struct ReceivedValue: Sendable {
  let descriptor: KVCluster.Descriptor
  /// The digests that are kept beside it, as a field says them.
  let digests: String?
}

/// What came of a request that this node wanted to serve on its own.
enum LocalOutcome {
  case done(Answer)
  /// The value is here, but its key has got other owners meanwhile.
  case shared(ReceivedValue)
}

/// Serves requests about the keys that this node owns, from its own store.
struct LocalValues: Sendable {
  let store: Store
  /// For large values that take no disk.
  let transfers: Lanes
  /// For large values on their way in, where calls may block on the disk.
  let arrivals: Lanes
  /// Waits while the hosts agree on the owners of keys; false if that takes too long.
  let awaitFirstLayout: @Sendable () async -> Bool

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
    case .put, .delete: return try await write(request, limits, epoch, &body)
    }
  }

  private func write(
    _ request: ValueRequest, _ limits: Limits, _ epoch: UInt64, _ body: inout RequestBody
  ) async throws(ExchangeError) -> LocalOutcome {
    try await onDisk(for: request) { () async throws(ExchangeError) in
      if request.operation == .delete { return try await delete(request, epoch) }
      return try await put(request, limits, epoch, &body)
    }
  }

  /// Does work that may block on the disk. What brings a large value stays on one thread: among others that wait with it, each
  /// piece would go on with another.
  func onDisk<Outcome>(
    for request: ValueRequest, _ work: () async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    guard request.operation == .put, !request.options.isComposed, Lanes.isForLarge(request.valueBytes) else {
      return try await store.perform(work)
    }
    return try await arrivals.run(work)
  }

  private func delete(_ request: ValueRequest, _ epoch: UInt64) async throws(ExchangeError) -> LocalOutcome {
    let condition = WriteCondition(request.preconditions, for: .delete)
    let existed: Bool
    do throws(StoreError) {
      existed = try await store.delete(request.key, if: condition, epoch: epoch)
    } catch {
      if case .shared = error { throw .staleLayout(about: request.subject) }
      throw .refused(error.failure(request.operation, request.key))
    }
    return .done(Answer(.deleted(request.key, existed: existed)))
  }
}
