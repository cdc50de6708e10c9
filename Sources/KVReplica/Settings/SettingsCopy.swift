import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Logging
import Synchronization

/// This host's copy of the access keys and rules: in force through `CurrentCluster`, and durable in the data directory.
package final class SettingsCopy: Sendable {
  /// The copy in memory (`wanted`), the copy on disk (`saved`), and what is known about their origin.
  private struct State {
    var wanted: SettingsCopyFile
    var saved: SettingsCopyFile
    /// The era of the settings that were restored from a backup, while the data directory has its restore mark.
    var restoredEra: UInt64?
    var generation = 0
    var hasSeenVersions = false
    var trouble = ErrorLogThrottle()
  }

  /// The host's cluster snapshot, which the host's additional disks also use for the settings.
  package let current: CurrentCluster
  /// Signalled when the settings in force change, or become known or unknown.
  package let changes = Event()
  private let store: Store
  private let logger: Logger
  /// When this host was last restored, in milliseconds since 1970; nil if no restore is known.
  private let hostRestoredAtMilliseconds: Int64?
  private let state: Mutex<State>

  /// Reads the file `settings`. If the file is unusable, the settings count as unknown and allow nothing until they are
  /// fetched from the settings record or another host.
  init(_ store: Store, _ current: CurrentCluster, _ logger: Logger) throws(SystemError) {
    var file = SettingsCopyFile()
    do throws(ByteReader.Malformed) { file = try SettingsCopyFile(in: store.dataDirectory.root) } catch {
      logger.error(
        "the data directory's file 'settings' cannot be used; access keys and rules are fetched again: \(error)")
      file.mayLackSettings = true
    }
    (self.store, self.current, self.logger) = (store, current, logger)
    let isRestored = try RestoreMark.isSet(in: store.dataDirectory.root)
    // The mark also reveals a backup that was put back without `kvctl restore`. This start then dates the restore.
    hostRestoredAtMilliseconds =
      isRestored ? Instant.wallMilliseconds : try LastRestore.milliseconds(in: store.dataDirectory.root)
    // The disks may have a later record.
    if isRestored, !current.value.configuration.diskPatterns.isEmpty { file.mayLackSettings = true }
    state = Mutex(State(wanted: file, saved: file, restoredEra: isRestored ? file.version.stamp.restoreCount : nil))
    if file.version != .none { current.install(file.version.settings) }
  }

  package var version: SettingsVersion { state.withLock { $0.wanted.version } }

  /// Whether one of this host's stores could have versions when it was opened.
  package var hasSeenVersions: Bool { state.withLock { $0.hasSeenVersions } }

  func noteVersions() {
    state.withLock { $0.hasSeenVersions = true }
    markUnknownIfEmpty()
  }

  /// Whether the cluster may have rules that this host has lost. Reading the settings record, or another host's copy,
  /// clears this.
  package var isUnknown: Bool { state.withLock { $0.wanted.mayLackSettings } }

  /// Whether the host was restored from a backup, and no new era of the settings has begun since.
  package var isRestored: Bool { state.withLock { $0.restoredEra == $0.wanted.version.stamp.restoreCount } }

  /// When this host, or another host of the cluster, was last restored, in milliseconds since 1970.
  package var restoredAtMilliseconds: Int64? {
    [hostRestoredAtMilliseconds, version.settings.restoredAtMilliseconds].compactMap(\.self).max()
  }

  /// Whether expiry is paused until the administrator resumes it.
  package var isExpiryPaused: Bool {
    let (isRestored, settings) = (isRestored, version.settings)
    return settings.isExpiryPaused || isRestored && settings.hasTimeBasedRemoval
  }

  /// Removes the restore mark, for a restore that the cluster need not know about.
  package func forgetRestore() async { await store.changingLayout { removeRestoreMark() } }

  /// Removes the restore mark. If that fails, the next start pauses expiry again.
  private func removeRestoreMark() {
    guard state.withLock({ $0.restoredEra.take() }) != nil else { return }
    try? RestoreMark.remove(in: store.dataDirectory.root)
  }

  /// Marks the settings as unknown if this copy is empty. Called on a sign that the host has lost its copy.
  func markUnknownIfEmpty() {
    state.withLock { if $0.wanted.version == .none { $0.wanted.mayLackSettings = true } }
    changes.signal()
  }

  /// Records that the settings record has nothing newer than this copy.
  package func markUpToDate() {
    if state.withLock({ exchange(&$0.wanted.mayLackSettings, with: false) }) { changes.signal() }
  }

  /// When each access key was last used on this host.
  package var accessKeyUses: TokenUses {
    var uses = state.withLock { $0.wanted.accessKeyUses }
    uses.retainOnly(current.value.access.tokens)
    return uses
  }

  package func noteUse(of token: Token) {
    let seconds = HTTPDate.now.secondsSince1970
    state.withLock { $0.wanted.accessKeyUses.note(token, atSeconds: seconds) }
  }

  /// Whether the version in force is on the disk.
  package var isDurable: Bool {
    state.withLock {
      ($0.saved.version.stamp, $0.saved.mayLackSettings) == ($0.wanted.version.stamp, $0.wanted.mayLackSettings)
    }
  }

  /// A counter that increases when this host joins a cluster, so that settings read before cannot be adopted into that
  /// cluster.
  package var generation: Int { state.withLock { $0.generation } }

  /// Puts a version in force unless a later one already is. Returns false if the version in force is not durable.
  @discardableResult
  package func adopt(_ version: SettingsVersion, since generation: Int? = nil) async -> Bool {
    let earlier = state.withLock { state -> SettingsVersion? in
      guard version.supersedes(state.wanted.version), generation ?? state.generation == state.generation else {
        return nil
      }
      state.wanted.mayLackSettings = false
      current.install(version.settings)
      return exchange(&state.wanted.version, with: version)
    }
    if let earlier {
      // Every host logs the changes, so that they are on record even if the host that made them is killed.
      for (change, author) in version.unloggedChanges(since: earlier) { logger.record(change, by: author) }
      changes.signal()
    }
    return isDurable ? true : await save()
  }

  /// Writes the file if anything has changed. Returns false if the write fails.
  @discardableResult
  package func save() async -> Bool {
    if state.withLock({ $0.wanted == $0.saved }) { return true }
    return await store.changingLayout { write() }
  }

  /// Discards the settings that this host had before it joined a cluster, where their expiry rules would delete the
  /// values of other hosts. The caller must hold the layout lock. Returns false if the change is not durable.
  func discardPreJoinSettings() -> Bool {
    let hadSettings = state.withLock { state in
      state.generation += 1
      current.install(SharedSettings())
      return !exchange(&state.wanted.version, with: .none).settings.isEmpty
    }
    if hadSettings {
      logger.warning("this host's access keys and rules give way to those of the cluster that it joins")
    }
    removeRestoreMark()
    return isDurable || write()
  }

  private func write() -> Bool {
    let tokens = current.value.access.tokens
    let file = state.withLock { state in
      state.wanted.accessKeyUses.retainOnly(tokens)
      return state.wanted
    }
    do throws(SystemError) {
      if !file.version.settings.versionRules.isEmpty { try store.features.allowVersions() }
      try file.write(in: store.dataDirectory.root)
    } catch {
      let reason = "the data directory's file 'settings' cannot be written: \(error)"
      if state.withLock({ $0.trouble.note(reason, at: .now) }) { logger.error("\(reason)") }
      return false
    }
    state.withLock { ($0.saved, $0.trouble) = (file, ErrorLogThrottle()) }
    if state.withLock({ $0.restoredEra != file.version.stamp.restoreCount }) { removeRestoreMark() }
    return true
  }
}
