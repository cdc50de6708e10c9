import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import Logging

/// Deletes this host's values and old versions that have expired. It finds them in the index, a page for each rule in turn, so that a large prefix holds
/// up no other.
struct ExpiryWorker: Worker {
  private static let pageValuesMax = 1000
  /// The pauses after a page: for each deletion, and for each value that was only listed.
  private static let deletionPause = Duration.milliseconds(1)
  private static let listingPause = Duration.microseconds(10)
  private static let retryPause = Duration.seconds(5)

  /// How often the old versions of all keys are looked at, for those that no rule keeps any more.
  private static let allVersionsSeconds = 86_400

  private enum Subject: Equatable {
    case values(PrefixRule)
    case versions
  }

  /// The way of one rule through its prefix.
  private struct Sweep {
    let subject: Subject
    let prefix: [UInt8]
    let periodSeconds: Int
    var dueAt = Instant.now
    var from: [UInt8] = []
    var begunAt = Instant.now
    var deletedCount = 0
    var isIncomplete = false
    /// The values that cannot be kept as versions, and why one of them cannot.
    var refused = (count: 0, reason: "")
    /// Only the sweep of all old versions counts these.
    var unruled = RuleNotices.Unruled()
  }

  private let versions: VersionedValues
  private let notices: RuleNotices
  private let metrics: Metrics
  private let logger: Logger
  private var sweeps: [Sweep] = []
  /// What the sweeps were planned for.
  private var planned: (rules: [PrefixRule], released: [[UInt8]], hasVersions: Bool)?

  init(values: LargeValues, notices: RuleNotices, metrics: Metrics, logger: Logger) {
    self.notices = notices
    (versions, self.metrics, self.logger) = (VersionedValues(values: values), metrics, logger)
  }

  private var values: ValueService { versions.singleFiles }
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
    let cluster = values.current.value
    let hasVersions =
      exchange.copy.hasSeenVersions || values.own.store.features.mayHaveVersions || !cluster.versionRules.isEmpty
    let basis = (cluster.settings.rules, cluster.settings.releasedPrefixes, hasVersions)
    if let planned, planned == basis { return }
    planned = basis
    let earlier = Dictionary(grouping: sweeps, by: \.prefix)
    sweeps = cluster.settings.rules.flatMap { rule -> [Sweep] in
      let periods: [(Subject, Int?)] = [
        (.values(rule), rule.expiry.flatMap(ExpirySchedule.init)?.periodSeconds),
        (.versions, hasVersions ? VersionExpiry.periodSeconds(of: rule) : nil),
      ]
      return periods.compactMap { subject, period in
        earlier[rule.prefix]?.first { $0.subject == subject && $0.periodSeconds == period }
          ?? period.map { Sweep(subject: subject, prefix: rule.prefix, periodSeconds: $0) }
      }
    }
    guard hasVersions else { return }
    let dueAt = Instant.after(.seconds(VersionExpiry.unruledSeconds + 2 * ExpirySchedule.marginSeconds))
    sweeps.append(Sweep(subject: .versions, prefix: [], periodSeconds: Self.allVersionsSeconds, dueAt: dueAt))
  }

  /// Deletes what is due of the next page.
  private func advanced(_ sweep: Sweep) async -> Sweep {
    var sweep = sweep
    if sweep.from.isEmpty { (sweep.begunAt, sweep.isIncomplete, sweep.unruled) = (.now, false, .init()) }
    let period = Duration.seconds(sweep.periodSeconds)
    guard let now = await safeTime(), let page = await page(of: sweep, at: now) else {
      sweep.dueAt = .after(min(period, Self.retryPause))
      return sweep
    }
    let results = await expire(page, sweep, at: now)
    if sweep.prefix.isEmpty { sweep.unruled.add(await oldVersions(at: now).unruled(in: page)) }
    let deletedCount = results.reduce(0) { $0 + ((try? $1.get()) ?? 0) }
    sweep.deletedCount += deletedCount
    sweep.isIncomplete = sweep.isIncomplete || !page.missing.isEmpty
    for case .failure(let error) in results {
      guard case .refused(let failure) = error, [.badRequest, .conflict].contains(failure.kind) else {
        sweep.isIncomplete = true
        continue
      }
      sweep.refused = (sweep.refused.count + 1, failure.message)
    }
    _ = await IOExecutor.current.wait(
      until: .after(Self.deletionPause * max(results.count, deletedCount) + Self.listingPause * page.entries.count))
    sweep.from = page.next ?? []
    guard page.next == nil else { return sweep }
    // What has failed is not left for hours.
    sweep.dueAt = sweep.begunAt.advanced(by: sweep.isIncomplete ? min(period, Self.retryPause * 12) : period)
    log(sweep)
    if sweep.prefix.isEmpty { notices.report(sweep.unruled) }
    (sweep.deletedCount, sweep.refused.count) = (0, 0)
    return sweep
  }

  private func log(_ sweep: Sweep) {
    let noun = sweep.subject == .versions ? "old version" : "expired value"
    let metadata: Logger.Metadata = ["prefix": "\(PrintableText.escape(sweep.prefix))"]
    if sweep.deletedCount > 0 { logger.info("deleted \(Counted(sweep.deletedCount, noun))", metadata: metadata) }
    guard sweep.refused.count > 0 else { return }
    logger.warning(
      "\(Counted(sweep.refused.count, noun)) cannot be deleted: \(sweep.refused.reason)", metadata: metadata)
  }

  /// How much was deleted of each key that seemed due.
  private func expire(_ page: ListPage, _ sweep: Sweep, at now: HTTPDate) async -> [Result<Int, ExchangeError>] {
    if case .values(let rule) = sweep.subject, let schedule = rule.expiry.flatMap(ExpirySchedule.init) {
      return await due(in: page, schedule, at: now).requestEach { found throws(ExchangeError) in
        try await expire(found.key, listedAs: found.listed, by: rule, schedule, at: now) ? 1 : 0
      }
    }
    let expiry = oldVersions(at: now)
    return await expiry.candidates(in: page, periodSeconds: sweep.periodSeconds).requestEach(expiry.expire)
  }

  private func oldVersions(at now: HTTPDate) -> OldVersionExpiry {
    let settings = values.current.value.settings
    return OldVersionExpiry(versions: versions, settings: settings, now: now) { () throws(ExchangeError) in
      guard exchange.allowsExpiry, values.current.value.settings.rules == settings.rules else {
        throw .broken(reason: "the rules may have changed")
      }
    }
  }

  /// A time that has certainly come; nil while this host may have outdated rules or values, or knows only its own clock.
  private func safeTime() async -> HTTPDate? {
    if !exchange.isConfirmed { await exchange.confirm() }
    // After a restore, a majority may have an older state than the latest backup.
    guard exchange.allowsExpiry, !values.peerRequests.layouts.status.needsComparison else { return nil }
    return exchange.passedTime
  }

  private func page(of sweep: Sweep, at now: HTTPDate) async -> ListPage? {
    var request = ListRequest(prefix: Key.oldVersionsPrefix(below: sweep.prefix))
    if case .values(let rule) = sweep.subject { request.prefix = rule.prefix }
    if case .values(let rule) = sweep.subject, rule.expiry.flatMap(ExpirySchedule.init)?.hasBegun(at: now) != true {
      return ListPage(entries: [], next: nil)
    }
    // No key with versions is so long.
    guard request.prefix.count <= Key.bytesMax else { return ListPage(entries: [], next: nil) }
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
      return isDue(topology.isFirstOwner(of: key)) ? (key, value) : nil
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
    guard let tags = rule.expiry?.tags, value.hasTags(tags) else { return false }
    guard exchange.allowsExpiry else { throw .broken(reason: "the rule may have been removed") }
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
