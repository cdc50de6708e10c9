import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// Follows one prefix of a source store, running pass after pass until the prefix's rule is removed. An instance must
/// be used by only one task.
final class Follower {
  private static let pauseAfterFailure = Duration.seconds(5)
  /// How often this host's configuration and the settings of the source are read again.
  private static let refreshPeriod = Duration.seconds(60)

  private let directory: FollowerDirectory
  private let reporter: ProgressReporter
  /// Nil if mass deletions are expected and therefore not watched.
  private let deletionGuard: DeletionGuard?
  private let load: () throws(CommandError) -> ImportContext
  private let reportedKeys = KeyWork.ReportedKeys()
  private let backgroundCopies: BackgroundCopies
  private var settings: SettingsWatch
  private var skippedKeys: SkippedKeys
  private var checklist: [String] = []
  private var pacing = PassPacing()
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
  private var failure: CommandError?

  init(
    in directory: FollowerDirectory, _ reporter: ProgressReporter, watchesDeletions: Bool,
    load: @escaping () throws(CommandError) -> ImportContext
  )
    throws(CommandError)
  {
    (self.directory, self.reporter, self.load, context) = (directory, reporter, load, try load())
    connections = ConnectionCache(context.nodes)
    backgroundCopies = BackgroundCopies(taskCount: context.taskCount, bytesPerSecond: context.rate.bytesPerSecond)
    (settings, skippedKeys) = (SettingsWatch(in: directory), try SkippedKeys(in: directory))
    deletionGuard = watchesDeletions ? try DeletionGuard(in: directory) : nil
  }

  /// Runs passes, and returns when the prefix no longer follows this source.
  func run() async throws(CommandError) {
    while true {
      let pause: Duration
      do throws(CommandError) {
        guard let next = try await step() else { break }
        pause = next
        record(nil)
      } catch {
        pause = Self.pauseAfterFailure
        record(error)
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
    if !exchange(&hasBegun, with: true) { skippedKeys.assumeAtLeast(rule.skippedKeyCount) }
    reporter.selectRule(since, of: context.prefix, context.nodes, isHolding: isHolding)
    completeUpTo = [completeUpTo, rule.completeUpTo].compactMap(\.self).max()
    // The checklist names the buckets that have no follower.
    let hasOtherFollowers = Set(rules.followed.keys) != context.rules.map { Set($0.followed.keys) }
    (context.rules, context.policy) = (rules, try policy(by: rules, isHolding: isHolding))
    publishDetails()
    try await checkSource(isRefreshed: isRefreshed || hasOtherFollowers)
    // Use the earlier of this host's clock and the cluster's.
    backgroundCopies.beginPass(at: min(start, rules.now))
    let (tally, groupCount) = try await runPass()
    try skippedKeys.update(from: tally, isUndecided: backgroundCopies.isBehind)
    publishDetails()
    if let proven = backgroundCopies.endSuccessfulPass().map({ min($0, rules.now) }) {
      completeUpTo = proven
      reporter.update { $0.completeUpToMilliseconds = proven.milliseconds }
    }
    if let failure = backgroundCopies.failure { throw failure }
    if backgroundCopies.hasLeftOutKeys { return PassPacing.shortest }
    guard let groupCount else { return PassPacing.pause(afterListingFor: Instant.now.since(began)) }
    return pacing.pause(
      afterVisiting: groupCount, hasChanges: tally.changesText != nil,
      openKeyCount: tally.skippedKeyCount + backgroundCopies.behindCount)
  }

  private func reload() throws(CommandError) {
    let fresh = try load()
    // The background copies still use the rate limit and the refusals, so both are kept.
    (context.source, context.nodes) = (fresh.source, fresh.nodes)
    (context.missingVersions, context.deletionGuard) = (directory.missingVersions, deletionGuard)
    (context.backgroundCopies, context.acceptedSite) = (backgroundCopies, try directory.readAcceptedSite())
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

  /// Checks that the source is still the accepted site, and follows its settings.
  private func checkSource(isRefreshed: Bool) async throws(CommandError) {
    if isRefreshed {
      let bucket = context.listing.bucket
      try await context.source.probe(
        at: HTTPTarget(s3: Array(bucket.utf8), ["versioning": []]), connections, subject: "BUCKET \(bucket)")
      let site = try await impatient.describeSource(.all, connections)
      let followed = Set(context.rules?.followed.keys.map(\.self) ?? [])
      checklist = await TakeOverChecklist(context, site, followed: followed, connections).lines
      try recordIdentityIfNew(site?.identity)
      if let accepted = context.acceptedSite { try context.checkContinues(accepted, in: site?.identity) }
    } else {
      if let accepted = context.acceptedSite { try await impatient.checkSourceContinues(accepted, connections) }
      guard try await settings.mayPolicyHaveChanged(impatient, connections) else { return }
    }
    context.listing.listsVersions = try await settings.compare(impatient, connections)
    if isRefreshed { nextRefresh = .after(Self.refreshPeriod) }
    publishDetails()
  }

  /// Records the source's identity for a follower that was set up while either site ran an earlier release, or whose
  /// source was a single host that has since founded a cluster. A restore after the last complete pass still counts.
  private func recordIdentityIfNew(_ identity: SiteIdentity?) throws(CommandError) {
    guard let identity, identity.cluster != context.acceptedSite?.cluster,
      context.acceptedSite?.breakOfHistory(in: identity) == nil
    else { return }
    let adopted = SiteIdentity(
      cluster: identity.cluster,
      seenAtMilliseconds: context.acceptedSite?.seenAtMilliseconds
        ?? min(identity.seenAtMilliseconds, completeUpTo?.milliseconds ?? .max),
      restoredAtMilliseconds: context.acceptedSite?.restoredAtMilliseconds)
    try directory.writeAcceptedSite(adopted)
    context.acceptedSite = adopted
  }

  /// The context with a single retry, which suffices because the next pass repeats the request anyway.
  private var impatient: ImportContext {
    var impatient = context
    impatient.source.retries = Retries(retriesMax: 1)
    return impatient
  }

  /// Runs a pass, and throws unless it has copied, named or handed to a background copy everything that the source had
  /// at the start. `groupCount` is the number of changed groups; nil if the source provides no digests.
  private func runPass() async throws(CommandError) -> (tally: ImportTally, groupCount: Int?) {
    let digests = try await impatient.source.slots(
      SlotsRequest(prefix: context.prefix), of: context.listing, connections)
    context.policy?.detectsTagAndLockChanges = digests != nil
    let work = KeyWork(context, .copy, reportedKeys: reportedKeys)
    var groupCount: Int?
    if let digests {
      let notes = try currentNotes()
      deletionGuard?.recordPass(valueCount: notes.valueCount, completeUpTo: completeUpTo)
      let pass = SlotPass(work: work, notes: notes) { [directory] in directory.save(notes, ofGroup: $0) }
      groupCount = try await pass.run(source: digests, connections)
    } else {
      deletionGuard?.recordPass(valueCount: listedValueCount, completeUpTo: completeUpTo)
      let tally = await ListingPass(work: work).run()
      if !work.report.hasEnded { listedValueCount = tally.objects.valueCount }
    }
    try finishPass(work.tally.value, work.report.counts)
    return (work.tally.value, groupCount)
  }

  private func currentNotes() throws(CommandError) -> SlotDigestCache {
    let keeps =
      context.rules?.keepSecondsByPrefix.filter { $0.key.overlaps(prefix: context.prefix) } ?? [:]
    let terms =
      "\(context.source.address) \(context.prefix) \(context.listing.listsVersions) \(keeps.map { "\($0)" }.sorted())"
      + (context.rules?.openTemporaryKeepSeconds(of: context.prefix).map { " \($0)" } ?? "")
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
  }

  private func publishDetails() {
    var details = FollowerDetails(host: Process.hostName)
    (details.acceptedSite, details.isPaused) = (context.acceptedSite, failure?.cause == .sourceReplaced)
    (details.skippedKeyCount, details.unacceptedKeyCount) = (skippedKeys.count, skippedKeys.unacceptedCount)
    details.differenceCount = settings.differences.count
    let differences = settings.differences.map { "\($0) (bucket \(context.listing.bucket))" }
    details.setRemarks(skippedKeys.lines + differences + checklist)
    reporter.update { $0.details = details }
  }

  private func record(_ error: CommandError?) {
    let earlier = exchange(&failure, with: error)
    reporter.update { $0.setFailure(error?.message) }
    publishDetails()
    guard earlier?.message != error?.message else { return }
    Process.writeError("kvctl: \(error?.message ?? "\(context.name) is complete again")\n")
  }
}
