import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import Logging

/// Deletes this host's values and old versions that have expired. Each rule has an `ExpiryAgenda`, which the stores' changes keep true.
/// The rules take turns, a page of the index each, so that a large prefix holds up no other.
struct ExpiryWorker: Worker {
  private static let pageValuesMax = 1000
  /// The pauses after a page: for each deletion, and for each value that was only listed.
  private static let deletionPause = Duration.milliseconds(1)
  private static let listingPause = Duration.microseconds(10)
  /// How often the stores' changes are taken.
  private static let restPause = Duration.seconds(1)
  /// How often all is judged again, for files that other programs have changed.
  private static let renewalPause = Duration.seconds(7 * 86_400)
  /// How often the old versions of all keys are looked at, for those that no rule keeps any more.
  private static let allVersionsSeconds = 86_400
  /// A clock that goes back further has left wrong times in the agendas.
  private static let setBackSecondsMax = 60

  /// The work for one rule.
  private struct Sweep {
    /// What its agenda is true for.
    struct Basis: Equatable {
      let rule: PrefixRule
      let isOfVersions: Bool
      /// The other rules that decide about the same versions.
      let others: [PrefixRule]
      let released: [[UInt8]]
    }

    let basis: Basis
    /// Nil if it is about versions.
    let schedule: ExpirySchedule?
    var agenda: ExpiryAgenda
    var tally = Tally()
    var nextLogAt = Instant.now
  }

  /// What is logged once nothing more is due, at most once a period.
  private struct Tally {
    var deletedCount = 0
    var refused = (count: 0, reason: "")

    var isEmpty: Bool { deletedCount + refused.count == 0 }
  }

  /// The way through the old versions of all keys.
  private struct Census {
    var dueAt = Instant.after(.seconds(VersionExpiry.unruledSeconds + 2 * ExpirySchedule.marginSeconds))
    var from: [UInt8] = []
    var isIncomplete = false
    var unruled = RuleNotices.Unruled()
    var tally = Tally()
  }

  private let versions: VersionedValues
  /// Those of the stores that this host has now.
  private let feeds: @Sendable () -> [ChangeFeed]
  private let notices: RuleNotices
  private let metrics: Metrics
  private let logger: Logger
  private var sweeps: [Sweep] = []
  private var census: Census?
  /// What the sweeps were planned for.
  private var planned: (rules: [PrefixRule], released: [[UInt8]], hasVersions: Bool)?
  private var renewed = (layoutVersion: UInt64?.none, at: Instant.now)
  private var lastSeconds = 0
  private var isBusy = false

  init(
    values: LargeValues, feeds: @escaping @Sendable () -> [ChangeFeed], notices: RuleNotices, metrics: Metrics,
    logger: Logger
  ) {
    (self.feeds, self.notices) = (feeds, notices)
    (versions, self.metrics, self.logger) = (VersionedValues(values: values), metrics, logger)
  }

  private var values: ValueService { versions.singleFiles }
  private var exchange: SettingsExchange { values.peerRequests.layouts.settings }

  var events: [Event] { [exchange.copy.changes] }

  var pace: Duration {
    if isBusy { return .zero }
    return sweeps.isEmpty ? census.map { max($0.dueAt.since(.now), Self.restPause) } ?? .seconds(3600) : Self.restPause
  }

  mutating func begin() async { followRules() }

  mutating func step() async {
    followRules()
    followChanges()
    isBusy = false
    guard !sweeps.isEmpty || census.map({ $0.dueAt <= .now }) == true, let now = await safeTime() else { return }
    if Swift.exchange(&lastSeconds, with: now.secondsSince1970) > now.secondsSince1970 + Self.setBackSecondsMax {
      for index in sweeps.indices {
        sweeps[index].agenda = ExpiryAgenda(periodSeconds: sweeps[index].agenda.periodSeconds)
      }
    }
    for index in sweeps.indices where !Task.isCancelled { await advance(index, at: now) }
    if let due = census, due.dueAt <= .now { census = await takeCensus(due, at: now) }
  }

  private mutating func followRules() {
    let cluster = values.current.value
    let (rules, released) = (cluster.settings.rules, cluster.settings.releasedPrefixes)
    let hasVersions =
      exchange.copy.hasSeenVersions || values.own.store.features.mayHaveVersions || !cluster.versionRules.isEmpty
    if let planned, planned == (rules, released, hasVersions) { return }
    (planned, census) = ((rules, released, hasVersions), hasVersions ? Census() : nil)
    let (earlier, timed) = (Dictionary(grouping: sweeps, by: \.basis.rule.prefix), rules.filter { $0.expiry != nil })
    sweeps = rules.flatMap { rule -> [Sweep] in
      let (schedule, overlaps) = (
        rule.expiry.flatMap(ExpirySchedule.init), { (other: PrefixRule) in other.overlaps(rule.prefix) }
      )
      let periods = [
        (false, schedule?.periodSeconds), (true, hasVersions ? VersionExpiry.periodSeconds(of: rule) : nil),
      ]
      return periods.compactMap { isOfVersions, period in
        guard let period else { return nil }
        let basis = Sweep.Basis(
          rule: rule, isOfVersions: isOfVersions,
          others: (cluster.versionRules + (isOfVersions ? timed : [])).filter(overlaps),
          released: released.filter(rule.overlaps))
        return earlier[rule.prefix]?.first { $0.basis == basis }
          ?? Sweep(basis: basis, schedule: isOfVersions ? nil : schedule, agenda: ExpiryAgenda(periodSeconds: period))
      }
    }
    if sweeps.isEmpty { for feed in feeds() { feed.close() } }
  }

  /// Another layout has other first owners, and keys that this host had without owning them.
  private mutating func followChanges() {
    guard !sweeps.isEmpty else { return }
    let (taken, layoutVersion) = (feeds().map { $0.take() }, values.current.value.topology.layoutVersion)
    if taken.contains(where: { $0 == nil }) || layoutVersion != renewed.layoutVersion
      || Instant.now.since(renewed.at) > Self.renewalPause
    {
      renewed = (layoutVersion, .now)
      for index in sweeps.indices { sweeps[index].agenda.noteUnknownChanges() }
      return
    }
    for change in taken.compactMap(\.self).joined() {
      let key = change.key.versionOf?.key ?? change.key
      for index in sweeps.indices where key.bytes.starts(with: sweeps[index].basis.rule.prefix) {
        switch (sweeps[index].schedule, change.kind) {
        case (nil, _): sweeps[index].agenda.noteChange(of: key.oldVersionsStem, in: key.slot)
        case (let schedule?, .stored(let date)) where key == change.key:
          sweeps[index].agenda.noteChange(of: key.bytes, in: key.slot, dueAt: schedule.earliestSeconds(storedAt: date))
        case (_?, .unknown) where key == change.key: sweeps[index].agenda.noteChange(of: key.bytes, in: key.slot)
        default: continue
        }
      }
    }
  }

  /// Visits the stretch that has been due for longest.
  private mutating func advance(_ index: Int, at now: HTTPDate) async {
    let (basis, agenda) = (sweeps[index].basis, sweeps[index].agenda)
    guard let from = agenda.dueStretch(at: now.secondsSince1970) else {
      guard sweeps[index].nextLogAt <= .now, !sweeps[index].tally.isEmpty else { return }
      sweeps[index].nextLogAt = .after(.seconds(agenda.periodSeconds))
      return log(
        Swift.exchange(&sweeps[index].tally, with: Tally()), below: basis.rule.prefix, isOfVersions: basis.isOfVersions)
    }
    let prefix = basis.isOfVersions ? Key.oldVersionsPrefix(below: basis.rule.prefix) : basis.rule.prefix
    guard let page = await page(below: prefix, from: from) else { return }
    let outcome: ExpiredPage
    if let schedule = sweeps[index].schedule {
      outcome = await ValueExpiry(
        values: values, schedule: schedule, tags: basis.rule.expiry?.tags ?? [], now: now, metrics: metrics,
        checkRules: checking { $0.contains(basis.rule) }
      ).expire(page, by: agenda)
    } else {
      outcome = await oldVersions(at: now).expire(page, by: agenda)
    }
    sweeps[index].agenda.record(outcome.visit, from: from, before: page.next, at: now.secondsSince1970)
    sweeps[index].tally = await rest(after: page, outcome, sweeps[index].tally)
    isBusy = true
  }

  private mutating func takeCensus(_ census: Census, at now: HTTPDate) async -> Census {
    var census = census
    guard let page = await page(below: Key.oldVersionsPrefix, from: census.from) else { return census }
    let expiry = oldVersions(at: now)
    let outcome = await expiry.expire(page, by: ExpiryAgenda(periodSeconds: Self.allVersionsSeconds))
    census.tally = await rest(after: page, outcome, census.tally)
    isBusy = true
    guard !outcome.isUnfinished else { return census }
    census.unruled.add(await expiry.unruled(in: page))
    (census.from, census.isIncomplete) = (page.next ?? [], census.isIncomplete || outcome.hasFailures)
    guard page.next == nil else { return census }
    log(census.tally, below: [], isOfVersions: true)
    notices.report(census.unruled)
    return Census(dueAt: .after(.seconds(census.isIncomplete ? ExpiredPage.retrySecondsMax : Self.allVersionsSeconds)))
  }

  /// Leaves the disks to clients for a while, and counts what was done.
  private func rest(after page: ListPage, _ outcome: ExpiredPage, _ tally: Tally) async -> Tally {
    let pause =
      Self.deletionPause * max(outcome.askedCount, outcome.deletedCount) + Self.listingPause * page.entries.count
    _ = await IOExecutor.current.wait(until: .after(pause))
    return Tally(
      deletedCount: tally.deletedCount + outcome.deletedCount,
      refused: (tally.refused.count + outcome.refusals.count, outcome.refusals.last ?? tally.refused.reason))
  }

  private func log(_ tally: Tally, below prefix: [UInt8], isOfVersions: Bool) {
    let noun = isOfVersions ? "old version" : "expired value"
    let metadata: Logger.Metadata = ["prefix": "\(PrintableText.escape(prefix))"]
    if tally.deletedCount > 0 { logger.info("deleted \(Counted(tally.deletedCount, noun))", metadata: metadata) }
    guard tally.refused.count > 0 else { return }
    logger.warning(
      "\(Counted(tally.refused.count, noun)) cannot be deleted: \(tally.refused.reason)", metadata: metadata)
  }

  private func oldVersions(at now: HTTPDate) -> OldVersionExpiry {
    let settings = values.current.value.settings
    return OldVersionExpiry(
      versions: versions, settings: settings, now: now, checkRules: checking { $0 == settings.rules })
  }

  /// A check that comes before each deletion.
  private func checking(_ holds: @escaping @Sendable ([PrefixRule]) -> Bool)
    -> @Sendable () throws(ExchangeError) -> Void
  {
    { [exchange, current = values.current] () throws(ExchangeError) in
      guard exchange.allowsExpiry, holds(current.value.settings.rules) else {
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

  /// Nil if it cannot be listed now.
  private func page(below prefix: [UInt8], from: [UInt8]) async -> ListPage? {
    // No key with versions is so long.
    guard prefix.count <= Key.bytesMax else { return ListPage(entries: [], next: nil) }
    var request = ListRequest(prefix: prefix)
    (request.from, request.limit, request.isOwnOnly, request.isPartial) = (from, Self.pageValuesMax, true, true)
    return try? await values.list(request, values.current.value).withWholeValues
  }
}
