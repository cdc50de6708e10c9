import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// Copies that are not streamed along with a client's upload. Each owner makes its copy at its own pace.
extension BlobPush {
  /// The copies that are in progress. The result for an owner is that owner if it has made its copy, and nil otherwise.
  struct Copies {
    fileprivate var answers: OwnerResponses<Peer?>
    /// Returns whether a round can reach a decision once these owners have their copies.
    fileprivate let isEnough: ([Peer]) -> Bool

    /// Waits until enough owners have a copy that a round need not wait for a fetch, or until all have responded.
    /// `tell` is called periodically, and the wait ends if it throws.
    mutating func wait(_ tell: () async throws(ExchangeError) -> Void) async throws(ExchangeError) {
      var reported = Result<Void, ExchangeError>.success(())
      _ = await answers.gather { [isEnough] in
        isEnough($0.compactMap(\.self))
      } while: {
        reported = await Result(of: tell)
        return (try? reported.get()) != nil
      }
      try reported.get()
    }
  }

  /// Asks the owners to compose the value from their own files, so that its bytes do not cross the network.
  func compose(_ composition: Composition, _ request: ValueRequest) -> Copies {
    let list = composition.encoded
    var asked = request
    (asked.body, asked.valueBytes) = (.length(list.count), list.count)
    return copy(request, to: owners, isEnough: { $0.count >= self.countMin }) { [self, asked] peer in
      await stage(asked, at: peer) { connection throws(ExchangeError) in
        do throws(StreamError) { try await connection.stream.send(list) } catch {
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
    func isEnough(_ supplied: [Peer]) -> Bool {
      view.isQuorum(
        view.voters.filter { $0 == own || cluster.topology.peer(of: $0).map((offered + supplied).contains) == true })
    }
    let missing = others.compactMap(cluster.topology.peer(of:)).filter { !offered.contains($0) }
    guard !missing.isEmpty, !isEnough([]) else { return nil }
    state.withLock { $0.offered += missing }
    return copy(request, to: missing, isEnough: isEnough) { [self] peer in
      guard let file = try? await local.store.blobs.openUpload(blob, of: request.key) else { return false }
      return await local.store.runOutgoingTransfer(file) { value in
        await stage(request.withStreamedBody(byteCount), at: peer) { connection throws(ExchangeError) in
          try await local.send(value, 0..<byteCount, to: connection.stream)
        }
      }
    }
  }

  private func copy(
    _ request: ValueRequest, to owners: [Peer], isEnough: @escaping ([Peer]) -> Bool,
    make: @escaping @Sendable (Peer) async -> Bool
  ) -> Copies {
    var answers = OwnerResponses<Peer?>(peers.slow, backgroundTasks)
    for peer in owners {
      let others = owners.filter { $0 != peer && peers.health.state(of: $0) == .healthy }
      guard let offer = peers.slow.reserveUpload(to: peer, isNeeded: !isEnough(others)) else { continue }
      answers.ask(peer) { [self] in
        guard await make(peer) else {
          offer.noteLeftOut()
          return nil
        }
        // A copy in progress cannot be cancelled, and the owner keeps the result, so it must be discarded now.
        if isDiscarded { await discard(request, from: peer) }
        return peer
      }
    }
    return Copies(answers: answers, isEnough: isEnough)
  }

  /// Asks one owner to stage the body that `send` sends, and waits as long as there is progress. Returns false if the
  /// owner fails.
  private func stage(
    _ request: ValueRequest, at peer: Peer, _ send: (inout PeerConnection) async throws(ExchangeError) -> Void
  ) async -> Bool {
    let link = link(to: peer, request)
    do throws(ExchangeError) {
      var connection = try await ask(request, over: link)
      connection.useIdleTimeout()
      connection.answerTimeout = nil
      try await send(&connection)
      let answer = try await link.receiveAnswer(&connection) {}
      let response = try await link.response(answer, to: request, isAllSent: true, &connection)
      link.release(connection)
      return if case .stored = response { true } else { false }
    } catch {
      return false
    }
  }
}
