import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// GET and HEAD of keys with several copies.
extension ReplicatedValues {
  /// The maximum number of attempts of a GET whose value is replaced before it can be read.
  private static let attemptsMax = 100
  /// The number of retries without a pause. If the chosen value is gone, a newer one has usually been chosen already.
  private static let promptAttemptsMax = 10
  private static let attemptPause = Duration.milliseconds(20)

  /// Serves the local copy without a quorum, or else another owner's copy. Returns nil if none is found, because
  /// without a quorum it is unknown whether the key has a value.
  func getAnyCopy(_ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer?
  {
    if let answer = try await answerWithOwnCopy(request, nil, mayGiveUp: false, cluster) { return answer }
    // The node that relayed the request tries the next owner itself.
    guard request.relayMark == nil else { return nil }
    do throws(ExchangeError) {
      return try await ask(otherOwners(of: request, cluster), request, cluster, &body)
    } catch {
      guard case .refused = error else { throw error }
      return nil
    }
  }

  nonisolated(nonsending) func get(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    // A part never changes, so a local copy needs no quorum read.
    if request.key.isPart, request.consistency == .any, let answer = await answerWithPart(request, cluster, &body) {
      return answer
    }
    for attempt in 0..<Self.attemptsMax {
      guard let (held, holders) = try await chosen(request, cluster), held.registerValue.kind == .value else {
        throw .refused(.absent(request.operation, request.key))
      }
      if let answer = try await answer(with: held, of: holders, request, cluster, &body) { return answer }
      // A client has replaced the value since the quorum read.
      if attempt < Self.promptAttemptsMax { continue }
      guard await IOExecutor.current.wait(until: .after(Self.attemptPause), interruptible: true) == .timedOut else {
        break
      }
    }
    throw .refused(Failure(.unavailable, "\(request.subject): too many concurrent writes; try again"))
  }

  /// Serves the chosen value from this disk, or else from another owner. Returns nil if no owner has it any more.
  nonisolated(nonsending) private func answer(
    with held: AcceptedValue, of holders: [Member], _ request: ValueRequest, _ cluster: Cluster,
    _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    if let own = cluster.topology.ownMember, holders.contains(own) {
      // A running upload reads its record through internal requests, and must not wait for this disk.
      let (blob, mayGiveUp) = (held.registerValue.blob, request.options.isInternal && holders != [own])
      do throws(ExchangeError) {
        if let answer = try await answerWithOwnCopy(request, blob, mayGiveUp: mayGiveUp, cluster) { return answer }
      } catch {
        if mayGiveUp, error.kind == .unavailable {
          do throws(ExchangeError) { return try await relay(held, of: holders, request, cluster, &body) } catch {
            // This disk may only be slow.
            return try await answerWithOwnCopy(request, blob, mayGiveUp: false, cluster)
          }
        }
        // Another owner may have the copy that this disk cannot read.
        guard error.kind == .storeFailed, holders != [own] else { throw error }
      }
    }
    return try await relay(held, of: holders, request, cluster, &body)
  }

  /// Serves the chosen value from another owner. Returns nil if no owner has it any more.
  private func relay(
    _ held: AcceptedValue, of holders: [Member], _ request: ValueRequest, _ cluster: Cluster,
    _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    let others = holders.filter { $0 != cluster.topology.ownMember }.compactMap(cluster.topology.peer(of:))
    var asked = request
    asked.options.peerOperation = .blob(BlobRequest(.read, held.registerValue.blob))
    do throws(ExchangeError) {
      return try await ask(others, asked, cluster, &body)
    } catch {
      guard case .refused(let failure) = error, failure.kind == .notFound else { throw error }
      return nil
    }
  }

  /// Relays the request to the first of `owners` that can serve it. Returns nil if `owners` is empty.
  func ask(
    _ owners: [Peer], _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    let owners = relay.peers.health.order(owners, tryingFor: request.speedMeasure)
    guard let first = owners.first else { return nil }
    return try await relay.serve(request, at: first, or: Array(owners.dropFirst()), cluster, &body)
  }

  /// Returns the value that the owners agree on and the members that may hold its bytes, or nil if nothing has been
  /// chosen. Runs a round if the owners disagree.
  nonisolated(nonsending) func chosen(
    _ request: ValueRequest, _ cluster: Cluster
  ) async throws(ExchangeError) -> (held: AcceptedValue, holders: [Member])? {
    var decision: Decision
    do throws(StaleLayout) {
      decision = try await coordinator.decision(request.key, cluster)
      // The owners that responded do not have the value's bytes.
      if case .chosen(.some, holders: []) = decision { decision = try await coordinator.settle(request.key, cluster) }
    } catch {
      throw .staleLayout(unavailableFailure(request))
    }
    if case .chosen(let held, let holders) = decision { return held.map { ($0, holders) } }
    if case .unsettled = decision {
      // If the local copy is damaged, that is a more useful error than "unavailable".
      try await mappingStoreErrors(request) { () async throws(StoreError) in
        try await local.store.files.checkReadable(request.key)
      }
    }
    throw .refused(unavailableFailure(request))
  }
}
