import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// Follows one prefix of a source store, running pass after pass until the prefix's rule is removed. An instance must
/// be used by only one task.
final class Follower {
  private static let pause = Duration.seconds(1)
  private static let pauseAfterFailure = Duration.seconds(5)
  /// The bounds of the pause between passes over a source without digests. Within them, the pause is as long as the
  /// last pass took.
  private static let listingPauseBounds = (min: Duration.seconds(10), max: Duration.seconds(300))
  /// How often this host's configuration and the source's versioning are read again.
  private static let refreshPeriod = Duration.seconds(60)

  private let directory: FollowerDirectory
  private let reporter: ProgressReporter
  /// Nil if mass deletions are expected and therefore not watched.
  private let deletionGuard: DeletionGuard?
  private let load: () throws(CommandError) -> ImportContext
  private let reportedKeys = KeyWork.ReportedKeys()
  private var context: ImportContext
  private var connections: ConnectionCache
  /// The time of the next refresh, or nil until the source's settings have been read.
  private var nextRefresh: Instant?
  private var notes: (terms: String, notes: SlotDigestCache)?
  private var completeUpTo: Moment?
  /// Whether the progress that earlier followers reported to the cluster has been read.
  private var hasBegun = false
  /// The number of values in the last complete listing of the source.
  private var listedValueCount = 0
  /// The number of entries in slot listings since the last log line.
  private var listedCount = 0
  private var failure: String?

  init(
    in directory: FollowerDirectory, _ reporter: ProgressReporter, watchesDeletions: Bool,
    load: @escaping () throws(CommandError) -> ImportContext
  )
    throws(CommandError)
  {
    (self.directory, self.reporter, self.load, context) = (directory, reporter, load, try load())
    connections = ConnectionCache(context.nodes)
    deletionGuard = watchesDeletions ? try DeletionGuard(in: directory) : nil
  }

  /// Runs passes, and returns when the prefix no longer follows this source.
  func run() async throws(CommandError) {
    while true {
      let pause: Duration
      do throws(CommandError) {
        guard let next = try await step() else { break }
        pause = next
        record(failure: nil)
      } catch {
        pause = Self.pauseAfterFailure
        record(failure: error.message)
      }
      _ = await IOExecutor.current.wait(until: .after(pause))
    }
    // Remove all files, so that no access key is left behind.
    for name in FollowerDirectory.Name.allCases { try directory.write(name, nil) }
    try CommandError.wrappingFileError(directory.missingVersions.path) { () throws(SystemError) in
      try directory.missingVersions.forgetAll()
    }
    Process.writeOutput("\(context.name) follows \(context.source.address) no more (kvctl history)\n")
  }

  /// Runs one pass. Returns the pause before the next pass, or nil if the rule has been removed.
  private func step() async throws(CommandError) -> Duration? {
    let isRefreshed = nextRefresh.map { Instant.now >= $0 } ?? true
    if isRefreshed { try reload() }
    let (start, began) = (Moment.now, Instant.now)
    let rules = try await PrefixRules.read(
      context.nodes, by: hasBegun ? .listRules : .readReport(prefix: context.prefix))
    guard let rule = rules.followed[context.prefix], let since = rule.since,
      rule.source == context.source.address.description
    else { return nil }
    let isHolding = try isVersionRemovalPaused(rule)
    hasBegun = true
    reporter.selectRule(since, of: context.prefix, context.nodes, isHolding: isHolding)
    completeUpTo = [completeUpTo, rule.completeUpTo].compactMap(\.self).max()
    (context.rules, context.policy) = (rules, try policy(by: rules, isHolding: isHolding))
    if isRefreshed { try await refreshSettings() }
    let hasDigests = try await runPass()
    // Use the earlier of this host's clock and the cluster's.
    let proven = min(start, rules.now)
    completeUpTo = proven
    reporter.update { $0.completeUpToMilliseconds = proven.milliseconds }
    return hasDigests
      ? Self.pause : min(max(Instant.now.since(began), Self.listingPauseBounds.min), Self.listingPauseBounds.max)
  }

  private func reload() throws(CommandError) {
    context = try load()
    (context.missingVersions, context.deletionGuard) = (directory.missingVersions, deletionGuard)
    (connections, nextRefresh) = (ConnectionCache(context.nodes), nil)
  }

  /// Returns whether the removal of old versions is paused. The hold is recorded both in a file and in the cluster, so
  /// it outlasts the follower that started it.
  private func isVersionRemovalPaused(_ rule: PrefixRules.FollowedPrefixState) throws(CommandError) -> Bool {
    if try directory.read(.holding) != nil { return true }
    if rule.isHolding { try directory.write(.holding, []) }
    return rule.isHolding
  }

  private func policy(by rules: PrefixRules, isHolding: Bool) throws(CommandError) -> SitePolicy {
    guard let seconds = rules.keepSeconds(of: context.prefix) else {
      let remedy = "run kvctl rule set \(ShellWord(context.name)) --keep \(Follow.keepDaysDefault)d"
      throw CommandError(.failure, "FOLLOW \(context.name): no rule would keep what the source replaces; \(remedy)")
    }
    var policy = SitePolicy(keepSeconds: seconds, nowMilliseconds: min(rules.now, .now).milliseconds)
    (policy.completeUntilMilliseconds, policy.isRemovalPaused) = (
      completeUpTo?.milliseconds, isHolding || rules.isExpiryPaused
    )
    return policy
  }

  /// Copies only the bucket settings that versions need. An attacker at the source must not be able to make the copy
  /// public, let it expire, or lock later writes.
  private func refreshSettings() async throws(CommandError) {
    let (bucket, target) = (context.listing.bucket, TargetBucket(context: context))
    try await context.source.probe(
      at: HTTPTarget(s3: Array(bucket.utf8), ["versioning": []]), connections, subject: "BUCKET \(bucket)")
    var settings = try await sourceWithOneRetry.settings(of: bucket, kinds: [.versioning, .locks], connections)
    settings.dropDefaultRetention()
    try await target.set(settings.plan(for: try await target.settings(), isEmpty: false).made, like: settings)
    (context.listing.listsVersions, nextRefresh) = (settings.versioning != nil, .after(Self.refreshPeriod))
  }

  /// The source with a single retry, which suffices because the next pass repeats the request anyway.
  private var sourceWithOneRetry: SourceStore {
    var source = context.source
    source.retries = Retries(retriesMax: 1)
    return source
  }

  /// Runs a pass, and throws unless this cluster then has everything that the source had at the start. Returns whether
  /// the source provides digests.
  private func runPass() async throws(CommandError) -> Bool {
    let digests = try await sourceWithOneRetry.slots(
      SlotsRequest(prefix: context.prefix), of: context.listing, connections)
    context.policy?.detectsTagAndLockChanges = digests != nil
    let work = KeyWork(context, .copy, reportedKeys: reportedKeys)
    if let digests {
      let notes = try currentNotes()
      deletionGuard?.recordPass(valueCount: notes.valueCount, completeUpTo: completeUpTo)
      let pass = SlotPass(work: work, notes: notes) { [directory] in directory.save(notes, ofGroup: $0) }
      try await pass.run(source: digests, connections)
    } else {
      deletionGuard?.recordPass(valueCount: listedValueCount, completeUpTo: completeUpTo)
      let tally = await ListingPass(work: work).run()
      if !work.report.hasEnded { listedValueCount = tally.objects.valueCount }
    }
    try finishPass(work.tally.value, work.report.counts)
    return digests != nil
  }

  private func currentNotes() throws(CommandError) -> SlotDigestCache {
    let keeps =
      context.rules?.keepSecondsByPrefix.filter { $0.key.overlaps(prefix: context.prefix) } ?? [:]
    let terms =
      "\(context.source.address) \(context.prefix) \(context.listing.listsVersions) \(keeps.map { "\($0)" }.sorted())"
    if let notes, notes.terms == terms { return notes.notes }
    let read = SlotDigestCache(terms: terms, saved: try directory.read(.notes) ?? [])
    notes = (terms, read)
    return read
  }

  private func finishPass(_ tally: ImportTally, _ counts: BulkReport.Counts) throws(CommandError) {
    listedCount += tally.listedCount
    if let text = tally.changesText {
      Process.writeOutput(
        "\(context.name): \(text)\(listedCount > 0 ? "; listed \(Counted(listedCount, "entry", "entries"))" : "")\n")
      listedCount = 0
    }
    if let error = counts.fatalFailure ?? counts.lastFailure { throw error }
    guard tally.skippedKeyCount > 0 else { return }
    throw CommandError(
      .failure,
      "FOLLOW \(context.name): \(Counted(tally.skippedKeyCount, "key")) cannot be copied; the journal names them")
  }

  private func record(failure text: String?) {
    reporter.update { $0.setFailure(text) }
    guard exchange(&failure, with: text) != text else { return }
    Process.writeError("kvctl: \(text ?? "\(context.name) is complete again")\n")
  }
}
