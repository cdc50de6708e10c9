import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import Logging

/// Deletes this host's values that have expired. It finds them in the index, a page for each rule in turn, so that a large prefix holds
/// up no other.
struct ExpiryWorker: Worker {
  private static let pageValuesMax = 1000
  /// The pauses after a page: for each deletion, and for each value that was only listed.
  private static let deletionPause = Duration.milliseconds(1)
  private static let listingPause = Duration.microseconds(10)
  private static let retryPause = Duration.seconds(5)

  /// The way of one rule through its prefix.
  private struct Sweep {
    let rule: PrefixRule
    let schedule: ExpirySchedule
    var from: [UInt8] = []
    var begunAt = Instant.now
    var dueAt = Instant.now
    var deletedCount = 0
    var isIncomplete = false
  }

  private let values: ValueService
  private let metrics: Metrics
  private let logger: Logger
  private var sweeps: [Sweep] = []
  private var rules: [PrefixRule] = []

  init(values: ValueService, metrics: Metrics, logger: Logger) {
    (self.values, self.metrics, self.logger) = (values, metrics, logger)
  }

  private var exchange: SettingsExchange { values.peerRequests.layouts.settings }

  var events: [Event] { [exchange.copy.changes] }
  var pace: Duration { sweeps.map(\.dueAt).min().map { max($0.since(.now), .zero) } ?? .seconds(3600) }

  mutating func begin() async { followRules() }

  mutating func step() async {
    followRules()
    for index in sweeps.indices where sweeps[index].dueAt <= .now && !Task.isCancelled {
      sweeps[index] = await advanced(sweeps[index])
    }
  }

  private mutating func followRules() {
    let present = values.current.value.settings.rules
    guard present != rules else { return }
    let earlier = Dictionary(grouping: sweeps, by: \.rule.prefix)
    rules = present
    sweeps = present.compactMap { rule in
      earlier[rule.prefix]?.first { $0.rule == rule }
        ?? rule.expiry.flatMap(ExpirySchedule.init).map { Sweep(rule: rule, schedule: $0) }
    }
  }

  /// Deletes what is due of the next page.
  private func advanced(_ sweep: Sweep) async -> Sweep {
    var sweep = sweep
    if sweep.from.isEmpty { (sweep.begunAt, sweep.isIncomplete) = (.now, false) }
    let period = Duration.seconds(sweep.schedule.periodSeconds)
    guard let now = await safeTime(), let page = await page(of: sweep, at: now) else {
      sweep.dueAt = .after(min(period, Self.retryPause))
      return sweep
    }
    let (due, rule, schedule) = (due(in: page, sweep.schedule, at: now), sweep.rule, sweep.schedule)
    let results = await due.requestEach { found throws(ExchangeError) in
      try await expire(found.key, listedAs: found.listed, by: rule, schedule, at: now)
    }
    sweep.deletedCount += results.count { (try? $0.get()) == true }
    sweep.isIncomplete = sweep.isIncomplete || !page.missing.isEmpty || results.contains { (try? $0.get()) == nil }
    _ = await IOExecutor.current.wait(
      until: .after(Self.deletionPause * due.count + Self.listingPause * page.entries.count))
    sweep.from = page.next ?? []
    guard page.next == nil else { return sweep }
    // What has failed is not left for hours.
    sweep.dueAt = sweep.begunAt.advanced(by: sweep.isIncomplete ? min(period, Self.retryPause * 12) : period)
    if sweep.deletedCount > 0 {
      logger.info(
        "deleted \(Counted(sweep.deletedCount, "expired value"))",
        metadata: ["prefix": "\(PrintableText.escape(rule.prefix))"])
      sweep.deletedCount = 0
    }
    return sweep
  }

  /// A time that has certainly come; nil while this host may have outdated rules or values, or knows only its own clock.
  private func safeTime() async -> HTTPDate? {
    if !exchange.isConfirmed { await exchange.confirm() }
    // After a restore, a majority may have an older state than the latest backup.
    guard exchange.isConfirmed, !values.peerRequests.layouts.needsComparison else { return nil }
    return exchange.passedTime
  }

  private func page(of sweep: Sweep, at now: HTTPDate) async -> ListPage? {
    guard sweep.schedule.hasBegun(at: now) else { return ListPage(entries: [], next: nil) }
    var request = ListRequest(prefix: sweep.rule.prefix)
    (request.from, request.limit, request.isOwnOnly, request.isPartial) = (sweep.from, Self.pageValuesMax, true, true)
    return try? await values.list(request, values.current.value).withWholeValues
  }

  private func due(in page: ListPage, _ schedule: ExpirySchedule, at now: HTTPDate) -> [(key: Key, listed: ListedValue)]
  {
    let topology = values.current.value.topology
    return page.entries.compactMap { entry in
      guard case .value(let value) = entry, value.checksum != nil else { return nil }
      let isDue = { schedule.isDue(byteCount: value.byteCount, storedAt: value.modifiedAt, isFirstOwner: $0, at: now) }
      guard isDue(true), let key = try? Key(value.key), !key.isReserved else { return nil }
      return isDue(topology.ownerNames(of: key.slot).first.map(MemberName.host(of:)) == topology.hostName)
        ? (key, value) : nil
    }
  }

  /// Deletes the key's value if it has expired. The copy that was listed may be out of date, and the key may be written meanwhile.
  private func expire(
    _ key: Key, listedAs listed: ListedValue, by rule: PrefixRule, _ schedule: ExpirySchedule, at now: HTTPDate
  )
    async throws(ExchangeError) -> Bool
  {
    guard let file = try await values.head(key, consistency: .majority), let checksum = file.checksum,
      let value = file.isPartList ? file.whole : file, value.modifiedAt == listed.modifiedAt,
      schedule.isDue(byteCount: value.byteCount, storedAt: value.modifiedAt, isFirstOwner: true, at: now)
    else { return false }
    let tags = S3Properties(value.fields).tags.map { Expiry.Tag(name: $0.key, value: $0.value) }
    guard rule.expiry?.tags.allSatisfy(tags.contains) == true else { return false }
    guard exchange.isConfirmed else { throw .broken(reason: "the rule may have been removed") }
    guard values.current.value.settings.rules.contains(rule) else { return false }
    do throws(ExchangeError) {
      guard try await values.delete(key, if: Preconditions(holding: checksum, version: file.upload)) else {
        return false
      }
    } catch {
      guard error.kind == .preconditionFailed else { throw error }
      return false
    }
    metrics.countExpiredValue()
    return true
  }
}
