import KVCluster
import KVCore
import KVLinux

/// A host that does not know the rules changes no value: it could destroy what they keep or lock.
extension LayoutStore {
  private static let settingsPatience = Duration.seconds(3)

  /// Before its first layout, a host has only the settings that it has made itself.
  package var lacksSettings: Bool { settings.copy.isUnknown && known != nil }

  /// Waits a moment until the host knows the settings. False if it still does not.
  nonisolated(nonsending) package func awaitSettings() async -> Bool {
    guard lacksSettings else { return true }
    let deadline = Instant.after(Self.settingsPatience)
    while true {
      let subscription = Event.Subscription(to: [settings.copy.changes])
      guard lacksSettings else {
        subscription.cancel()
        return true
      }
      guard await subscription.wait(until: deadline) == .ready else { return false }
    }
  }

  /// The same before a key is changed. No rule holds for the record itself.
  nonisolated(nonsending) package func mayChange(_ key: Key) async -> Bool {
    key == SettingsVersion.key ? true : await awaitSettings()
  }
}

extension Failure {
  package static func settingsUnknown(_ subject: String) -> Failure {
    Failure(
      .unavailable, "\(subject): the keys and rules cannot be read yet, so nothing was done (kvctl status)",
      outcome: WriteOutcome.none)
  }
}
