import KVCore
import KVLinux
import KVWire

/// The way from one disk of this host to another: a pair of sockets inside the process, with no port, handshake or signature.
///
/// A call would be cheaper, but could not be given up if the other disk hangs. This way every timeout and failover that holds
/// between hosts holds between disks.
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
