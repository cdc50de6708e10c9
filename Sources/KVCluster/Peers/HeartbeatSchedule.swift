import KVCore

/// Selects the hosts that are sent a heartbeat in each round. One exchange informs both hosts, so in a large cluster
/// most pairs of hosts can skip most rounds.
package struct HeartbeatSchedule: Sendable {
  /// A host that has reported within this period needs no heartbeat. Its report stays valid for more than twice as
  /// long.
  package static let reportAgeMax = Duration.seconds(2)

  private let turnCount: Int
  private var position: Int

  /// Each round includes `turnCount` hosts in rotation even if their reports are fresh, because a host that sends
  /// heartbeats may still be unreachable from here.
  package init(turnCount: Int = Geometry.heartbeatsPerRound, position: Int) {
    (self.turnCount, self.position) = (turnCount, position)
  }

  /// Splits `hosts` into those that are sent a heartbeat in the next round, and those that are skipped.
  package mutating func next<Host>(of hosts: [Host], isUpToDate: (Host) -> Bool) -> (due: [Host], spared: [Host]) {
    guard !hosts.isEmpty else { return ([], []) }
    position = (position + turnCount) % hosts.count
    var (due, spared) = ([Host](), [Host]())
    for (index, host) in hosts.enumerated() {
      let hasTurn = (index + hosts.count - position) % hosts.count < turnCount
      if hasTurn || !isUpToDate(host) { due.append(host) } else { spared.append(host) }
    }
    return (due, spared)
  }
}
