import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that deletes the keys of parts and of upload records when every copy is damaged and this host's copy is in
/// quarantine.
///
/// A key without bytes cannot move to another host, so it blocks a layout change until it is deleted, and clients
/// cannot delete these keys. Readers lose nothing: the value lacks the part either way, and `PartListCheck` reports
/// that. The file in `quarantine/` is kept.
struct LostParts: Worker {
  /// The interval between checks while values are moving, and while a quarantined copy may still be repaired.
  private static let retryPause = Duration.seconds(5)

  let values: ValueService
  let store: Store
  let layoutChanges: Event
  let logger: Logger
  private var quarantinedCount: Int?
  private var isUnfinished = true
  private var notBefore = Instant.now

  init(values: ValueService, store: Store, layoutChanges: Event, logger: Logger) {
    (self.values, self.store, self.layoutChanges, self.logger) = (values, store, layoutChanges, logger)
  }

  var pace: Duration { Instant.now < notBefore ? notBefore.since(.now) : Self.retryPause }
  var events: [Event] { [layoutChanges] }
  var delay: Duration { .seconds(1) }

  mutating func step() async {
    // During a move the scan runs regardless of the count, because the file may have been removed from quarantine/ long
    // ago.
    guard let layout = values.current.value.topology.layout, Instant.now >= notBefore,
      isUnfinished || layout.next != nil || store.quarantinedCount != quarantinedCount
    else { return }
    let start = Instant.now
    (quarantinedCount, isUnfinished) = (store.quarantinedCount, false)
    // Upload records, like S3's parts, are stored among the keys that name their own slot.
    for prefix in [PartName.prefix, S3UploadName.allPartsPrefix] {
      try? await values.forEach(below: prefix, isOwnOnly: true) { value in
        guard let key = try? Key(value.key), await store.verifier.isQuarantined(key) else { return }
        if await !remove(key) { isUnfinished = true }
      }
    }
    notBefore = .after(max(Self.retryPause, Instant.now.since(start) * 9))
  }

  /// Deletes a key if no owner has its bytes, and returns whether it did. The deletion is conditional, because an S3
  /// client may send the part again in the meantime.
  private func remove(_ key: Key) async -> Bool {
    for condition in await values.conditionsIfLost(key) where (try? await values.delete(key, if: condition)) != nil {
      logger.warning("deleted a key of the nodes' own, as no intact copy is left", metadata: ["key": "\(key)"])
      return true
    }
    return false
  }
}
