import KVCore

/// Which hosts are greeted in a round. A greeting informs both hosts, so in a large cluster most pairs can leave most rounds out.
package struct GreetingTurns: Sendable {
  /// A host that has reported within this time need not be greeted. Its report counts for more than twice as long.
  package static let reportAgeMax = Duration.seconds(2)

  private let turnCount: Int
  private var position: Int

  /// Each round greets `turnCount` hosts in turn, however well they are known: a host that calls may still be unreachable.
  package init(turnCount: Int = Geometry.greetingsPerRound, position: Int) {
    (self.turnCount, self.position) = (turnCount, position)
  }

  /// Divides the hosts for the next round.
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
