import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import Logging

/// Counts the store's values after the start, and again whenever a check has moved damaged ones to quarantine or values
/// were packed.
///
/// Other processes do that, so their directories are all that tells of it.
struct QuarantineWatch: Worker {
  /// When each file was last changed, by its name. A name that repair has freed may be taken again before the next look.
  private typealias Files = [String: Int64]

  /// How many damaged values are named in the log at a time.
  private static let namedMax = 20
  private static let recountPause = Geometry.period(seconds: 60)

  let store: Store
  let lastCheck: LastCheck
  let incomplete: IncompleteValues
  let logger: Logger
  let pace: Duration
  /// Called for each damaged value: others may have them undamaged.
  let damaged: @Sendable (Key) -> Void
  private var known: Files?
  private var trouble = RepeatedError()
  /// When the values are counted again, because some could not be.
  private var recount: Instant?
  private var nextCorrection = Instant.now
  private var countTrouble = RepeatedError()
  private var exchangeTimes: [Int64?] = []
  /// A packer changes something all the time; counting takes a tenth of the time at most.
  private var earliestRecount = Instant.now

  init(
    store: Store, lastCheck: LastCheck, incomplete: IncompleteValues, logger: Logger, pace: Duration,
    damaged: @escaping @Sendable (Key) -> Void
  ) {
    self.damaged = damaged
    self.store = store
    self.lastCheck = lastCheck
    self.incomplete = incomplete
    self.logger = logger
    self.pace = pace
  }

  /// The first look, which waits for the groups that the index lacks.
  mutating func begin() async {
    known = look(knowing: [:])
    lastCheck.look()
    if let known, !known.isEmpty { logger.warning("\(Problem(.quarantined, figures: ["count": known.count]).line)") }
    for name in (known ?? [:]).keys { _ = note(name) }
    await countValues()
  }

  mutating func step() async {
    lastCheck.look()
    correctGuess()
    guard let files = look(knowing: known ?? [:]), files != known else {
      // A damaged value may have come and gone since the last look, if it was repaired at once.
      if store.exchangeTimes != exchangeTimes { recount = earliestRecount }
      if let recount, .now >= recount { await countValues() }
      return
    }
    if let known { tell(files.filter { known[$0.key] != $0.value }.keys.sorted()) }
    known = files
    // An operator who empties quarantine/ may take the marks away too.
    store.indexer.lookAtDirectories()
    await countValues()
  }

  /// The values in quarantine/, of which some are known already.
  private mutating func look(knowing known: Files) -> Files? {
    do throws(SystemError) {
      var found = Files()
      for name in try store.dataDirectory.quarantine.names() where !MovedKey.isOwnFile(name) {
        let changedAt = (try? store.dataDirectory.quarantine.status(of: name))?.changedAtNanoseconds ?? known[name] ?? 0
        // A mark lies there for a moment, before it changes places with its value.
        if known[name] == changedAt || !isUnusedMark(name) { found[name] = changedAt }
      }
      store.quarantinedCount = found.count
      return found
    } catch {
      let text = "quarantine/ cannot be read: \(error)"
      if trouble.note(text, at: .now) { logger.warning("\(text)") }
      return nil
    }
  }

  private func isUnusedMark(_ name: String) -> Bool {
    // What cannot be looked at is worth being named.
    (try? Quarantine.isUnusedMark(name, in: store.dataDirectory.quarantine)) ?? false
  }

  /// Has the key of a damaged value looked at again. False if the key is not known.
  private func note(_ name: String) -> Bool {
    guard let key = key(of: name) else { return false }
    store.indexer.noteChange(of: key)
    damaged(key)
    if let valueKey = store.verifier.noteQuarantined(name) { incomplete.suspect(valueKey) }
    return true
  }

  private func tell(_ names: [String]) {
    if names.map(note).contains(false) { store.index.suspect(Array(ValuePath.shards.indices)) }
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
    (try? MovedKey.read(of: name, in: store.dataDirectory.quarantine)) ?? nil
  }

  /// Counts one shard again in which a read has failed. The error may last, so this is done seldom.
  private mutating func correctGuess() {
    guard .now >= nextCorrection, let shard = store.usage.takeGuessedShard() else { return }
    if (try? store.indexer.count(shard: shard)) == nil { store.usage.noteGuess(shard: shard) }
    nextCorrection = .after(Self.recountPause)
  }

  private mutating func countValues() async {
    let start = Instant.now
    defer { earliestRecount = .after(Instant.now.since(start) * 9) }
    exchangeTimes = store.exchangeTimes
    var failure: SystemError?
    for number in ValuePath.shards.indices where !Task.isCancelled {
      await store.indexer.prepare(of: number)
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
