import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// Deletes the keys of parts, and of uploads' records, whose every copy is damaged and whose copy here was moved to quarantine.
///
/// A key without bytes cannot move to another host, so it blocks a change of the layout until it is deleted, and no client can
/// delete these. A reader loses nothing by it: the value lacks the part either way, and `PartListCheck` reports that. The file in
/// `quarantine/` stays.
struct LostParts: Worker {
  /// How often it looks while values move, and while a quarantined copy may still be repaired.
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
    // A move must not depend on the count: the file may have been removed from quarantine/ long ago.
    guard let layout = values.current.value.topology.layout, Instant.now >= notBefore,
      isUnfinished || layout.next != nil || store.quarantinedCount != quarantinedCount
    else { return }
    let start = Instant.now
    (quarantinedCount, isUnfinished) = (store.quarantinedCount, false)
    // Records lie among the keys that name their slot, as S3's parts do.
    for prefix in [PartName.prefix, S3UploadName.allParts] {
      try? await values.forEach(below: prefix, isOwnOnly: true) { value in
        guard let key = try? Key(value.key), await store.verifier.isQuarantined(key) else { return }
        if await !remove(key) { isUnfinished = true }
      }
    }
    notBefore = .after(max(Self.retryPause, Instant.now.since(start) * 9))
  }

  /// Deletes a key of which no owner has the bytes. A client of S3 may send the part again meanwhile. False if the key stays.
  private func remove(_ key: Key) async -> Bool {
    for condition in await values.conditionsIfLost(key) where (try? await values.delete(key, if: condition)) != nil {
      logger.warning("deleted a key of the nodes' own, as no intact copy is left", metadata: ["key": "\(key)"])
      return true
    }
    return false
  }
}
