import KVCore
import KVLinux
import KVReplica

/// A worker that reconciles this host's copy of the settings with the cluster's record, and saves when each access key
/// was last used.
struct SettingsKeeper: Worker {
  private static let period = Geometry.period(seconds: 60)
  private static let retryPause = Duration.milliseconds(500)
  private static let savingInterval = Duration.seconds(600)

  let record: SettingsRecord
  private let settingsGate: SettingsGate
  private let layoutChanges: Event
  private var nextComparison = Instant.after(Self.period)
  private var nextSaving = Instant.after(Self.savingInterval)

  init(record: SettingsRecord, settingsGate: SettingsGate, layoutChanges: Event) {
    (self.record, self.settingsGate, self.layoutChanges) = (record, settingsGate, layoutChanges)
  }

  private var copy: SettingsCopy { record.exchange.copy }

  var events: [Event] { [copy.changes, layoutChanges, record.exchange.newerSettingsReported] }

  private var hasUnresolvedRestore: Bool { copy.isRestored || record.exchange.unverifiedNewerStamp != nil }

  var pace: Duration {
    if settingsGate.lacksSettings { return Self.retryPause }
    return hasUnresolvedRestore ? Self.retryPause * 4 : max(nextComparison.since(.now), .zero)
  }

  /// The delay prevents a busy loop, because a step can itself signal one of the events.
  let delay = Duration.milliseconds(100)

  mutating func begin() async { await step() }

  mutating func step() async {
    let isDue = Instant.now >= nextComparison
    if isDue { nextComparison = .after(Self.period) }
    // The error is ignored here, because it is reported to the clients that need the record.
    if settingsGate.lacksSettings || isDue && copy.current.value.usesSettings { try? await record.reconcile() }
    if hasUnresolvedRestore { try? await record.resolveRestore() }
    if isDue { await removeEndedKeepRules() }
    // Saving also retries a failed write.
    guard Instant.now >= nextSaving || !copy.isDurable else { return }
    await copy.save()
    nextSaving = .after(Self.savingInterval)
  }

  /// Removes the temporary keep rules whose time has certainly passed. After a failure, the next period tries again.
  private func removeEndedKeepRules() async {
    guard record.exchange.allowsExpiry, let now = record.exchange.clusterTimeLowerBound else { return }
    let hasEnded = { (rule: PrefixRule) in rule.temporaryKeep?.hasEnded(at: now) == true }
    guard copy.version.settings.rules.contains(where: hasEnded) else { return }
    _ = try? await record.change("RULES") { $0.replaceRules(where: hasEnded, by: []) }
  }
}
