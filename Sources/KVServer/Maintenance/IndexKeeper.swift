import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// The worker that maintains the index. It writes changes to the index, builds missing groups, and, when they are due,
/// compares the other groups with their files and saves their listings. It syncs the index when the store is idle.
struct IndexKeeper: Worker {
  /// The delay before the next attempt after a failure, or after a failed index has been rebuilt.
  private static let retryPause = Geometry.period(seconds: 60)
  /// The delay before the next audit if an audit could not be recorded. Without it, a full disk would be audited
  /// continuously.
  private static let unrecordedAuditPause = Geometry.period(seconds: 86_400)
  /// The ratio of rest to work, which limits background work such as comparisons to a tenth of the time.
  private static let restFactor = 9

  let store: Store
  let logger: Logger
  let pace: Duration
  /// Called for each key whose file has vanished, because other owners may still have a copy.
  private let onFileVanished: @Sendable (Key) -> Void
  private var nextAudit = Instant.now
  private var notBefore = Instant.now
  /// The time at which the directories and the unreadable files are next checked.
  private var nextDirectoryCheck = Instant.after(Self.retryPause)
  private var nextSaving = Instant.after(Self.retryPause)
  private var unreadable = ErrorLogThrottle()
  private var unreadableKeys = UnreadableKeysFile()

  init(store: Store, logger: Logger, pace: Duration, onFileVanished: @escaping @Sendable (Key) -> Void = { _ in }) {
    self.onFileVanished = onFileVanished
    self.store = store
    self.logger = logger
    self.pace = pace
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    for _ in ValuePath.shards where !Task.isCancelled {
      await updateIndexAndKeyLog()
      guard let group = store.indexer.groupDueForComparison() else { break }
      await store.indexer.compareIndex(of: group, restFactor: Self.restFactor)
    }
    store.vanishedValues.record()
    await auditIfDue()
    let text = store.index.unreadable.text
    if unreadable.note(text, at: .now), let text { logger.error("\(text)") }
    guard Instant.now >= nextSaving else { return }
    for group in store.keyLogWriter.takeGroupsWithIncompleteKeyLogs() where !Task.isCancelled {
      let began = Instant.now
      store.keyLogWriter.completeKeyLog(of: group)
      await throttle(since: began)
    }
    await saveListings()
    store.indexer.syncAtRest()
  }

  private mutating func auditIfDue() async {
    guard Instant.now >= nextAudit else { return }
    nextAudit = .after(Self.idlePace)
    guard store.audit.isDue else { return }
    let isBegun = (try? store.audit.begin()) != nil
    for group in ValuePath.shards.indices {
      let began = Instant.now
      do throws(SystemError) { report(vanished: try store.audit.run(of: group)) } catch {
        store.index.markForComparison([group])
      }
      guard await throttle(since: began) else { return }
    }
    if !isBegun || (try? store.audit.end()) == nil { nextAudit = .after(Self.unrecordedAuditPause) }
  }

  private func report(vanished keys: [Key]) {
    for key in keys {
      logger.warning("the file of a value has vanished from this disk", metadata: ["key": "\(key)"])
      onFileVanished(key)
    }
  }

  private mutating func saveListings() async {
    for group in ValuePath.shards.indices where !Task.isCancelled && store.indexer.isDueForSaving(group) {
      let began = Instant.now
      await store.indexer.saveListing(of: group)
      await throttle(since: began)
    }
    nextSaving = .after(Self.retryPause)
  }

  /// Pauses in proportion to the work done since `began`, to leave the disk to others. Returns false if the node is
  /// stopping.
  @discardableResult
  private mutating func throttle(since began: Instant) async -> Bool {
    let end = Instant.after(Instant.now.since(began) * Self.restFactor)
    guard await IOExecutor.current.wait(until: end) == .timedOut else { return false }
    await updateIndexAndKeyLog()
    return true
  }

  private mutating func updateIndexAndKeyLog() async {
    store.indexer.update()
    store.keyLogWriter.logNewKeys()
    if Instant.now >= nextDirectoryCheck {
      store.indexer.retryUnreadable()
      unreadableKeys.submitReadRetries(to: store.files, from: store.index)
      store.indexer.detectExternalChanges()
      nextDirectoryCheck = .after(Self.retryPause)
    }
    guard store.index.needsBuilding, Instant.now >= notBefore else { return }
    let failure = store.index.failure
    do throws(SystemError) {
      if let failure { logger.warning("the index has failed, and is being rebuilt: \(failure)") }
      try await store.indexer.build()
      if failure != nil { notBefore = .after(Self.retryPause) }
    } catch {
      notBefore = .after(Self.retryPause)
      logger.warning("the index cannot be made, so listings fail; the next try is in \(Self.retryPause): \(error)")
    }
  }
}
