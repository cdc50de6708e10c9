import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// Keeps downloads and internal reads independent of the data directory, as `DiskCall` does for the disks of `Disks=`.
/// A node that has relayed a request fails over by itself, so these functions leave its requests unchanged.
extension ReplicatedValues {
  /// Serves a part from the local copy, or from another owner if the local disk does not open it in time. Returns nil
  /// if that yields no copy.
  func answerWithPart(_ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody) async -> Answer? {
    do throws(ExchangeError) { return try await answerWithOwnCopy(request, nil, mayGiveUp: true, cluster) } catch {
      guard error.kind == .unavailable else { return nil }
      return try? await ask(otherOwners(of: request, cluster), request, cluster, &body)
    }
  }

  /// Serves the local copy if it has this blob ID, or any local copy if `blob` is nil. With `mayGiveUp`, the request
  /// fails as `unavailable` if the disk stalls, so that the caller can ask another owner.
  nonisolated(nonsending) func answerWithOwnCopy(
    _ request: ValueRequest, _ blob: BlobID?, mayGiveUp: Bool, _ cluster: Cluster
  ) async throws(ExchangeError) -> Answer? {
    let answer: Answer?
    if mayGiveUp, request.relayMark == nil, cluster.topology.layout?.isReplicated == true {
      answer = try await relay.local.askOwnStore(about: request.subject, within: RelayAttempts.stallMax, cluster) {
        () async throws(ExchangeError) in try await local.answer(request, with: .copy(blob))
      }
    } else {
      answer = try await local.answer(request, with: .copy(blob))
    }
    return answer.map { addingFailover(to: $0, request, cluster) }
  }

  /// Replaces the answer's file with a `DiskValue`, so that another owner sends the rest if the disk fails or hangs.
  private func addingFailover(to answer: Answer, _ request: ValueRequest, _ cluster: Cluster) -> Answer {
    guard case .file(let file, let offsets) = answer.value, !request.isFromNode,
      cluster.topology.layout?.isReplicated == true,
      let own = cluster.topology.ownMember.flatMap(cluster.topology.peer(of:))
    else { return answer }
    let value = file.take()
    var rest = Failover(relay.peers, cluster, request.key, otherOwners(of: request, cluster))
    rest.blob = value.attribute?.blob
    let opened = DiskFile(value, in: local.store, nil, relay.peers.calls.backgroundTasks)
    return Answer(answer.response, .disk(DiskValue(opened, offsets, rest, rest.link(to: own), nil)))
  }
}
