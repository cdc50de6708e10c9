import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import Synchronization

/// Collects this host's problems that concern rules: expiry, quotas, versions and followers.
final class RuleNotices: Sendable {
  /// A count of the old versions that no rule keeps, and that were not released by the removal of a rule.
  struct VersionsWithoutRule: Sendable {
    private(set) var count = 0
    private(set) var firstKey: Key?

    mutating func add(_ keys: [Key]) { (count, firstKey) = (count + keys.count, firstKey ?? keys.first) }
  }

  private static let shownCharactersMax = 300

  let quotaLedger = QuotaLedger()
  private let current: CurrentCluster
  private let settings: SettingsCopy
  private let settingsGate: SettingsGate
  private let versionsWithoutRule = Mutex(VersionsWithoutRule())
  private let expiryFailure = Mutex<String?>(nil)
  /// The followers' reports by prefix, with nil for a prefix that has no report. A prefix is absent until this host has
  /// tried to read its report.
  private let reports = Mutex<[[UInt8]: FollowerReport?]>([:])

  init(current: CurrentCluster, settings: SettingsCopy, settingsGate: SettingsGate) {
    (self.current, self.settings, self.settingsGate) = (current, settings, settingsGate)
  }

  func report(_ found: VersionsWithoutRule) { versionsWithoutRule.withLock { $0 = found } }

  /// Records the reason for a persistent failure of expiry. Nil clears it.
  func report(expiryFailure reason: String?) { expiryFailure.withLock { $0 = reason } }

  /// Records the followers' reports that could be read. For the others, the previous report is kept and continues to
  /// age.
  func report(_ read: [[UInt8]: Result<FollowerReport?, ExchangeError>]) {
    let followed = Set(current.value.followedPrefixes.secondSites.map(\.prefix))
    reports.withLock { known in
      for (prefix, outcome) in read {
        switch outcome {
        case .success(let report): known.updateValue(report, forKey: prefix)
        case .failure: known.updateValue(known[prefix] ?? nil, forKey: prefix)
        }
      }
      known = known.filter { followed.contains($0.key) }
    }
  }

  var secondSites: [SecondSite] {
    let known = reports.withLock { $0 }
    return current.value.followedPrefixes.secondSites.map {
      SecondSite(
        prefix: $0.prefix, source: $0.source, sinceMilliseconds: $0.sinceMilliseconds, report: known[$0.prefix] ?? nil)
    }
  }

  var quotaUsages: [QuotaUsage] { quotaLedger.usages(of: current.value.prefixQuotas) }

  var problems: [Problem] {
    var problems: [Problem] = []
    if settingsGate.lacksSettings { problems.append(Problem(.rulesUnknown)) }
    if settings.isExpiryPaused { problems.append(Problem(.expiryPaused)) }
    let unreadable = current.value.settings.unreadableHistories
    if !unreadable.isEmpty {
      problems.append(Problem(.historyUnreadable, figures: ["bytes": unreadable.reduce(0) { $0 + $1.count }]))
    }
    if let reason = expiryFailure.withLock({ $0 }) { problems.append(Problem(.expiryFailing, Self.shortened(reason))) }
    if let text = quotaUsages.filter({ !$0.isComplete }).summary { problems.append(Problem(.sizeUncounted, text)) }
    let unruled = versionsWithoutRule.withLock { $0 }
    if let key = unruled.firstKey {
      problems.append(Problem(.versionsWithoutRule, Self.shortened(key.description), figures: ["count": unruled.count]))
    }
    let imports = current.value.followedPrefixes.rules.filter { $0.following?.sinceMilliseconds == nil }
    if let first = imports.first {
      let sources = imports.map { "\(PrintableText.escape($0.prefix)) from \($0.following?.source ?? "")" }
      let prefix = String(decoding: first.prefix, as: UTF8.self)
      problems.append(Problem(.following, Self.shortened(sources.listed), targets: [prefix]))
    }
    let tried = reports.withLock { Set($0.keys) }
    return problems
      + secondSites.filter { tried.contains($0.prefix) }.problems(atMilliseconds: Instant.wallMilliseconds)
  }

  private static func shortened(_ text: String) -> String { PrintableText.shortened(text, to: shownCharactersMax) }
}
