import KVCore
import KVLinux
import KVWire

/// Carries streams between two disks of this host over a socket pair inside the process, with no port, handshake or
/// signature. Copies and moves use it, with the same timeouts and failover as between hosts. Other requests use
/// `LocalCalls`.
package final class LocalPort: Sendable {
  /// The server ends of new connections. Their number is bounded, because each has a client task that waits for it.
  package let incomingConnections: AsyncStream<Handoff<Socket>>
  package let pool = PeerPool()
  private let connectionContinuation: AsyncStream<Handoff<Socket>>.Continuation

  package init() { (incomingConnections, connectionContinuation) = AsyncStream.makeStream() }

  func connect(idleTimeout: Duration) throws(SystemError) -> Stream {
    let (own, other) = try Socket.pair { (Handoff($0), Handoff($1)) }
    connectionContinuation.yield(other)
    return Stream(own.take(), idleTimeout: idleTimeout)
  }
}
