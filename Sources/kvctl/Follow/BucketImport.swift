import KVCore
import KVFollow
import KVLinux

/// Carries out a `BucketPlan` by running passes until one finds nothing to change. That last pass serves as the final
/// comparison of both stores.
struct BucketImport {
  /// If this many passes have all made changes, the source is assumed to be still receiving writes.
  private static let passesMax = 4

  private let plan: BucketPlan
  /// The findings of the last pass, with the changes of all passes added up.
  private var total = ImportTally()

  init(_ plan: BucketPlan) { self.plan = plan }

  private var context: ImportContext { plan.context }

  /// Runs the import and returns the final comparison. Other clients cannot write to the prefix until the import has
  /// succeeded.
  mutating func run(verifies: Bool) async throws(CommandError) -> ImportTally {
    let target = TargetBucket(context: context)
    try await target.beginFollowing()
    defer { if let text = total.changesText { Process.writeOutput("\(context.name): \(text)\n") } }
    do throws(CommandError) {
      if plan.createsBucket { try await target.create() }
      try await target.set(plan.changes.made, like: plan.settings)
      let comparison = try await converge(verifies: verifies)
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

  private mutating func converge(verifies: Bool) async throws(CommandError) -> ImportTally {
    for number in 1...Self.passesMax {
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
