import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// GET and HEAD of keys with several copies.
extension ReplicatedValues {
  /// How often a GET begins anew because the value was replaced before it could be read.
  private static let attemptsMax = 100
  /// How often of these it does so at once: what was decided on is mostly gone because something else has been by then.
  private static let promptAttemptsMax = 10
  private static let attemptPause = Duration.milliseconds(20)

  /// Answers with the local copy although no other owner can be asked, or else with another owner's; nil if
  /// that is nothing: too few know whether there is a value.
  func getAnyCopy(_ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer?
  {
    if let answer = try await own.answer(request, with: .copy(nil)) { return answer }
    // The node that relayed it goes to the next owner by itself.
    guard request.relayed == nil else { return nil }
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
    // A part never changes, so a copy here needs no vote.
    if request.key.isPart, request.consistency == .any,
      let answer = try? await own.answer(request, with: .copy(nil))
    {
      return answer
    }
    for attempt in 0..<Self.attemptsMax {
      guard let (held, holders) = try await chosen(request, cluster), held.descriptor.kind == .value else {
        throw .refused(.absent(request.operation, request.key))
      }
      if let own = cluster.topology.ownMember, holders.contains(own) {
        do throws(ExchangeError) {
          if let answer = try await self.own.answer(request, with: .copy(held.descriptor.upload)) { return answer }
        } catch {
          // What this disk does not give may lie on another.
          guard case .refused(let failure) = error, failure.kind == .storeFailed, holders != [own] else { throw error }
        }
      }
      if let answer = try await relay(held, of: holders, request, cluster, &body) { return answer }
      // A client has written since.
      if attempt < Self.promptAttemptsMax { continue }
      guard await IOExecutor.current.wait(until: .after(Self.attemptPause), interruptible: true) == .timedOut else {
        break
      }
    }
    throw .refused(Failure(.unavailable, "\(request.subject): too many concurrent writes; try again"))
  }

  /// Answers from another owner what was agreed on; nil if none has it any more.
  private func relay(
    _ held: AcceptedVersion, of holders: [Member], _ request: ValueRequest, _ cluster: Cluster,
    _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    let others = holders.filter { $0 != cluster.topology.ownMember }.compactMap(cluster.topology.peer(of:))
    var asked = request
    asked.options.peerOperation = .blob(BlobRequest(.read, held.descriptor.upload))
    do throws(ExchangeError) {
      return try await ask(others, asked, cluster, &body)
    } catch {
      guard case .refused(let failure) = error, failure.kind == .notFound else { throw error }
      return nil
    }
  }

  /// Has one of these owners answer, the first that can; nil if there is none.
  func ask(
    _ owners: [Peer], _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    let owners = relay.peers.health.order(owners, tryingFor: request.speedMeasure)
    guard let first = owners.first else { return nil }
    return try await relay.serve(request, at: first, or: Array(owners.dropFirst()), cluster, &body)
  }

  /// What the owners agree on, and who may have it; a round settles it where they do not. Nil if there is nothing.
  nonisolated(nonsending) func chosen(
    _ request: ValueRequest, _ cluster: Cluster
  ) async throws(ExchangeError) -> (held: AcceptedVersion, holders: [Member])? {
    var decision: Decision
    do throws(StaleLayout) {
      decision = try await coordinator.decision(request.key, cluster)
      // The owners that were asked lack its bytes.
      if case .chosen(.some, holders: []) = decision { decision = try await coordinator.settle(request.key, cluster) }
    } catch {
      throw .staleLayout(unavailable(request))
    }
    if case .chosen(let held, let holders) = decision { return held.map { ($0, holders) } }
    if case .unsettled = decision {
      // Damage is a reason that says more than that nothing can be decided.
      try await mappingStoreErrors(request) { () async throws(StoreError) in
        try await own.store.files.checkReadable(request.key)
      }
    }
    throw .refused(unavailable(request))
  }

  func unavailable(_ request: ValueRequest, about subject: String? = nil) -> Failure {
    Failure(
      .unavailable,
      "\(subject ?? request.subject): too few of the hosts with its copies are available\(silentOwners(of: request, after: "no answer from ")); nothing was done",
      outcome: WriteOutcome.none)
  }

  func unknown(_ request: ValueRequest, about subject: String? = nil) -> Failure {
    Failure(
      .unavailable,
      "\(subject ?? request.subject): a host with a copy does not answer\(silentOwners(of: request)), so it is not known whether it was done, or still will be",
      outcome: .unknown)
  }

  /// The words and `node2, node3` in brackets, or nothing if all owners of the key seem to be up. A host that is off has failed a
  /// request; one that hangs has stopped reporting.
  func silentOwners(of request: ValueRequest, after words: String = "") -> String {
    let names = otherOwners(of: request, current.value).filter {
      relay.peers.health.state(of: $0) >= .failing || !reports.hasReportedLately($0.name)
    }.map(\.name)
    return names.isEmpty ? "" : " (\(words)\(names.sorted().joined(separator: ", ")))"
  }
}
