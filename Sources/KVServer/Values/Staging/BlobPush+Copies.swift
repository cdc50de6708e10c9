import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// Copies that are not streamed along with a client's upload. Each owner makes its copy at its own pace.
extension BlobPush {
  /// The copies that are in progress.
  struct Copies {
    fileprivate var answers: OwnerResponses<CopyResult>
    /// Returns whether the remaining owners need not be waited for after these results.
    fileprivate let isEnough: ([CopyResult]) -> Bool

    /// Waits until enough owners have responded, or all of them, and returns their results. `report` is called
    /// periodically, and the wait ends if it throws.
    mutating func wait(_ report: () async throws(ExchangeError) -> Void) async throws(ExchangeError) -> [CopyResult] {
      var reported = Result<Void, ExchangeError>.success(())
      let results = await answers.gather(until: isEnough) {
        reported = await Result(of: report)
        return (try? reported.get()) != nil
      }
      try reported.get()
      return results
    }
  }

  /// Asks the voters to compose the value from their own files, so that its bytes do not cross the network.
  func compose(_ composition: Composition, _ request: ValueRequest, _ state: CompositionState) -> Copies {
    let list = composition.encoded
    var asked = request
    (asked.body, asked.valueBytes) = (.length(list.count), list.count)
    // An empty list is sent as a chunked body.
    let body = PeerProtocol.bodyFraming(asked) == .chunked ? ChunkHead.lastChunk : list
    return copy(request, to: state.voters.map(\.peer), isQuorum: state.isQuorum, isEnough: state.isSettled) {
      [self, asked] peer in
      await stage(asked, at: peer) { connection throws(ExchangeError) in
        do throws(StreamError) { try await connection.stream.send(body) } catch {
          throw link(to: peer, request).recordFailure(.stream(error))
        }
      }
    }
  }

  /// Sends the staged bytes to owners that the key gained during the upload, because an owner that has to fetch a large
  /// value delays the round. Returns nil if a round under this layout needs no further owner.
  func supply(_ request: ValueRequest, byteCount: Int, from local: LocalValues, _ cluster: Cluster) -> Copies? {
    guard let layout = cluster.topology.layout else { return nil }
    let own = cluster.topology.ownMember
    let (view, offered) = (layout.view(of: request.key.slot), state.withLock { $0.offered })
    let others = view.voters.filter { $0 != own }
    func isQuorum(_ supplied: [Peer]) -> Bool {
      view.isQuorum(
        view.voters.filter { $0 == own || cluster.topology.peer(of: $0).map((offered + supplied).contains) == true })
    }
    let missing = others.compactMap(cluster.topology.peer(of:)).filter { !offered.contains($0) }
    guard !missing.isEmpty, !isQuorum([]) else { return nil }
    return copy(request, to: missing, isQuorum: isQuorum, isEnough: { isQuorum($0.filter(\.isStaged).map(\.peer)) }) {
      [self] peer in
      guard let file = try? await local.store.blobs.openUpload(blob, of: request.key) else { return .failed(nil) }
      return await local.store.runOutgoingTransfer(file) { value in
        await stage(request.withStreamedBody(byteCount), at: peer) { connection throws(ExchangeError) in
          try await local.send(value, 0..<byteCount, to: connection.stream)
        }
      }
    }
  }

  /// Starts the copies. An owner that is slow and busy is left out if the others form a quorum.
  private func copy(
    _ request: ValueRequest, to owners: [Peer], isQuorum: ([Peer]) -> Bool, isEnough: @escaping ([CopyResult]) -> Bool,
    make: @escaping @Sendable (Peer) async -> CopyResult.Outcome
  ) -> Copies {
    var answers = OwnerResponses<CopyResult>(peers.slow, backgroundTasks)
    for peer in owners {
      noteOffer(to: peer)
      let others = owners.filter { $0 != peer && peers.health.state(of: $0) == .healthy }
      guard let offer = peers.slow.reserveUpload(to: peer, isNeeded: !isQuorum(others)) else { continue }
      answers.ask(peer) { [self] in
        let result = CopyResult(peer: peer, outcome: await make(peer))
        if !result.isStaged { offer.noteLeftOut() }
        // A copy in progress cannot be cancelled, and the owner keeps the result, so it must be discarded now.
        if result.isStaged, isDiscarded { await discard(request, from: peer) }
        return result
      }
    }
    return Copies(answers: answers, isEnough: isEnough)
  }

  /// Asks one owner to stage the body that `send` sends, and waits as long as there is progress.
  private func stage(
    _ request: ValueRequest, at peer: Peer, _ send: (inout PeerConnection) async throws(ExchangeError) -> Void
  ) async -> CopyResult.Outcome {
    let link = link(to: peer, request)
    do throws(ExchangeError) {
      var connection = try await ask(request, over: link)
      connection.useIdleTimeout()
      connection.answerTimeout = nil
      try await send(&connection)
      let answer = try await link.receiveAnswer(&connection) {}
      let response = try await link.response(answer, to: request, isAllSent: true, &connection)
      link.release(connection)
      switch response {
      case .stored(_, let checksum?, _, let digests, _): return .staged(checksum, digests: digests)
      case .failure(let failure): return .failed(failure)
      default: return .failed(nil)
      }
    } catch {
      return if case .refused(let failure) = error { .failed(failure) } else { .failed(nil) }
    }
  }
}
