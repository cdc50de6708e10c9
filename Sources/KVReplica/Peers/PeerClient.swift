import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// The client for all requests to other nodes: it pools connections, resolves names, batches reads, and knows which peers fail.
package final class PeerClient: Sendable {
  package let pool: PeerPool
  package let local: LocalPort
  package let calls: LocalCalls
  package let watch: PeerWatch
  package let slow: SlowPeers
  /// The `MemberName` of the disk that asks.
  private let ownName: @Sendable () -> String
  package let names: PeerNames
  package let metrics: Metrics
  /// What this node shows the others, where they have agreed on that.
  package let secret: @Sendable () -> ClusterSecret?
  /// What connections to them are encrypted with; nil if they are not.
  package let tls: @Sendable () -> TLSContext?
  /// Makes a connection. A simulation stands in for it.
  let dial: Dialer
  /// Runs batches, and requests that outlive their callers.
  let backgroundTasks: BackgroundTasks
  let valueReads: Batcher<ReadQuestion, ValueAnswer>
  let votes: VoteBatches
  package let forecast = SizeForecast()

  /// Connects to the first of the addresses that answers within a time, for a stream with that idle timeout.
  package typealias Dialer =
    @Sendable (_ addresses: [SocketAddress], _ timeout: Duration, _ idleTimeout: Duration) async throws(StreamError) ->
    Stream

  package init(
    watch: PeerWatch, names: PeerNames, metrics: Metrics, backgroundTasks: BackgroundTasks,
    secret: @escaping @Sendable () -> ClusterSecret? = { nil },
    tls: @escaping @Sendable () -> TLSContext? = { nil }, dial: @escaping Dialer = Stream.connect,
    ownName: @escaping @Sendable () -> String = { "" }, localHandlers: @escaping LocalCalls.Handlers = { _ in nil },
    beside host: PeerClient? = nil
  ) {
    (pool, local, slow, self.ownName) = (
      host?.pool ?? PeerPool(), host?.local ?? LocalPort(), host?.slow ?? SlowPeers(), ownName
    )
    calls = host?.calls ?? LocalCalls(backgroundTasks, handlers: localHandlers)
    (self.secret, self.tls, self.dial) = (secret, tls, dial)
    self.watch = watch
    self.names = names
    self.metrics = metrics
    self.backgroundTasks = backgroundTasks
    votes = host?.votes ?? VoteBatches(backgroundTasks)
    // For one client a relayed GET is as fast, and never asks in vain.
    valueReads = Batcher(backgroundTasks: backgroundTasks, readersMin: 2)
  }

  /// The client of one of the host's further disks. It shares the connections, and what is known of other hosts.
  package func forDisk(_ name: @escaping @Sendable () -> String, backgroundTasks: BackgroundTasks) -> PeerClient {
    PeerClient(
      watch: watch, names: names, metrics: metrics, backgroundTasks: backgroundTasks, secret: secret, tls: tls,
      dial: dial,
      ownName: name, beside: self)
  }

  package var health: PeerHealth { PeerHealth(watch: watch, slow: slow, ownName: ownName) }

  /// Whether it is a disk of this host.
  package func isLocal(_ peer: Peer) -> Bool { peer.host == MemberName.host(of: ownName()) }

  /// Forgets everything, because the peer list has changed.
  package func clear() {
    pool.clear()
    watch.clear()
    names.clear()
    forecast.clear()
  }
}

/// A question to another node whose answer is a text.
package struct PeerQuestion: Sendable {
  /// What it is about, for errors: `LIST`.
  package let subject: String
  package let head: HTTPRequestHead
  package let answerBytesMax: Int

  /// A question with that head.
  package init(subject: String, head: HTTPRequestHead, answerBytesMax: Int) {
    (self.subject, self.head, self.answerBytesMax) = (subject, head, answerBytesMax)
  }
}

/// Asks other nodes questions. A test can stand in for it.
package protocol PeerQuestions: Sendable {
  /// The text of the answer.
  func ask(_ question: PeerQuestion, of peer: Peer, _ limits: Limits) async throws(ExchangeError) -> [UInt8]
  /// The error that an answer amounts to which is not the protocol.
  func malformed(_ error: HTTPSyntaxError, _ question: PeerQuestion, of peer: Peer) -> ExchangeError
  /// Whether that host is much slower than the others.
  func isSlow(_ name: String) -> Bool
}

extension PeerQuestions {
  package func isSlow(_ name: String) -> Bool { false }
}

extension PeerClient: PeerQuestions {
  package func isSlow(_ name: String) -> Bool { slow.isSlow(name) }

  package func ask(_ question: PeerQuestion, of peer: Peer, _ limits: Limits) async throws(ExchangeError) -> [UInt8] {
    let link = PeerLink(peers: self, peer: peer, limits: limits, subject: question.subject)
    return try await link.text(question.head, bytesMax: question.answerBytesMax)
  }

  package func malformed(_ error: HTTPSyntaxError, _ question: PeerQuestion, of peer: Peer) -> ExchangeError {
    metrics.countFailure(of: peer.name, .malformed)
    return .refused(PeerError.malformed(error).failure(question.subject, peer))
  }
}
