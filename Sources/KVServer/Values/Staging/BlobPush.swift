import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// Asks the owners of a key to stage the bytes of a write, and to discard them if the write does not need them.
/// `BlobTransfer` streams a client's bytes through it, and `BlobPush+Copies` covers bytes that are stored already.
final class BlobPush: Sendable {
  struct State {
    /// The owners that were offered the bytes, whether or not they accepted them.
    var offered: [Peer] = []
    var isDiscarded = false
  }

  let peers: PeerClient
  let backgroundTasks: BackgroundTasks
  let blob: BlobID
  let state = Mutex(State())
  private let current: CurrentCluster

  var cluster: Cluster { current.value }
  var isDiscarded: Bool { state.withLock { $0.isDiscarded } }

  init(_ blob: BlobID, _ peers: PeerClient, _ backgroundTasks: BackgroundTasks, _ current: CurrentCluster) {
    (self.blob, self.peers, self.backgroundTasks, self.current) = (blob, peers, backgroundTasks, current)
  }

  func noteOffer(to peer: Peer) { state.withLock { $0.offered.append(peer) } }

  /// Sends the staging request's head to an owner, and returns the connection once the owner is ready for the body.
  /// `agreed` is called with the fields of the owner's interim response.
  func ask(_ request: ValueRequest, over link: PeerLink, agreed: (HTTPFields) -> Void = { _ in })
    async throws(ExchangeError) -> PeerConnection
  {
    var connection = try await link.connect(isRepeatable: true)
    connection.answerTimeout = cluster.limits.connectTimeout
    var options = RequestOptions()
    let action = request.options.isComposed ? BlobRequest.Action.compose : .stage(request.staging ?? .init())
    (options.peerOperation, options.requiredFreeBytes) = (
      .blob(BlobRequest(action, blob)), request.options.requiredFreeBytes
    )
    (options.fields, options.wantedDigests) = (request.options.fields, request.options.wantedDigests)
    if action == .compose {
      // The coordinator sees none of the bytes, so the owners check the digests and decide whether to copy at all.
      (options.digests, options.versionTerms) = (request.options.digests, request.options.versionTerms)
    }
    var asked = ValueRequest(.put, request.key)
    (asked.body, asked.valueBytes, asked.options) = (request.body, request.valueBytes, options)
    let answer = try await link.ask(
      PeerProtocol.head(asked, to: link.peer, mark: cluster.topology.relayMark), &connection)
    guard answer.status == 100 else {
      let response = try await link.response(answer, to: asked, isAllSent: false, &connection)
      if case .failure(let failure) = response { throw .refused(failure) }
      throw .refused(Failure(.unavailable, "\(request.subject): \(link.peer) does not take the bytes"))
    }
    agreed(answer.fields)
    return connection
  }

  /// Discards the bytes after a failed write. If its outcome is unknown, a round may still need them, and
  /// `UploadSweeper` removes them later.
  func discard(_ request: ValueRequest, after error: ExchangeError) {
    if !error.hasUnknownOutcome { discard(request) }
  }

  /// Asks all owners in the background to discard the bytes. An owner that misses the request removes them later by
  /// itself.
  func discard(_ request: ValueRequest) {
    let offered = state.withLock { exchange(&$0.isDiscarded, with: true) ? [] : $0.offered }
    if offered.isEmpty { return }
    _ = backgroundTasks.submit(about: nil) {
      await withDiscardingTaskGroup { group in
        for peer in offered { group.addTask { await self.discard(request, from: peer) } }
      }
    }
  }

  func discard(_ request: ValueRequest, from peer: Peer) async {
    let asked = ValueRequest(.discard, blob: blob, of: request.key)
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject, isBackground: true)
    let head = PeerProtocol.head(asked, to: peer, mark: cluster.topology.relayMark)
    do throws(ExchangeError) { _ = try await link.text(head, bytesMax: 0) } catch { return }
  }

  func link(to peer: Peer, _ request: ValueRequest) -> PeerLink {
    PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject)
  }
}

extension ExchangeError {
  /// Whether the write that has failed may have been chosen, or may still be.
  var hasUnknownOutcome: Bool { if case .refused(let failure) = self { failure.outcome == .unknown } else { false } }
}
