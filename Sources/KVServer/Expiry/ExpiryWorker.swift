import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that deletes this host's expired values and old versions.
///
/// Each rule has an `ExpiryScanSchedule`, which is kept up to date from the stores' change feeds. The rules are served
/// round-robin, one page of the index at a time, so that a large prefix does not delay the others.
struct ExpiryWorker: Worker {
  private static let pageValuesMax = 1000
  /// The pauses after a page: for each deletion, and for each value that was only listed.
  private static let deletionPause = Duration.milliseconds(1)
  private static let listingPause = Duration.microseconds(10)
  /// The interval at which the stores' change feeds are read.
  private static let feedPollInterval = Duration.seconds(1)
  /// The interval at which all keys are evaluated again, to catch files that other programs have changed.
  ///
  /// A prefix is listed in full only at this interval, after a start, and after a change of the rules or hosts. In
  /// between, only stretches with due or changed keys are listed, and a value's tags are read only when the value is
  /// due or its tags change.
  private static let renewalPause = Duration.seconds(7 * 86_400)
  /// The interval at which the old versions of all keys are scanned for versions that no rule keeps any more.
  private static let fullVersionScanSeconds = 86_400
  /// If the clock is set back by more than this, the times in the agendas are wrong and the agendas are reset.
  private static let clockRollbackSecondsMax = 60

  /// The expiry state of one rule, either for its current values or for their old versions.
  private struct Sweep {
    /// The inputs on which the sweep's agenda depends. The agenda is discarded when they change.
    struct Basis: Equatable {
      let rule: PrefixRule
      /// Nil if the sweep removes old versions rather than current values.
      let schedule: ExpirySchedule?
      /// The other rules that apply to the same keys.
      let others: [PrefixRule]
      let released: [[UInt8]]
    }

    let basis: Basis
    var agenda: ExpiryScanSchedule
    /// The number of deletions not yet logged. They are logged when nothing more is due, at most once per period.
    var deletedCount = 0
    var nextLogAt = Instant.now
  }

  /// A scan of the old versions of all keys. Unlike a sweep, the scan visits each version once, so it can count the
  /// versions that have no rule.
  private struct Census {
    var dueAt = Instant.after(.seconds(VersionExpiry.ruleRemovalGraceSeconds + 2 * ExpirySchedule.marginSeconds))
    var from: [UInt8] = []
    var needsRetry = false
    var unruled = RuleNotices.VersionsWithoutRule()
    var deletedCount = 0
    var failure: String?
    /// The number of consecutive earlier scans that failed, and the reason for the last failure.
    var failed: (count: Int, reason: String?) = (0, nil)

    /// The failure to report, which is set only after two scans in a row have failed. The next scan may take a long
    /// time to reach the key that failed once.
    var lastingFailure: String? { failed.count > 1 ? failed.reason : nil }
  }

  private let versions: VersionedValues
  private let exchange: SettingsExchange
  private let layoutStatus: LayoutStatus
  /// Returns the change feeds of the stores that this host currently has.
  private let feeds: @Sendable () -> [ChangeFeed]
  private let notices: RuleNotices
  private let metrics: Metrics
  private let logger: Logger
  private var sweeps: [Sweep] = []
  private var census: Census?
  /// The inputs from which `sweeps` was last built.
  private var planInputs: (rules: [PrefixRule], released: [[UInt8]], hasVersions: Bool)?
  private var renewed = (layoutVersion: UInt64?.none, at: Instant.now)
  private var lastSeconds = 0
  private var isBusy = false
  private var standstill = StallDetector()

  init(
    values: LargeValues, feeds: @escaping @Sendable () -> [ChangeFeed], exchange: SettingsExchange,
    layoutStatus: LayoutStatus, notices: RuleNotices, metrics: Metrics, logger: Logger
  ) {
    (self.feeds, self.exchange, self.layoutStatus, self.notices) = (feeds, exchange, layoutStatus, notices)
    (versions, self.metrics, self.logger) = (VersionedValues(values: values), metrics, logger)
  }

  private var values: ValueService { versions.singleFiles }

  var events: [Event] { [exchange.copy.changes] }

  var pace: Duration {
    if isBusy { return .zero }
    return sweeps.isEmpty
      ? census.map { max($0.dueAt.since(.now), Self.feedPollInterval) } ?? .seconds(3600) : Self.feedPollInterval
  }

  mutating func begin() async { followRules() }

  mutating func step() async {
    followRules()
    followChanges()
    isBusy = false
    let obstacle = await expireWhatIsDue()
    let failure =
      obstacle ?? sweeps.lazy.compactMap(\.agenda.failure).first ?? census?.lastingFailure
    // Paused expiry and unknown rules are reported as separate problems.
    report(exchange.copy.isExpiryPaused || exchange.copy.isUnknown ? nil : failure)
  }

  private mutating func report(_ failure: String?) {
    if let failure, !standstill.isPending { logger.info("expiry fails, and is tried again: \(failure)") }
    notices.report(expiryFailure: standstill.observe(failure == nil ? nil : [], at: .now) ? failure : nil)
  }

  /// Advances each sweep, and the census if it is due, by one page. Returns the reason if due work could not be done.
  private mutating func expireWhatIsDue() async -> String? {
    let isCensusDue = census.map { $0.dueAt <= .now } ?? false
    guard !sweeps.isEmpty || isCensusDue else { return nil }
    guard let now = await safeTime() else {
      let isDue = isCensusDue || sweeps.contains { $0.agenda.dueRangeStart(at: HTTPDate.now.secondsSince1970) != nil }
      return isDue ? "too few other hosts confirm the rules, the time and the values" : nil
    }
    if Swift.exchange(&lastSeconds, with: now.secondsSince1970) > now.secondsSince1970 + Self.clockRollbackSecondsMax {
      for index in sweeps.indices {
        sweeps[index].agenda = ExpiryScanSchedule(periodSeconds: sweeps[index].agenda.periodSeconds)
      }
    }
    var obstacle: String?
    for index in sweeps.indices where !Task.isCancelled {
      do throws(ExchangeError) { try await advance(index, at: now) } catch { obstacle = error.reason }
    }
    guard let due = census, isCensusDue else { return obstacle }
    do throws(ExchangeError) { census = try await advanceCensus(due, at: now) } catch { obstacle = error.reason }
    return obstacle
  }

  private mutating func followRules() {
    let cluster = values.current.value
    let (rules, released) = (cluster.settings.rules, cluster.settings.releasedPrefixes)
    let hasVersions =
      exchange.copy.hasSeenVersions || values.local.store.features.mayHaveVersions || !cluster.versionRules.isEmpty
    if let planInputs, planInputs == (rules, released, hasVersions) { return }
    planInputs = (rules, released, hasVersions)
    census = hasVersions ? Census() : nil
    let earlier = Dictionary(grouping: sweeps, by: \.basis.rule.prefix)
    let timed = rules.filter { $0.expiry != nil }
    func sweep(_ rule: PrefixRule, _ schedule: ExpirySchedule?, among others: [PrefixRule], periodSeconds: Int) -> Sweep
    {
      let basis = Sweep.Basis(
        rule: rule, schedule: schedule,
        others: (others + cluster.followedPrefixes.rules).filter { $0.overlaps(rule.prefix) },
        released: released.filter(rule.overlaps))
      return earlier[rule.prefix]?.first { $0.basis == basis }
        ?? Sweep(basis: basis, agenda: ExpiryScanSchedule(periodSeconds: periodSeconds))
    }
    sweeps = []
    for rule in rules {
      if let schedule = rule.expiry.flatMap(ExpirySchedule.init) {
        sweeps.append(sweep(rule, schedule, among: cluster.versionRules, periodSeconds: schedule.periodSeconds))
      }
      if hasVersions, let period = VersionExpiry.periodSeconds(of: rule) {
        sweeps.append(sweep(rule, nil, among: cluster.versionRules + timed, periodSeconds: period))
      }
    }
    if sweeps.isEmpty { for feed in feeds() { feed.close() } }
  }

  /// Applies the stores' changes to the agendas. A new layout invalidates all agendas, because it changes the first
  /// owners and can give this host keys that it stored without owning them.
  private mutating func followChanges() {
    guard !sweeps.isEmpty else { return }
    let (taken, layoutVersion) = (feeds().map { $0.drain() }, values.current.value.topology.layoutVersion)
    if taken.contains(where: { $0 == nil }) || layoutVersion != renewed.layoutVersion
      || Instant.now.since(renewed.at) > Self.renewalPause
    {
      renewed = (layoutVersion, .now)
      for index in sweeps.indices { sweeps[index].agenda.noteUnknownChanges() }
      return
    }
    for change in taken.compactMap(\.self).joined() {
      let key = change.key.clientKeyAndVersion?.key ?? change.key
      for index in sweeps.indices where key.bytes.starts(with: sweeps[index].basis.rule.prefix) {
        switch (sweeps[index].basis.schedule, change.kind) {
        case (nil, _): sweeps[index].agenda.noteChange(of: key.oldVersionsStem, in: key.slot)
        case (let schedule?, .stored(let date)) where key == change.key:
          sweeps[index].agenda.noteChange(of: key.bytes, in: key.slot, dueAt: schedule.earliestSeconds(storedAt: date))
        case (_?, .unknown) where key == change.key: sweeps[index].agenda.noteChange(of: key.bytes, in: key.slot)
        default: continue
        }
      }
    }
  }

  /// Processes one page of the key range that has been due for longest in the sweep at `index`.
  private mutating func advance(_ index: Int, at now: HTTPDate) async throws(ExchangeError) {
    let (basis, agenda) = (sweeps[index].basis, sweeps[index].agenda)
    guard let from = agenda.dueRangeStart(at: now.secondsSince1970) else {
      guard sweeps[index].nextLogAt <= .now, sweeps[index].deletedCount > 0 else { return }
      sweeps[index].nextLogAt = .after(.seconds(agenda.periodSeconds))
      let count = Swift.exchange(&sweeps[index].deletedCount, with: 0)
      return log(Counted(count, basis.schedule == nil ? "old version" : "expired value"), below: basis.rule.prefix)
    }
    let prefix = basis.schedule == nil ? Key.oldVersionsPrefix(below: basis.rule.prefix) : basis.rule.prefix
    let page = try await page(below: prefix, from: from)
    let outcome: ExpiredPage
    if let schedule = basis.schedule {
      let followed = FollowedPrefixes(basis.others)
      outcome = await ValueExpiry(
        values: values, schedule: schedule, tags: basis.rule.expiry?.tags ?? [], followed: followed, now: now,
        metrics: metrics,
        checkRules: makeDeletionCheck { rules in
          rules.contains(basis.rule) && FollowedPrefixes(rules.filter { $0.overlaps(basis.rule.prefix) }) == followed
        }
      ).expire(page, by: agenda)
    } else {
      outcome = await oldVersions(at: now).expire(page, by: agenda)
    }
    sweeps[index].agenda.record(outcome.visit, from: from, before: page.next, at: now.secondsSince1970)
    sweeps[index].deletedCount += outcome.deletedCount
    await throttle(after: page, outcome)
  }

  private mutating func advanceCensus(_ census: Census, at now: HTTPDate) async throws(ExchangeError) -> Census {
    var census = census
    let page = try await page(below: Key.oldVersionsPrefix, from: census.from)
    let expiry = oldVersions(at: now)
    let outcome = await expiry.expire(page, by: ExpiryScanSchedule(periodSeconds: Self.fullVersionScanSeconds))
    census.deletedCount += outcome.deletedCount
    await throttle(after: page, outcome)
    guard !outcome.isUnfinished else { return census }
    census.unruled.add(await expiry.versionsWithoutRule(in: page))
    census.from = page.next ?? []
    census.needsRetry = census.needsRetry || outcome.visit.needsRetry
    census.failure = outcome.visit.failure ?? census.failure
    guard page.next == nil else { return census }
    if census.deletedCount > 0 { log(Counted(census.deletedCount, "old version"), below: []) }
    notices.report(census.unruled)
    let pauseSeconds = census.needsRetry ? ExpiredPage.retrySecondsMax : Self.fullVersionScanSeconds
    return Census(
      dueAt: .after(.seconds(pauseSeconds)),
      failed: (census.failure == nil ? 0 : census.failed.count + 1, census.failure))
  }

  /// Pauses in proportion to the work just done, to leave the disks to clients.
  private mutating func throttle(after page: ListPage, _ outcome: ExpiredPage) async {
    let pause =
      Self.deletionPause * max(outcome.askedCount, outcome.deletedCount) + Self.listingPause * page.entries.count
    _ = await IOExecutor.current.wait(until: .after(pause))
    isBusy = true
  }

  private func log(_ deleted: Counted, below prefix: [UInt8]) {
    logger.info("deleted \(deleted)", metadata: ["prefix": "\(PrintableText.escape(prefix))"])
  }

  private func oldVersions(at now: HTTPDate) -> OldVersionExpiry {
    let settings = values.current.value.settings
    return OldVersionExpiry(
      versions: versions, settings: settings, now: now, checkRules: makeDeletionCheck { $0 == settings.rules })
  }

  /// Returns the check that runs before each deletion. The check throws unless expiry is allowed and the current rules
  /// satisfy `holds`.
  private func makeDeletionCheck(_ holds: @escaping @Sendable ([PrefixRule]) -> Bool)
    -> @Sendable () throws(ExchangeError) -> Void
  {
    { [exchange, current = values.current] () throws(ExchangeError) in
      guard exchange.allowsExpiry, holds(current.value.settings.rules) else {
        throw .broken(reason: "the rules may have changed")
      }
    }
  }

  /// Returns a time that has certainly passed. Returns nil while this host may have stale rules or values, or knows
  /// only its own clock.
  private func safeTime() async -> HTTPDate? {
    if !exchange.isConfirmed { await exchange.confirm() }
    // After a restore, a majority may have an older state than the latest backup.
    guard exchange.allowsExpiry, !layoutStatus.needsComparison else { return nil }
    return exchange.clusterTimeLowerBound
  }

  private func page(below prefix: [UInt8], from: [UInt8]) async throws(ExchangeError) -> ListPage {
    // A key that has versions cannot be this long.
    guard prefix.count <= Key.bytesMax else { return ListPage(entries: [], next: nil) }
    var request = ListRequest(prefix: prefix)
    (request.from, request.limit, request.listsLocalValuesOnly, request.isPartial) = (
      from, Self.pageValuesMax, true, true
    )
    return try await values.list(request, values.current.value).withWholeValues
  }
}
