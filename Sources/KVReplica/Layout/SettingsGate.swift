import KVCluster
import KVCore
import KVLinux

/// Holds requests back while the host does not know the cluster's access keys and rules. Such a host must not change
/// any value, because the change could destroy data that the rules retain or lock.
package struct SettingsGate: Sendable {
  private static let settingsTimeout = Duration.seconds(3)

  let copy: SettingsCopy
  /// Whether a layout is in force on this disk.
  let hasLayout: @Sendable () -> Bool

  /// Whether the host does not know the cluster's settings. False before its first layout, when a host has only the
  /// settings that it made itself.
  package var lacksSettings: Bool { copy.isUnknown && hasLayout() }

  /// Waits briefly until the host knows the settings. Returns false if it still does not.
  nonisolated(nonsending) package func awaitSettings() async -> Bool {
    guard lacksSettings else { return true }
    let deadline = Instant.after(Self.settingsTimeout)
    while true {
      let subscription = Event.Subscription(to: [copy.changes])
      guard lacksSettings else {
        subscription.cancel()
        return true
      }
      guard await subscription.wait(until: deadline) == .ready else { return false }
    }
  }

  /// Waits briefly for the settings before a key is changed, and returns whether the change may proceed. The settings
  /// record itself is exempt, since no rule applies to it.
  nonisolated(nonsending) package func mayChange(_ key: Key) async -> Bool {
    key == SettingsVersion.key ? true : await awaitSettings()
  }
}

extension Failure {
  package static func settingsUnknown(_ subject: String) -> Failure {
    Failure(
      .unavailable, "\(subject): the access keys and rules cannot be read yet, so nothing was done (kvctl status)",
      outcome: WriteOutcome.none)
  }
}
