import KVCluster
import KVCore
import KVReplica
import Synchronization

/// The problems of a host with the rules.
final class RuleNotices: Sendable {
  /// Old versions that no rule keeps, and no removal of a rule lets go.
  struct Unruled: Sendable {
    private(set) var count = 0
    private(set) var firstKey: Key?

    mutating func add(_ keys: [Key]) { (count, firstKey) = (count + keys.count, firstKey ?? keys.first) }
  }

  private static let shownCharactersMax = 200

  private let layouts: LayoutStore
  private let watch: PeerWatch
  private let unruled = Mutex(Unruled())

  init(_ layouts: LayoutStore, _ watch: PeerWatch) { (self.layouts, self.watch) = (layouts, watch) }

  func report(_ found: Unruled) { unruled.withLock { $0 = found } }

  var problems: [Problem] {
    var problems: [Problem] = []
    if layouts.lacksSettings { problems.append(Problem(.rulesUnknown)) }
    if layouts.settings.copy.isExpiryPaused {
      let heedless = layouts.current.value.topology.otherStoringPeers.filter { watch.lacks(.expiryPause, $0) }
      problems.append(Problem(.expiryPaused, heedless.map(\.name).listed))
    }
    let unruled = unruled.withLock { $0 }
    if let key = unruled.firstKey {
      let shown = String(key.description.prefix(Self.shownCharactersMax))
      problems.append(Problem(.versionsWithoutRule, shown, figures: ["count": unruled.count]))
    }
    return problems
  }
}
