import KVCore
import KVLinux
import KVWire
import Synchronization

/// Idle connections to other nodes, kept for the next request.
package final class PeerPool: Sendable {
  /// A pooled connection, and the time at which it became idle.
  private struct Idle {
    let stream: Handoff<Stream>
    let since: Instant
  }

  /// How many idle connections to one node are kept.
  private static let idleMax = 64

  /// How long an idle connection is kept.
  private let idleTimeout: Duration
  private let idle = Mutex<[PeerAddress: [Idle]]>([:])
  /// The TLS sessions that new connections resume, which saves the exchange of certificates.
  private let resumptions = Mutex<[PeerAddress: TLSResumption]>([:])

  /// The default timeout is shorter than the default time for which nodes wait for another request, so that few pooled
  /// connections are found closed.
  init(idleTimeout: Duration = .seconds(30)) { self.idleTimeout = idleTimeout }

  /// Removes and returns the most recently used connection, unless it has been idle too long or the peer has closed it.
  ///
  /// Connections whose encryption differs from `tls` are closed. They can exist because a transfer returns its
  /// connection when it ends, possibly after a reload.
  package func borrow(_ address: PeerAddress, tls: TLSContext? = nil) -> Stream? {
    while let candidate = idle.withLock({ $0[address]?.popLast() }) {
      let stream = candidate.stream.take()
      guard Instant.now.since(candidate.since) < idleTimeout else {
        // The remaining connections have been idle even longer.
        clear(address)
        return nil
      }
      if stream.isEncrypted(with: tls), !stream.hasPendingInput { return stream }
    }
    return nil
  }

  /// Adds a connection whose last exchange is complete, unless it has unread data.
  package func put(_ stream: consuming Stream, _ address: PeerAddress) {
    // Unread data would be mistaken for the response to the next request.
    guard stream.unread.isEmpty else { return }
    let entry = Idle(stream: Handoff(stream), since: .now)
    // Closed outside the lock, when the dropped entry goes away.
    _ = idle.withLock { idle -> Idle? in
      idle[address, default: []].append(entry)
      guard idle[address, default: []].count > Self.idleMax else { return nil }
      return idle[address]?.removeFirst()
    }
  }

  /// Stores the TLS session that the next connection to the node can resume.
  func keep(_ resumption: TLSResumption, _ address: PeerAddress) { resumptions.withLock { $0[address] = resumption } }

  /// Returns the TLS session that the next connection to the node can resume.
  func resumption(_ address: PeerAddress) -> TLSResumption? { resumptions.withLock(\.self)[address] }

  /// Closes the connections that have been idle too long. They are useless here, and count towards the peer's
  /// connection limit.
  package func closeExpired() {
    let now = Instant.now
    // Closed outside the lock, when the list goes away.
    _ = idle.withLock { idle -> [ArraySlice<Idle>] in
      var expired: [ArraySlice<Idle>] = []
      for (address, entries) in idle {
        let old = entries.prefix { now.since($0.since) >= idleTimeout }
        idle[address] = old.count == entries.count ? nil : Array(entries.dropFirst(old.count))
        expired.append(old)
      }
      return expired
    }
  }

  /// Closes every idle connection, because the peer list has changed.
  package func clear() {
    resumptions.withLock { $0 = [:] }
    _ = idle.withLock { idle in
      let all = idle
      idle = [:]
      return all
    }
  }

  /// Closes the idle connections to one node.
  package func clear(_ address: PeerAddress) {
    _ = idle.withLock { $0.removeValue(forKey: address) }
  }
}
