import KVCore
import KVFollow
import KVHTTP
import KVLinux
import Synchronization

/// Processes the keys that one pass finds to differ. Depending on the mode, each key is counted, updated or verified.
final class KeyWork: Sendable {
  /// The kind of pass. The raw value labels the progress bar.
  enum Mode: String, Sendable {
    /// Counts the differences without changing anything.
    case survey = "LIST"
    case copy = "COPY"
    /// Reads everything that has already been copied from the source again, and compares it.
    case verify = "VERIFY"
  }

  /// The keys that have already been reported to the user, so that later passes do not report them again.
  final class ReportedKeys: Sendable {
    private static let countMax = 1 << 20
    private let hashes = Mutex<Set<Int>>([])

    fileprivate func isNew(_ key: [UInt8]) -> Bool {
      hashes.withLock { $0.count < Self.countMax ? $0.insert(key.hashValue).inserted : !$0.contains(key.hashValue) }
    }
  }

  /// A follower retries only briefly, because its next pass tries again anyway and other keys must not be delayed.
  private static let retriesOfSecondSite = Retries(retriesMax: 2)

  let context: ImportContext
  let mode: Mode
  let report = BulkReport()
  let tally = SharedTally()
  private let reportedKeys: ReportedKeys

  init(_ order: ImportContext, _ mode: Mode, reportedKeys: ReportedKeys) {
    (self.context, self.mode, self.reportedKeys) = (order, mode, reportedKeys)
  }

  var workerPool: WorkerPool {
    WorkerPool(nodes: context.nodes, taskCount: context.taskCount, report: report, showsProgress: context.showsProgress)
  }

  func sites(over connections: ConnectionCache) -> ClusterSites {
    ClusterSites(context: context, connections: connections, report: report, tally: tally)
  }

  /// Processes one key and returns whether it now matches the source. A failure is recorded in `report`.
  func process(_ key: [UInt8], listed: KeyVersions?, _ sites: ClusterSites) async -> Bool {
    guard !report.hasEnded, sites.context.backgroundCopies?.isCopying(key) != true else { return false }
    if let reason = context.obstacle(inName: key) {
      skipUnimportable(key, reason)
      return false
    }
    var listed = listed
    do throws(CommandError) {
      let retries = context.policy == nil ? context.source.retries : Self.retriesOfSecondSite
      let isDone = try await retries.run { () async throws(CommandError) in
        try await work(KeyImport(of: key, sites), listed: listed.take())
      }
      report.add(.unchanged)
      return isDone
    } catch {
      guard error.cause != .deletionDeferred else {
        tally.update { $0.deferredDeletionCount += 1 }
        return false
      }
      if error.status == .unreachable, !report.hasEnded, await !canBeListed(key, sites) { report.end(with: error) }
      let isNew = context.policy == nil || error != tally.value.outOfSpace?.error && reportedKeys.isNew(key)
      if !report.hasEnded { report.fail(error, isTold: isNew) }
      return false
    }
  }

  private func work(_ key: KeyImport<ClusterSites>, listed: KeyVersions?) async throws(CommandError) -> Bool {
    let histories = if let listed { listed } else { try await key.histories() }
    if let background = context.backgroundCopies, bytesToCopy(key.sites.plan(histories)) > background.largeBytes {
      await background.start(key.key) { [key = key.key] in await self.copyAlone(key) }
      return false
    }
    if mode == .copy { return try count(try await key.run(listed: histories), of: key.key) }
    if mode == .survey { return try count(try await key.decide(histories), of: key.key) }
    if let plan = try await key.decide(histories).plan, plan.deletes || !copyable(plan).isEmpty {
      tally.update { $0.changedDuringVerificationCount += 1 }
    }
    for (source, target) in histories.pairs {
      try await VersionCheck(source: source, target: target, sites: key.sites).verify()
    }
    return true
  }

  /// Returns the plan's additions, except those that are known to be refused.
  private func copyable(_ plan: KeyPlan) -> [SourceVersion] {
    plan.additions.filter { context.refusals.reason(for: $0) == nil }
  }

  private func bytesToCopy(_ plan: KeyPlan) -> Int {
    copyable(plan).reduce(into: ImportTally.Amount()) { $0.add($1.fingerprint) }.byteCount
  }

  /// Copies a key outside this pass, and returns whether it is complete.
  private func copyAlone(_ key: [UInt8]) async -> Result<Bool, CommandError> {
    var context = context
    context.backgroundCopies = nil
    let work = KeyWork(context, .copy, reportedKeys: reportedKeys)
    let isDone = await work.process(key, listed: nil, work.sites(over: ConnectionCache(context.nodes)))
    if let text = work.tally.value.changesText { Process.writeOutput("\(context.name): \(text)\n") }
    let counts = work.report.counts
    return (counts.fatalFailure ?? counts.lastFailure).map(Result.failure) ?? .success(isDone)
  }

  /// Returns whether both stores can list the key, in which case a failure is specific to that key. If a store is down,
  /// the pass must end, or every key would use up its retries.
  private func canBeListed(_ key: [UInt8], _ sites: ClusterSites) async -> Bool {
    var impatient = sites
    impatient.context.source.retries = .none
    return (try? await KeyImport(of: key, impatient).histories()) != nil
  }

  /// Records an outcome in the tally, and returns whether the key has been imported completely.
  private func count(_ outcome: KeyOutcome, of key: [UInt8]) throws(CommandError) -> Bool {
    switch outcome {
    case .reached(let plan):
      if mode == .survey { forecast(plan, of: key) }
      guard let obstacle = plan.obstacle else { return true }
      try count(obstacle, of: key)
    case .partial(_, let version, let reason):
      let id = version.id.map { " \(PrintableText.escape(Array($0.utf8)))" } ?? ""
      let subject = version.id == nil ? "it" : "its \(version.isCurrent ? "current" : "old") version\(id)"
      skipUnimportable(key, "\(subject) cannot be copied: \(reason)")
    case .blocked(let obstacle): try count(obstacle, of: key)
    case .onlyHere: reportSkipped(key, "it was written here, and the source lacks it")
    case .writtenHere:
      tally.update { $0.locallyWrittenKeyCount += 1 }
      reportSkipped(key, "it was written here, or imported from another address; the source's differs")
    case .changing:
      let reason = "\(context.source.address) keeps changing it, or does not send the version and ETag that it lists"
      throw CommandError(.failure, "FOLLOW \(PrintableText.escape(key)): \(reason)")
    }
    return false
  }

  private func count(_ obstacle: KeyPlan.Obstacle, of key: [UInt8]) throws(CommandError) {
    let subject = "FOLLOW \(PrintableText.escape(key))"
    switch obstacle {
    case .tooManyVersions: skipUnimportable(key, "it has more than \(KeyVersions.versionsMax) versions")
    case .gap(let count):
      let lack = "it lacks \(Counted(count, "old version")) of the source, and nothing can be put before a newer one"
      skipUnimportable(key, lack)
    // The remaining obstacles may be temporary, so they are retried.
    case .unlisted:
      throw CommandError(.unreachable, "\(subject): the listing of \(context.source.address) lacks its current version")
    case .unreadable:
      throw CommandError(.unreachable, "\(subject): it is damaged here, or too few of its hosts answer (kvctl status)")
    }
  }

  /// Counts what a plan would do, and names a key whose versions the source is likely to refuse.
  private func forecast(_ plan: KeyPlan, of key: [UInt8]) {
    let isArchived = plan.additions.contains(where: \.isArchived)
    tally.update { tally in
      for version in plan.additions { tally.copied.add(version.fingerprint) }
      if plan.deletes { tally.deletedCount += 1 }
      if plan.writes { tally.changedKeyCount += 1 }
      if isArchived { tally.archivedKeyCount += 1 }
    }
    guard isArchived else { return }
    report.printMessage("\(PrintableText.escape(key)): it has an archived version; restore that at the source first")
  }

  private func skipUnimportable(_ key: [UInt8], _ reason: String) {
    tally.update { $0.add(unimportable: key, reason) }
    reportSkipped(key, reason)
  }

  private func reportSkipped(_ key: [UInt8], _ reason: String) {
    if reportedKeys.isNew(key) { report.printMessage("\(PrintableText.escape(key)): left as it is: \(reason)") }
  }
}
