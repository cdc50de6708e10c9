import KVCluster
import KVCore
import Logging
import Synchronization

/// How the other nodes have fared with requests, so that a silent one is not waited for again and again.
package final class PeerWatch: Sendable {
  /// A disk that hangs must not make its whole host suspect.
  private struct Disk: Hashable {
    let address: PeerAddress
    var number = 0

    init(_ peer: Peer) { (address, number) = (peer.address, peer.diskNumber) }
    init(hostOf peer: Peer) { address = peer.address }
  }

  private struct State {
    var suspicions: [Disk: PeerSuspicion] = [:]
    /// When a request last told how a node fares.
    var heardAt: [PeerAddress: Instant] = [:]
    /// Why nodes do not take this one for a node of their cluster.
    var refusals: [PeerAddress: String] = [:]
    /// Since when greetings to a host have failed, and the last reason.
    var outages: [PeerAddress: (since: Instant, reason: String)] = [:]
    /// By each host's last greeting.
    var levels: [PeerAddress: ProtocolLevel] = [:]
    /// When a request has had no answer, if there has been none since.
    var failures: [Disk: Instant] = [:]
    /// The hosts and disks that were missing in the last round of greetings.
    var silentNames: Set<String> = []
  }

  /// For how long one failure counts. A peer that is asked last may get no request that could clear it.
  private static let failureMemory = Duration.seconds(5)

  private let state = Mutex(State())
  private let logger: Logger

  package init(logger: Logger) { self.logger = logger }

  /// Why a request to the node fails at once; nil if it may go there.
  ///
  /// A node of 0.1.0 gets no client's request: it would decide alone, by its own list. Looks find out when it has been upgraded.
  func obstacle(to peer: Peer, isLook: Bool) -> String? {
    state.withLock { state in
      if !isLook, state.levels[peer.address]?.has(.layouts) == false { return Self.outdated([peer.name]) }
      // Greetings find out when a host is back. Its disks need not each keep requests waiting meanwhile.
      let ofHost = peer.diskNumber > 0 ? state.suspicions[Disk(hostOf: peer)]?.standing : nil
      let verdict = ofHost ?? state.suspicions[Disk(peer), default: PeerSuspicion()].request(at: .now)
      guard case .failFast(let reason) = verdict else { return nil }
      return "\(peer) does not react: \(reason)"
    }
  }

  /// What the log, the status and errors say of hosts that run 0.1.0.
  static func outdated(_ names: [String]) -> String {
    "\(names.joined(separator: ", ")) \(names.count == 1 ? "runs" : "run") 0.1.0 and must be upgraded; "
      + "this version does not serve beside 0.1.0"
  }

  /// Whether a host's last greeting has shown that it lacks a feature.
  package func lacks(_ feature: ProtocolLevel.Feature, _ peer: Peer) -> Bool {
    state.withLock { $0.levels[peer.address]?.has(feature) == false }
  }

  /// Whether it has shown that it has one.
  package func has(_ feature: ProtocolLevel.Feature, _ peer: Peer) -> Bool {
    state.withLock { $0.levels[peer.address]?.has(feature) == true }
  }

  /// The node has sent, answered or refused a greeting.
  func note(_ level: ProtocolLevel, of peer: Peer) {
    let isNews = state.withLock { $0.levels.updateValue(level, forKey: peer.address) != level }
    if isNews, !level.has(.layouts) {
      logger.error("\(Self.outdated([peer.name]))", metadata: ["peer": "\(peer.name)"])
    }
  }

  /// Nil if nothing speaks against the peer.
  func fault(of peer: Peer) -> PeerHealth.State? {
    state.withLock { state in
      if state.silentNames.contains(peer.name) { return .silent }
      let failedAt = state.failures[Disk(peer)] ?? state.failures[Disk(hostOf: peer)]
      return failedAt.flatMap { Instant.now.since($0) < Self.failureMemory ? .failing : nil }
    }
  }

  var silentNames: Set<String> {
    get { state.withLock { $0.silentNames } }
    set { state.withLock { $0.silentNames = newValue } }
  }

  /// A request has had no answer.
  func failed(_ peer: Peer) { state.withLock { $0.failures[Disk(peer)] = .now } }

  /// Whether the node has kept several requests waiting, and has not reacted since.
  func isSuspect(_ peer: Peer) -> Bool { state.withLock { $0.suspicions[Disk(peer)]?.standing != nil } }

  /// When it last reacted, or kept a request waiting.
  package func heardAt(_ peer: Peer) -> Instant? { state.withLock { $0.heardAt[peer.address] } }

  /// The node reacted to a request, if only by refusing a connection.
  func reacted(_ peer: Peer) {
    let change = state.withLock { state in
      state.heardAt[peer.address] = .now
      if !state.failures.isEmpty { state.failures[Disk(peer)] = nil }
      return state.suspicions[Disk(peer)]?.reacted()
    }
    guard case .cleared = change else { return }
    logger.notice("\(peer) reacts again: requests go to it", metadata: ["peer": "\(peer.name)"])
  }

  /// The node has told how it does, unasked.
  func spoke(_ peer: Peer) { state.withLock { $0.suspicions[Disk(peer)]?.spoke() } }

  /// The node has answered a question (nil), or refused this one as a node, for this reason.
  func answered(_ peer: Peer, refusal: String?) { state.withLock { $0.refusals[peer.address] = refusal } }

  /// Why the node refused the last question, if it did not take this node for one of the cluster.
  package func refusal(by peer: Peer) -> String? { state.withLock { $0.refusals[peer.address] } }

  /// The node has answered a greeting (nil), or has not, for this reason.
  func greeted(_ peer: Peer, failure: String?) {
    state.withLock { state in
      state.outages[peer.address] = failure.map { (state.outages[peer.address]?.since ?? .now, $0) }
    }
  }

  /// Why greetings to a host fail, if they have done so for longer than a restart takes.
  package func outage(of peer: Peer) -> String? {
    state.withLock { $0.outages[peer.address] }.flatMap {
      Instant.now.since($0.since) >= .seconds(10) ? $0.reason : nil
    }
  }

  /// The node kept a request waiting in vain.
  func keptWaiting(_ peer: Peer, reason: String) {
    let change = state.withLock { state in
      state.heardAt[peer.address] = .now
      return state.suspicions[Disk(peer), default: PeerSuspicion()].keptWaiting(at: .now, reason: reason)
    }
    guard case .suspected(let pause) = change else { return }
    logger.warning(
      "\(peer) does not react (\(reason)): requests to it fail at once, and one tries again in \(pause)",
      metadata: ["peer": "\(peer.name)"])
  }

  /// Forgets how the nodes have fared, because the peer list has changed.
  package func clear() { state.withLock { $0 = State(levels: $0.levels, silentNames: $0.silentNames) } }
}
