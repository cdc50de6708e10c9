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
  let acceptors: Acceptors
  let logger: Logger
  let pace = Duration.seconds(1)
  private var quarantinedCount: Int?
  private var isUnfinished = true
  private var notBefore = Instant.now

  init(values: ValueService, acceptors: Acceptors, logger: Logger) {
    (self.values, self.acceptors, self.logger) = (values, acceptors, logger)
  }

  private var store: Store { acceptors.store }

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
        guard let key = try? Key(value.key), key.isPart || UploadRecord.isStored(under: key),
          await store.isQuarantined(key)
        else { return }
        if await !remove(key) { isUnfinished = true }
      }
    }
    notBefore = .after(max(Self.retryPause, Instant.now.since(start) * 9))
  }

  /// False if the key stays.
  private func remove(_ key: Key) async -> Bool {
    guard await isLost(key), (try? await values.delete(key)) != nil else { return false }
    logger.warning("deleted a key of the nodes' own, as no intact copy is left", metadata: ["key": "\(key)"])
    return true
  }

  /// Whether every owner says that it has no bytes of the key. A majority is not enough: the last intact copy may be on a host
  /// that is down.
  private func isLost(_ key: Key) async -> Bool {
    guard let layout = values.current.value.topology.layout else { return false }
    for voter in layout.view(of: key.slot).voters {
      guard case .answer(.holds(let testimony), voter) = await acceptors.ask(.read, key, of: voter, layout, source: nil)
      else { return false }
      if let held = testimony.held, held.descriptor.kind == .value, held.hasBytes { return false }
    }
    return true
  }
}
