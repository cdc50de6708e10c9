import KVCluster
import KVCore
import Logging
import Synchronization

/// Records how other nodes have responded to requests, so that requests do not repeatedly wait for a silent node.
package final class PeerWatch: Sendable {
  /// Identifies a disk of a peer. Disks are tracked separately, because one that hangs must not make its whole host
  /// suspect.
  private struct Disk: Hashable {
    let address: PeerAddress
    var number = 0

    init(_ peer: Peer) { (address, number) = (peer.address, peer.diskNumber) }
    init(hostOf peer: Peer) { address = peer.address }
  }

  private struct State {
    var suspicions: [Disk: PeerSuspicion] = [:]
    /// When a request to each node last got a response or timed out.
    var heardAt: [PeerAddress: Instant] = [:]
    /// For each node that rejects this one as a member of its cluster, the reason.
    var refusals: [PeerAddress: String] = [:]
    /// When heartbeats to each host began to fail, and the latest reason.
    var outages: [PeerAddress: (since: Instant, reason: String)] = [:]
    /// When a request to each disk last got no response. The entry is removed by the next response.
    var failures: [Disk: Instant] = [:]
    /// The hosts and disks that were missing in the last round of heartbeats.
    var silentNames: Set<String> = []
  }

  /// For how long one failure counts. A peer that is asked last may get no request that could clear it.
  private static let failureLifetime = Duration.seconds(5)

  private let state = Mutex(State())
  private let logger: Logger

  package init(logger: Logger) { self.logger = logger }

  /// Returns the reason why a request to the node must fail at once, or nil if it may be sent.
  func reasonNotToSend(to peer: Peer) -> String? {
    state.withLock { state in
      // Heartbeats detect when a host is back, so its disks need not each delay requests meanwhile.
      let ofHost = peer.diskNumber > 0 ? state.suspicions[Disk(hostOf: peer)]?.verdictWithoutProbe : nil
      let verdict = ofHost ?? state.suspicions[Disk(peer), default: PeerSuspicion()].admitRequest(at: .now)
      guard case .failFast(let reason) = verdict else { return nil }
      return "\(peer) does not react: \(reason)"
    }
  }

  /// Returns `.silent` or `.failing` if the peer is in that state, and otherwise nil.
  func fault(of peer: Peer) -> PeerHealth.State? {
    state.withLock { state in
      if state.silentNames.contains(peer.name) { return .silent }
      let failedAt = state.failures[Disk(peer)] ?? state.failures[Disk(hostOf: peer)]
      return failedAt.flatMap { Instant.now.since($0) < Self.failureLifetime ? .failing : nil }
    }
  }

  var silentNames: Set<String> {
    get { state.withLock { $0.silentNames } }
    set { state.withLock { $0.silentNames = newValue } }
  }

  /// Records that a request to the peer got no response.
  func recordFailure(_ peer: Peer) { state.withLock { $0.failures[Disk(peer)] = .now } }

  /// Returns whether several requests to the node have timed out, and it has not responded since.
  func isSuspect(_ peer: Peer) -> Bool { state.withLock { $0.suspicions[Disk(peer)]?.verdictWithoutProbe != nil } }

  /// Returns when the peer last responded or let a request time out.
  package func heardAt(_ peer: Peer) -> Instant? { state.withLock { $0.heardAt[peer.address] } }

  /// Records that the node responded to a request, if only by refusing the connection.
  func noteResponse(_ peer: Peer) {
    let change = state.withLock { state in
      state.heardAt[peer.address] = .now
      if !state.failures.isEmpty { state.failures[Disk(peer)] = nil }
      return state.suspicions[Disk(peer)]?.recordReaction()
    }
    guard case .cleared = change else { return }
    logger.notice("\(peer) reacts again: requests go to it", metadata: ["peer": "\(peer.name)"])
  }

  /// Records that the node has sent a heartbeat of its own.
  func noteIncomingHeartbeat(_ peer: Peer) { state.withLock { $0.suspicions[Disk(peer)]?.recordIncomingMessage() } }

  /// Records that the node answered a message (`refusal` is nil), or why it rejected this node as a member.
  func recordMembershipResponse(_ peer: Peer, refusal: String?) {
    state.withLock { $0.refusals[peer.address] = refusal }
  }

  /// Returns why the node refused the last message, if it rejected this node as a member of the cluster.
  package func refusal(by peer: Peer) -> String? { state.withLock { $0.refusals[peer.address] } }

  /// Records that the node answered a heartbeat (`failure` is nil), or why it did not.
  func noteHeartbeat(_ peer: Peer, failure: String?) {
    state.withLock { state in
      state.outages[peer.address] = failure.map { (state.outages[peer.address]?.since ?? .now, $0) }
    }
  }

  /// Returns why heartbeats to a host fail, if they have failed for longer than a restart takes.
  package func outage(of peer: Peer) -> String? {
    state.withLock { $0.outages[peer.address] }.flatMap {
      Instant.now.since($0.since) >= .seconds(10) ? $0.reason : nil
    }
  }

  /// Records that a request to the node timed out.
  func noteTimeout(_ peer: Peer, reason: String) {
    let change = state.withLock { state in
      state.heardAt[peer.address] = .now
      return state.suspicions[Disk(peer), default: PeerSuspicion()].timedOut(at: .now, reason: reason)
    }
    guard case .suspected(let pause) = change else { return }
    logger.warning(
      "\(peer) does not react (\(reason)): requests to it fail at once, and one tries again in \(pause)",
      metadata: ["peer": "\(peer.name)"])
  }

  /// Discards the recorded state, except for the silent names. Called when the peer list changes.
  package func clear() { state.withLock { $0 = State(silentNames: $0.silentNames) } }
}
