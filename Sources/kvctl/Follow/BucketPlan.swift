import KVCore
import KVFollow
import KVHTTP
import KVS3

/// The changes that importing a bucket, or a prefix within a bucket, would make.
struct BucketPlan: Sendable {
  let context: ImportContext
  let survey: ImportTally
  /// The settings of the source bucket.
  let settings: BucketSettings
  let changes: (made: [BucketSettings.Kind], differing: [BucketSettings.Kind])
  let createsBucket: Bool
  let hasWork: Bool
  /// The settings of the bucket in this cluster.
  let targetSettings: BucketSettings
  /// Nil for an import.
  let site: SitePlan?
  let reportedKeys = KeyWork.ReportedKeys()

  /// Builds the plan by comparing both stores, without changing either.
  init(_ wanted: ImportContext, _ siteOptions: SitePlan.Options?) async throws(CommandError) {
    var order = wanted
    let (bucket, connections) = (order.listing.bucket, ConnectionCache(order.nodes))
    let (subject, target) = ("BUCKET \(PrintableText.escape(Array(bucket.utf8)))", TargetBucket(context: order))
    do throws(S3Error) { try S3BucketName.check(bucket) } catch {
      throw CommandError(.failure, "\(subject): \(error.message)")
    }
    try await order.source.probe(
      at: HTTPTarget(s3: Array(bucket.utf8), ["versioning": []]), connections, subject: subject)
    var settings = try await order.source.settings(of: bucket, connections)
    order.listing.listsVersions = settings.versioning != nil && !order.isCurrentOnly
    order.rules = try await target.rules()
    var description: SiteDescription?
    if let siteOptions { description = try await SitePlan.checkedSource(order, siteOptions, connections) }
    if let wanted = order.policy?.keepSeconds, case let seconds = try Self.keepSeconds(wanted: wanted, order) {
      order.policy?.keepSeconds = seconds
    }
    let pass = KeyWork(order, .survey, reportedKeys: reportedKeys)
    survey = await ListingPass(work: pass).run()
    if let obstacle = pass.report.counts.fatalFailure { throw obstacle }
    if let sample = survey.sample { try await order.source.checkMayReadDetails(of: sample, &settings, connections) }
    createsBucket = await target.isAbsent()
    targetSettings = try await target.settings()
    changes = settings.plan(for: targetSettings, isEmpty: try await target.isEmpty())
    let isUnfinished =
      order.rules?.followed[order.prefix] != nil || order.policy != nil || pass.report.counts.failed > 0
    hasWork = createsBucket || !changes.made.isEmpty || survey.hasChanges || isUnfinished
    (self.context, self.settings) = (order, settings)
    if let siteOptions {
      site = try await SitePlan(order, description, survey, siteOptions, connections)
    } else {
      site = nil
    }
  }

  /// Returns how long old versions are kept: `wanted` (from `--keep`, or 0 without that option), else the period of the
  /// existing rule, else the default. Throws if `wanted` would shorten the existing period.
  private static func keepSeconds(wanted: Int, _ order: ImportContext) throws(CommandError) -> Int {
    let present =
      order.rules?.openTemporaryKeepSeconds(of: order.prefix) ?? order.rules?.keepSecondsByPrefix[order.prefix]
    guard wanted > 0 else { return present ?? Follow.keepDaysDefault * 86_400 }
    guard let present, wanted < present else { return wanted }
    let remedy = "shorten that first, by kvctl rule set \(ShellWord(order.name)) --keep"
    throw CommandError(
      .usage, "--keep: \(order.name) keeps old versions for \(Quantity.span(seconds: present)); \(remedy)")
  }

  /// Whether the deletions of an import amount to a mass deletion.
  func isMassDeletion(_ count: Int) -> Bool {
    var detector = MassDeletionDetector()
    return site == nil && detector.isTooMany(count, of: survey.targetValueCount, atMilliseconds: 0)
  }

  var text: String {
    "\(context.name) at \(context.source.address) has \(survey.sourceText)\n"
      + (workLines + lossLines + siteLines).map { "  \($0)\n" }.joined()
  }

  private var workLines: [String] {
    var lines = createsBucket ? ["to create: the bucket \(context.listing.bucket)"] : []
    lines += settings.lines(of: changes.made).map { "to set: \($0)" }
    if let span = context.policy.map({ Quantity.spanInWords(seconds: $0.keepSeconds) }) {
      let end = site?.isGoingBack == true ? "; going back, so nothing new is kept after kvctl unfollow" : ""
      lines.append("to set: what the source replaces or deletes stays here for \(span)\(end)")
    }
    if settings.allowsPublicWrites, changes.made.contains(.policy) {
      lines.append("warning: with that policy, anybody can change values")
    }
    if !hasWork { lines.append("nothing to do") }
    if !survey.copied.isEmpty { lines.append("to copy: \(survey.copied.text("value"))") }
    if survey.deletedCount > 0 {
      lines.append("to delete: \(Quantity.values(survey.deletedCount)) that the source no longer has")
    }
    if isMassDeletion(survey.deletedCount) {
      lines.append("warning: that is a mass deletion, so they stay recoverable for \(Follow.keepDaysDefault) days")
    }
    return lines
  }

  private var lossLines: [String] {
    var lines = settings.lines(of: changes.differing).map { "not set, as the bucket here is in use: \($0)" }
    if survey.skippedKeyCount > 0 {
      lines.append("not kept: \(Counted(survey.skippedKeyCount, "key")), as named above")
    }
    if survey.archivedKeyCount > 0 {
      lines.append("may be missing: \(Counted(survey.archivedKeyCount, "key")) with archived versions, as named above")
    }
    if context.listing.listsVersions, survey.hasChanges {
      lines.append("not kept: the ids of versions: they get new ones")
    }
    if context.isCurrentOnly, settings.versioning != nil { lines.append("not kept: old versions (--current-only)") }
    return lines + settings.losses.map { "not kept: \($0)" }
  }

  private var siteLines: [String] {
    guard let site else { return [] }
    var lines: [String] = []
    if context.rules?.followed[context.prefix]?.isHolding == true {
      lines.append("held: after many deletions, old versions are removed again only with --accept-deletions")
    }
    if site.lacksDigests {
      lines.append(
        "slow: all keys are listed again and again, and changed tags and locks are not seen; kvnode tells changes to a "
          + "key with status")
    }
    let unchanged = BucketSettings.Kind.allCases.filter { !changes.made.contains($0) }
    return lines + settings.differences(at: targetSettings, in: unchanged) + site.checklist.lines
  }
}
