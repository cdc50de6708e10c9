import KVCore
import KVFollow
import KVHTTP
import Synchronization

/// One walk through both listings, side by side. Each key that differs is looked at again, and is then counted or changed.
final class ImportPass: Sendable {
  enum Mode: String, Sendable {
    /// Changes nothing.
    case survey = "LIST"
    case copy = "COPY"
    /// Reads all that is here already from the source again.
    case verify = "VERIFY"
  }

  /// The keys that were named to the user, so that no later pass names them again.
  final class NamedKeys: Sendable {
    private static let countMax = 1 << 20
    private let hashes = Mutex<Set<Int>>([])

    fileprivate func isNew(_ key: [UInt8]) -> Bool {
      hashes.withLock { $0.count < Self.countMax ? $0.insert(key.hashValue).inserted : !$0.contains(key.hashValue) }
    }
  }

  private struct Job: Sendable {
    let key: [UInt8]
    /// Nil if the key is to be listed by itself.
    let listed: Histories?
  }

  /// Longer histories do not wait in the queue.
  private static let queuedVersionsMax = 64

  let report = ManyReport()
  private let order: ImportOrder
  private let mode: Mode
  private let named: NamedKeys
  private let tally = SharedTally()

  init(_ order: ImportOrder, _ mode: Mode, named: NamedKeys) {
    (self.order, self.mode, self.named) = (order, mode, named)
  }

  func run() async -> ImportTally {
    let crew = Crew(nodes: order.nodes, taskCount: order.taskCount, report: report, showsProgress: order.showsProgress)
    await crew.run("\(mode.rawValue) \(order.name)") { queue async throws(CommandError) in
      do throws(CommandError) { try await self.list(into: queue) } catch { self.report.end(with: error) }
    } work: { job, connections async throws(CommandError) in
      try await self.take(
        job, ClusterSites(order: self.order, connections: connections, report: self.report, tally: self.tally))
    }
    return tally.value
  }

  private func list(into queue: JobQueue<Job>) async throws(CommandError) {
    let source = HistoryReader(nextPage: SourceListing(order.listing, order.source, ConnectionCache(order.nodes)).next)
    let target = VersionListing([VersionListRequest(prefix: order.prefix)], order.nodes, retries: order.source.retries)
      .reader
    var furthestKey: [UInt8] = []
    while !report.hasEnded, let histories = try await Histories.next(of: source, and: target) {
      let (key, isInOrder) = (histories.key, furthestKey.lexicographicallyPrecedes(histories.key))
      if isInOrder { furthestKey = key }
      let isDone = KeyPlan(histories, expiredBeforeMilliseconds: order.expiredBeforeMilliseconds(key)).isDone
      tally.update { $0.add(listed: histories.source) }
      guard let whole = try? Key(key), !order.listing.isOfVersions || whole.oldVersion(.lowest) != nil || isDone else {
        let bytesMax = order.listing.isOfVersions ? Key.versionedBytesMax : Key.bytesMax
        leave(key, "with its bucket, its key has more than \(bytesMax) bytes", \.impossibleCount)
        continue
      }
      guard mode == .verify ? !histories.source.isEmpty : !isDone else { continue }
      // The two listings are of different times. That does no harm if there is nothing here to lose, or nothing is to be replaced.
      let isEnough =
        (mode == .verify ? isDone : histories.target.isEmpty && isInOrder)
        && histories.source.count + histories.target.count <= Self.queuedVersionsMax
      await queue.add(Job(key: key, listed: isEnough ? histories : nil))
    }
  }

  private func take(_ job: Job, _ sites: ClusterSites) async throws(CommandError) {
    guard !report.hasEnded else { return }
    var listed = job.listed
    do throws(CommandError) {
      try await order.source.retries.run { () async throws(CommandError) in
        try await work(KeyImport(of: job.key, sites), listed: listed.take())
      }
      report.add(.unchanged)
    } catch {
      if error.status == .unreachable, !report.hasEnded, await !canBeListed(job.key, sites) { report.end(with: error) }
      if !report.hasEnded { throw error }
    }
  }

  private func work(_ key: KeyImport<ClusterSites>, listed: Histories?) async throws(CommandError) {
    if mode == .copy { return try count(try await key.run(listed: listed), of: key.key) }
    let histories = if let listed { listed } else { try await key.histories() }
    if mode == .survey { return try count(try await key.decide(histories), of: key.key) }
    if case .reached(let plan) = try await key.decide(histories), plan.writes { tally.update { $0.changingCount += 1 } }
    for (source, target) in histories.pairs {
      try await VersionCheck(source: source, target: target, sites: key.sites).run()
    }
  }

  /// Whether a failure is the key's own. If a store is away, each key would use up its retries.
  private func canBeListed(_ key: [UInt8], _ sites: ClusterSites) async -> Bool {
    var impatient = sites
    impatient.order.source.retries = .none
    return (try? await KeyImport(of: key, impatient).histories()) != nil
  }

  private func count(_ outcome: KeyOutcome, of key: [UInt8]) throws(CommandError) {
    switch outcome {
    case .reached(let plan):
      tally.update { tally in
        guard mode == .survey else { return }
        for version in plan.additions { tally.copied.add(version.fingerprint) }
        if plan.deletes { tally.deletedCount += 1 }
        if plan.writes { tally.changedKeyCount += 1 }
      }
      if let obstacle = plan.obstacle { try count(obstacle, of: key) }
    case .blocked(let obstacle): try count(obstacle, of: key)
    case .onlyHere: leave(key, "it was written here, and the source lacks it", nil)
    case .writtenHere:
      leave(key, "it was written here, or imported from another address; the source's differs", \.writtenHereCount)
    case .changing:
      let reason = "\(order.source.address) keeps changing it, or does not send the version and ETag that it lists"
      throw CommandError(.failure, "FOLLOW \(PrintableText.escape(key)): \(reason)")
    }
  }

  private func count(_ obstacle: KeyPlan.Obstacle, of key: [UInt8]) throws(CommandError) {
    let subject = "FOLLOW \(PrintableText.escape(key))"
    switch obstacle {
    case .tooManyVersions: leave(key, "it has more than \(Histories.versionsMax) versions", \.impossibleCount)
    case .gap(let count):
      let lack = "it lacks \(Counted(count, "old version")) of the source, and nothing can be put before a newer one"
      leave(key, lack, \.impossibleCount)
    // These may pass.
    case .unlisted:
      throw CommandError(.unreachable, "\(subject): the listing of \(order.source.address) lacks its current version")
    case .unreadable:
      throw CommandError(.unreachable, "\(subject): it is damaged here, or too few of its hosts answer (kvctl status)")
    }
  }

  private func leave(_ key: [UInt8], _ reason: String, _ counter: WritableKeyPath<ImportTally, Int>?) {
    if let counter { tally.update { $0[keyPath: counter] += 1 } }
    if named.isNew(key) { report.tell("\(PrintableText.escape(key)): left as it is: \(reason)") }
  }
}
