import KVCore
import KVLinux

/// A peer whose host name does not resolve, with the error.
package struct UnresolvedPeer: CustomStringConvertible, Sendable {
  /// The maximum number of peers that are reported individually.
  private static let reportedMax = 10
  private static let threadCount = 8

  package let peer: Peer
  package let error: ResolveError

  /// A one-line message for the administrator who wrote the peer list.
  package var description: String { "[Peers] \(peer): \(error)" }

  /// Resolves the names in the peer list, and passes the messages about failures to `tell`. The lookups run
  /// concurrently and time out like a connection, so a name server that is down causes only a short delay.
  package static func check(_ configuration: Configuration, _ tell: @escaping @Sendable (String) -> Void) {
    let peers = configuration.peers.filter { if case .name = $0.address.host { true } else { false } }
    guard !peers.isEmpty else { return }
    do throws(SystemError) {
      let names = PeerAddressResolver(threads: try IOExecutor(name: "outside", threadCount: threadCount))
      try IOExecutor(name: "names", threadCount: 1).runToEnd {
        lines(await names.unresolved(peers, within: configuration.limits.connectTimeout)).forEach(tell)
      }
    } catch {
      tell("the names in [Peers] cannot be looked up: \(error)")
    }
  }

  /// Returns a message for each of the first few peers, and one summary for the rest.
  package static func lines(_ unresolved: [UnresolvedPeer]) -> [String] {
    let lines = unresolved.prefix(reportedMax).map(\.description)
    let rest = unresolved.count - lines.count
    return rest == 0 ? lines : lines + ["[Peers] \(Counted(rest, "more name")) cannot be resolved either"]
  }
}

extension PeerAddressResolver {
  /// Returns the peers whose names do not resolve, in the given order.
  func unresolved(_ peers: [Peer], within timeout: Duration) async -> [UnresolvedPeer] {
    await withTaskGroup(of: (Int, UnresolvedPeer)?.self) { group in
      for (index, peer) in peers.enumerated() {
        guard case .name(let name) = peer.address.host else { continue }
        group.addTask(executorPreference: IOExecutor.current) {
          do throws(ResolveError) {
            _ = try await self.addresses(of: name, peer.address, within: timeout)
            return nil
          } catch {
            return (index, UnresolvedPeer(peer: peer, error: error))
          }
        }
      }
      var found: [(Int, UnresolvedPeer)] = []
      for await unresolved in group { if let unresolved { found.append(unresolved) } }
      return found.sorted { $0.0 < $1.0 }.map(\.1)
    }
  }
}
