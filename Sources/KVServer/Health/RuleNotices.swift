import KVCluster
import KVCore
import KVHTTP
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

  private static let shownCharactersMax = 300

  private let layouts: LayoutStore
  private let watch: PeerWatch
  private let unruled = Mutex(Unruled())
  private let expiryFailure = Mutex<String?>(nil)

  init(_ layouts: LayoutStore, _ watch: PeerWatch) { (self.layouts, self.watch) = (layouts, watch) }

  func report(_ found: Unruled) { unruled.withLock { $0 = found } }

  /// Why expiry has been failing for long; nil if it has not.
  func report(expiryFailure reason: String?) { expiryFailure.withLock { $0 = reason } }

  var problems: [Problem] {
    var problems: [Problem] = []
    if layouts.lacksSettings { problems.append(Problem(.rulesUnknown)) }
    if layouts.settings.copy.isExpiryPaused {
      let heedless = layouts.current.value.topology.otherStoringPeers.filter { watch.lacks(.expiryPause, $0) }
      problems.append(Problem(.expiryPaused, heedless.map(\.name).listed))
    }
    if let reason = expiryFailure.withLock({ $0 }) { problems.append(Problem(.expiryFailing, Self.shortened(reason))) }
    let unruled = unruled.withLock { $0 }
    if let key = unruled.firstKey {
      problems.append(Problem(.versionsWithoutRule, Self.shortened(key.description), figures: ["count": unruled.count]))
    }
    let followed = layouts.current.value.followed.rules.map {
      "\(PrintableText.escape($0.prefix)) from \($0.following?.source ?? "")"
    }
    if !followed.isEmpty { problems.append(Problem(.following, Self.shortened(followed.listed))) }
    return problems
  }

  /// A message begins with a key, and ends with what is wrong.
  private static func shortened(_ text: String) -> String {
    guard text.count > shownCharactersMax else { return text }
    return "\(text.prefix(shownCharactersMax / 2))…\(text.suffix(shownCharactersMax / 2))"
  }
}
