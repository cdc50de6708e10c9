import KVCore
import KVLinux
import KVReplica

/// Compares this host's copy of the settings with their record, and writes down when tokens were last used.
struct SettingsKeeper: Worker {
  private static let savingInterval = Duration.seconds(600)

  let record: SettingsRecord
  let pace = Geometry.period(seconds: 60)
  private var nextSaving = Instant.after(Self.savingInterval)

  init(record: SettingsRecord) { self.record = record }

  mutating func step() async {
    let copy = record.exchange.copy
    // Clients that need the record are told why it cannot be read.
    if copy.current.value.usesSettings { try? await record.reconcile() }
    // This also repeats a write that has failed.
    guard Instant.now >= nextSaving || !copy.isDurable else { return }
    await copy.save()
    nextSaving = .after(Self.savingInterval)
  }
}
