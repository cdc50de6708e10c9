import KVCore

/// Schedules probes of the peers that have been silent for a while. Without probes, a peer that receives no requests
/// could be down unnoticed.
package struct ProbeSchedule: Sendable {
  /// The lower bound on the time between the last contact with a peer and its probe. Each pause is random between
  /// `pauseMin` and `pauseMax`, so that probes are not synchronised across peers or hosts.
  package static let pauseMin = Duration.seconds(8)
  package static let pauseMax = Duration.seconds(12)

  private struct Entry {
    /// The time of the last contact or probe.
    var since: Instant
    var pause: Duration
  }

  private var entries: [PeerAddress: Entry] = [:]

  package init() {}

  /// Returns the peers that are due for a probe, and records them as probed. `heardAt` returns when a request last
  /// showed a peer's state. `chance` must return a new random number from 0 to 1 on each call.
  package mutating func due(
    among peers: [Peer], at now: Instant, heardAt: (Peer) -> Instant?, chance: () -> Double
  ) -> [Peer] {
    var due: [Peer] = []
    var next: [PeerAddress: Entry] = [:]
    for peer in peers {
      // A new peer is probed soon, but at a random time.
      var entry = entries[peer.address] ?? Entry(since: now, pause: Self.pauseMin * chance())
      if let heard = heardAt(peer), heard > entry.since { entry = Entry(since: heard, pause: Self.pause(chance())) }
      if now.since(entry.since) >= entry.pause {
        due.append(peer)
        entry = Entry(since: now, pause: Self.pause(chance()))
      }
      next[peer.address] = entry
    }
    entries = next
    return due
  }

  private static func pause(_ chance: Double) -> Duration { pauseMin + (pauseMax - pauseMin) * chance }
}
