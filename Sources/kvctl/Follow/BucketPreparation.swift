import KVCore
import KVFollow

/// The start of an import or a second site, which sets the rules, creates the bucket and copies its settings. If a step
/// fails, the earlier ones are undone, so that the bucket is not left closed to clients.
struct BucketPreparation {
  let plan: BucketPlan

  private var context: ImportContext { plan.context }

  /// Runs the start. `prepareFollower` runs before versioning is enabled, which is the only step that cannot be undone.
  func run(prepareFollower: () async throws(CommandError) -> Void = {}) async throws(CommandError) {
    let target = TargetBucket(context: context)
    var hasRule = false
    do throws(CommandError) {
      try await target.beginFollowing(keepsTemporarily: plan.site?.isGoingBack == true)
      hasRule = true
      if plan.createsBucket { try await target.create() }
      try await target.set(reversibleKinds, like: plan.settings)
      try await prepareFollower()
      try await target.set(plan.changes.made.filter(\.isAboutVersions), like: plan.settings)
    } catch {
      throw CommandError(error.status, "\(error.message)\n\(await undo(hasRule: hasRule))")
    }
  }

  private var reversibleKinds: [BucketSettings.Kind] { plan.changes.made.filter { !$0.isAboutVersions } }

  /// Undoes the start, and returns a line about the result.
  private func undo(hasRule: Bool) async -> String {
    var impatient = context
    impatient.source.retries = Retries(retriesMax: hasRule ? 2 : 0)
    let target = TargetBucket(context: impatient)
    do throws(CommandError) {
      let hasBucket = hasRule ? await !target.isAbsent() : false
      for kind in reversibleKinds where hasBucket { try await target.apply(.delete(kind)) }
      try await restoreRules(target)
      if hasBucket, plan.createsBucket, try await target.isEmpty() { try await target.remove() }
      return "\(context.name) is as it was before this command"
    } catch {
      return "\(context.name) may be closed to other clients: run the same command again, or kvctl unfollow "
        + "\(ShellWord(context.name))"
    }
  }

  /// Puts the prefix's keep and follow rules back. A request that failed may still have changed them.
  private func restoreRules(_ target: TargetBucket) async throws(CommandError) {
    let (prefix, now) = (context.prefix, try await PrefixRules.read(context.nodes))
    guard let before = context.rules else { return }
    var added: Set<PrefixRule.Kind> = []
    if now.keepSecondsByPrefix[prefix] != before.keepSecondsByPrefix[prefix] {
      if let seconds = before.keepSecondsByPrefix[prefix] {
        try await target.setRules([.keep(seconds: seconds)])
      } else {
        added.insert(.keep)
      }
    }
    if now.temporaryKeeps[prefix] != nil, before.temporaryKeeps[prefix] == nil { added.insert(.temporaryKeep) }
    if let earlier = before.followed[prefix] {
      let (rule, present) = (Following(source: earlier.source), now.followed[prefix])
      if present?.source != earlier.source || (present?.since == nil) != (earlier.since == nil) {
        try await target.setRules([.following(earlier.since == nil ? rule : rule.asSecondSite)])
      }
    } else if now.followed[prefix] != nil {
      added.insert(.following)
    }
    if !added.isEmpty { try await target.removeRules(added, of: prefix) }
  }
}
