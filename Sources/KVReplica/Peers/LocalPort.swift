import KVCore
import KVLinux
import KVWire

/// The way for streams from one disk of this host to another: a pair of sockets inside the process, with no port, handshake or
/// signature. Copies and moves use it, with the same timeouts and failover as between hosts. Other requests are `LocalCalls`.
package final class LocalPort: Sendable {
  /// The other ends, to be served. Each has a task that waits for it, which bounds them.
  package let arrivals: AsyncStream<Handoff<Socket>>
  package let pool = PeerPool()
  private let entry: AsyncStream<Handoff<Socket>>.Continuation

  package init() { (arrivals, entry) = AsyncStream.makeStream() }

  func connect(idleTimeout: Duration) throws(SystemError) -> Stream {
    let (own, other) = try Socket.pair { (Handoff($0), Handoff($1)) }
    entry.yield(other)
    return Stream(own.take(), idleTimeout: idleTimeout)
  }
}
