import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// Carries out a `BucketPlan` by running passes until one finds nothing to change. That last pass serves as the final
/// comparison of both stores.
struct BucketImport {
  /// If this many passes have all made changes, the source is assumed to be still receiving writes.
  private static let passesMax = 4

  private let plan: BucketPlan
  /// The findings of the last pass, with the changes of all passes added up.
  private var total = ImportTally()

  private var context: ImportContext
  /// Whether a rule keeps what the import deletes, because that is a mass deletion.
  private var keepsDeletedValues: Bool

  init(_ plan: BucketPlan) {
    (self.plan, context) = (plan, plan.context)
    keepsDeletedValues = context.rules?.openTemporaryKeepSeconds(of: context.prefix) != nil
  }

  /// Runs the import and returns the final comparison. Other clients cannot write to the prefix until the import has
  /// succeeded.
  mutating func run(verifies: Bool) async throws(CommandError) -> ImportTally {
    let target = TargetBucket(context: context)
    try await BucketPreparation(plan: plan).run()
    defer { reportChanges() }
    do throws(CommandError) {
      context.rules = try await target.rules()
      let comparison = try await converge(verifies: verifies)
      try await ApplicationCheck(context: context).run()
      try await target.endFollowing()
      return comparison
    } catch {
      let remedy =
        "once that is mended, run the same command again; or give up by kvctl unfollow \(ShellWord(context.name))"
      throw CommandError(
        error.status, "\(error.message)\n\(context.name) is incomplete, and other clients cannot write there: \(remedy)"
      )
    }
  }

  private func reportChanges() {
    if let text = total.changesText { Process.writeOutput("\(context.name): \(text)\n") }
    guard keepsDeletedValues else { return }
    let folder = PrintableText.escape(Array(context.prefix.reversed().drop { $0 != HTTPByte.slash }.reversed()))
    Process.writeOutput(
      "\(context.name): the deleted values stay for \(Follow.keepDaysDefault) days; to bring them back, run kvctl "
        + "undelete -r \(ShellWord(folder))\n")
  }

  /// Prepares for a pass that is expected to delete `count` values. If all deletions of this run amount to a mass
  /// deletion, a rule keeps the values; otherwise the pass may delete no more than expected.
  private mutating func prepareDeletions(count: Int) async throws(CommandError) {
    if !keepsDeletedValues, plan.isMassDeletion(total.deletedCount + count) {
      let seconds = Follow.keepDaysDefault * 86_400
      if context.rules?.keepSeconds(of: context.prefix) ?? 0 < seconds {
        try await TargetBucket(context: context).setRules([.temporaryKeep(TemporaryKeep(seconds: seconds))])
        context.rules = try await TargetBucket(context: context).rules()
      }
      keepsDeletedValues = true
    }
    context.deletionAllowance = keepsDeletedValues ? nil : DeletionAllowance(count: count)
  }

  private mutating func converge(verifies: Bool) async throws(CommandError) -> ImportTally {
    for number in 1...Self.passesMax {
      try await prepareDeletions(count: number == 1 ? plan.survey.deletedCount : total.deferredDeletionCount)
      if try await findsChanges(.copy, isSurveyed: number == 1) { continue }
      let comparison = total
      guard verifies, try await findsChanges(.verify) else { return comparison }
      break
    }
    throw CommandError(.failure, "FOLLOW \(context.name): \(context.source.address) keeps changing; stop its writers")
  }

  private mutating func findsChanges(_ mode: KeyWork.Mode, isSurveyed: Bool = false) async throws(CommandError)
    -> Bool
  {
    let pass = KeyWork(context, mode, reportedKeys: plan.reportedKeys)
    if isSurveyed { pass.report.setTotal(plan.survey.changedKeyCount, bytes: plan.survey.copied.byteCount) }
    let (found, earlier) = (await ListingPass(work: pass).run(), total)
    total = found
    total.add(changesOf: earlier)
    let counts = pass.report.counts
    if let obstacle = counts.fatalFailure { throw obstacle }
    guard let status = BulkReport.status(counts) else { return found.hasChanges }
    throw CommandError(status, "FOLLOW \(context.name): \(Counted(counts.failed, "key")) failed")
  }
}
