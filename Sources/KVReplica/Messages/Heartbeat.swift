import KVCluster
import KVCore
import KVLinux

/// Tells the other hosts again and again how this one does, and hears how they do: so a layout reaches every host, and a wish
/// every host that has to agree to it.
struct Heartbeat: Worker {
  /// How long between two rounds; and before the first layout, or between two looks for news while values move.
  private static let steadyPace = Duration.seconds(1)
  private static let quickPace = Duration.milliseconds(100)
  /// A power cut takes what was heard of other disks within this time.
  private static let savingInterval = Duration.seconds(30)

  package let layouts: LayoutStore
  package let peerRequests: PeerRequestHandler
  var nextSaving = Instant.after(Self.savingInterval)

  var nextRound = Instant.now
  /// What the proposer was told last, between two rounds.
  var told: Hello?

  var pace: Duration { isQuick ? Self.quickPace : Self.steadyPace }

  mutating func begin() async { await step() }

  mutating func step() async {
    // While values move, only the proposer waits for news. Were all told each time, a change would cost each host more the more
    // hosts there are.
    guard layouts.known?.next == nil || Instant.now >= nextRound else {
      let hello = layouts.hello
      if told.map(hello.isNews(after:)) ?? true { await peerRequests.exchangeWithProposer() }
      return told = hello
    }
    await tellAll()
    nextRound = .after(Self.steadyPace)
    if Instant.now >= nextSaving, layouts.hasUnsavedHistories {
      await layouts.saveHistories()
      nextSaving = .after(Self.savingInterval)
    }
    if layouts.isStandingOpen { await layouts.settleStanding() }
    if layouts.lacksAddress { await layouts.reloaded() }
  }

  private var isQuick: Bool {
    guard layouts.current.value.configuration.peers.count > 0 else { return false }
    return layouts.known.map { $0.next != nil } ?? true
  }

  /// Tells all other hosts how this one does, and hears how they do.
  func tellAll() async {
    let cluster = layouts.current.value
    let replies = await peerRequests.exchangeWithAll(cluster)
    layouts.asked(
      cluster, silent: replies.filter { $0.1 != .heard }.map(\.0),
      outdated: replies.filter { $0.1 == .outdated }.map(\.0))
  }
}
