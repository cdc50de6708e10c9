import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that counts the store's values at startup, and again whenever a scrub has moved damaged values to
/// quarantine or values have been compressed.
///
/// Other processes do that work, so changes in their directories are the only sign of it.
struct QuarantineWatch: Worker {
  /// The change time of each file, by name. A name that repair has freed may be reused before the next scan.
  private typealias Files = [String: Int64]

  /// The maximum number of damaged values that are logged by name at a time.
  private static let namedMax = 20
  private static let recountPause = Geometry.period(seconds: 60)

  let store: Store
  let lastCheck: LastCheck
  let incomplete: IncompleteValues
  let logger: Logger
  let pace: Duration
  /// Called for each damaged value, because other owners may have an intact copy.
  let onValueDamaged: @Sendable (Key) -> Void
  private var knownFiles: Files?
  private var repeatedError = ErrorLogThrottle()
  /// The time of the next recount, if one is pending.
  private var recount: Instant?
  private var nextCorrection = Instant.now
  private var countTrouble = ErrorLogThrottle()
  private var exchangeTimes: [Int64?] = []
  /// Limits counting to a tenth of the time, because a running compression changes files continuously.
  private var earliestRecount = Instant.now

  init(
    store: Store, lastCheck: LastCheck, incomplete: IncompleteValues, logger: Logger, pace: Duration,
    onValueDamaged: @escaping @Sendable (Key) -> Void
  ) {
    self.onValueDamaged = onValueDamaged
    self.store = store
    self.lastCheck = lastCheck
    self.incomplete = incomplete
    self.logger = logger
    self.pace = pace
  }

  /// Performs the first scan and count, which waits for the groups that are missing from the index.
  mutating func begin() async {
    knownFiles = scan(knowing: [:])
    lastCheck.refresh()
    if let knownFiles, !knownFiles.isEmpty {
      logger.warning("\(Problem(.quarantined, figures: ["count": knownFiles.count]).line)")
    }
    for name in (knownFiles ?? [:]).keys { _ = markForRepair(name) }
    await countValues()
  }

  mutating func step() async {
    lastCheck.refresh()
    recountFailedShard()
    guard let files = scan(knowing: knownFiles ?? [:]), files != knownFiles else {
      // A damaged value that was repaired immediately may have entered and left quarantine since the last scan.
      if store.lastFileExchangeTimes != exchangeTimes { recount = earliestRecount }
      if let recount, .now >= recount { await countValues() }
      return
    }
    if let knownFiles { reportDamaged(files.filter { knownFiles[$0.key] != $0.value }.keys.sorted()) }
    knownFiles = files
    // An operator who empties quarantine/ may remove the marks too.
    store.indexer.detectExternalChanges()
    await countValues()
  }

  /// Returns the values in quarantine/, or nil if the directory cannot be read. `known` is the result of the
  /// previous scan.
  private mutating func scan(knowing known: Files) -> Files? {
    do throws(SystemError) {
      var found = Files()
      for name in try store.dataDirectory.quarantine.names() where !MovedFileKeyRecord.isSidecarFile(name) {
        let changedAt = (try? store.dataDirectory.quarantine.status(of: name))?.changedAtNanoseconds ?? known[name] ?? 0
        // A mark is stored in quarantine/ briefly, before it is exchanged with its value.
        if known[name] == changedAt || !isUnusedMark(name) { found[name] = changedAt }
      }
      store.quarantinedCount = found.count
      return found
    } catch {
      let text = "quarantine/ cannot be read: \(error)"
      if repeatedError.note(text, at: .now) { logger.warning("\(text)") }
      return nil
    }
  }

  private func isUnusedMark(_ name: String) -> Bool {
    // A file that cannot be examined is reported as a damaged value.
    (try? Quarantine.isUnusedMark(name, in: store.dataDirectory.quarantine)) ?? false
  }

  /// Marks the key of a quarantined file for reindexing and repair. Returns false if the key is unknown.
  private func markForRepair(_ name: String) -> Bool {
    guard let key = key(of: name) else { return false }
    store.indexer.noteChange(of: key)
    onValueDamaged(key)
    if let valueKey = store.verifier.noteQuarantined(name) { incomplete.suspect(valueKey) }
    return true
  }

  private func reportDamaged(_ names: [String]) {
    if names.map(markForRepair).contains(false) { store.index.markForComparison(Array(ValuePath.shards.indices)) }
    for name in names.prefix(Self.namedMax) {
      let key = key(of: name)?.description ?? "unknown"
      logger.error(
        "a damaged value was moved away",
        metadata: ["key": "\(key)", "file": "quarantine/\(PrintableText.escape(Array(name.utf8)))"])
    }
    if names.count > Self.namedMax {
      let further = names.count - Self.namedMax
      let what = further == 1 ? "1 further damaged value was" : "\(further) further damaged values were"
      logger.error("\(what) moved to quarantine/")
    }
  }

  private func key(of name: String) -> Key? {
    (try? MovedFileKeyRecord.read(of: name, in: store.dataDirectory.quarantine)) ?? nil
  }

  /// Recounts one shard in which a read has failed. The error may persist, so this is done rarely.
  private mutating func recountFailedShard() {
    guard .now >= nextCorrection, let shard = store.usage.popInexactShard() else { return }
    if (try? store.indexer.count(shard: shard)) == nil { store.usage.markInexact(shard: shard) }
    nextCorrection = .after(Self.recountPause)
  }

  private mutating func countValues() async {
    let start = Instant.now
    defer { earliestRecount = .after(Instant.now.since(start) * 9) }
    exchangeTimes = store.lastFileExchangeTimes
    var failure: SystemError?
    for number in ValuePath.shards.indices where !Task.isCancelled {
      await store.indexer.refreshIndex(of: number)
      if Task.isCancelled { return }
      do throws(SystemError) { try store.indexer.count(shard: number) } catch { failure = failure ?? error }
      await IOExecutor.pause()
    }
    recount = failure == nil ? nil : .after(Self.recountPause)
    let text = failure.map {
      "the values cannot be counted, so metrics and status do not show how many there are: \($0)"
    }
    if countTrouble.note(text, at: .now), let text { logger.warning("\(text)") }
  }
}
