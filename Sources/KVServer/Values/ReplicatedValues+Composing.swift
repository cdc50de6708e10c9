import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Coordinates a PUT whose value several owners compose from their own files. The node that does so need not be one of
/// them, and stages nothing itself, so the request outlives the failure of any one owner.
extension ReplicatedValues {
  /// Asks the owners to compose the value, and then to vote on it. An owner that has not composed it fetches it.
  func putComposed(_ request: ValueRequest, as blob: BlobID, to view: View, _ body: inout RequestBody)
    async throws(ExchangeError) -> Answer
  {
    let composition = try await body.receiveComposition(request, current.value.limits)
    let (push, state) = (push(as: blob), compositionState(view))
    let lease = StagingLease(blob, in: local.store)
    defer { withExtendedLifetime(lease) {} }
    do throws(ExchangeError) {
      var (copies, progress) = (push.compose(composition, request, state), InterimProgress())
      let results = try await copies.wait { () async throws(ExchangeError) in try await progress.reportIfDue(body) }
      let composed = try mappingFailures { () throws(Failure) in
        try state.outcome(of: results, about: request.subject).get()
      }
      let value = RegisterValue(
        blob: blob, kind: .value, valueBytes: composition.byteCount,
        committedAtNanoseconds: await storageTime(of: composition, request), checksum: composed.checksum,
        request: request.token)
      let holders = voters(among: relay.peers.health.order(composed.holders), of: request.key)
      let written = try await write(value, nil, request, heldBy: holders)
      if !written.isNew { push.discard(request) }
      return written.answer(to: request, ReceivedValue(registerValue: value, digests: composed.digests))
    } catch {
      push.discard(request, after: error)
      throw error
    }
  }

  private func compositionState(_ view: View) -> CompositionState {
    let topology = current.value.topology
    let voters = view.voters.compactMap { member in
      topology.peer(of: member).map { CompositionState.Voter(member: member, peer: $0) }
    }
    return CompositionState(view: view, voters: voters)
  }

  /// Returns the storage time to record. A value of which only the fields change may keep its exact time.
  private func storageTime(of composition: Composition, _ request: ValueRequest) async -> Int64 {
    guard let wanted = request.options.storedAtNanoseconds else { return local.store.clock.nanoseconds }
    guard let change = FieldsChange(composition, request),
      let present = try? await chosen(request, current.value)?.held.registerValue
    else { return wanted }
    return change.storedAt(replacing: present.committedAtNanoseconds, local.store.clock)
  }
}
