import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// Compares a followed bucket's settings with those of the source, and makes the changes that `SettingsUpkeep` allows.
struct SettingsWatch {
  let directory: FollowerDirectory
  /// The differences that remain after the last comparison.
  private(set) var differences: [String] = []
  /// The source's policy at the last comparison; nil unless a policy opens the bucket here.
  private var watchedPolicy: [String]?

  init(in directory: FollowerDirectory) { self.directory = directory }

  /// Returns whether the source has changed a policy that may have opened the bucket here. A follower asks before each
  /// pass, so that it closes the bucket before it copies what was written for a closed one.
  func hasPolicyChanged(_ context: ImportContext, _ connections: ConnectionCache) async throws(CommandError) -> Bool {
    guard let watchedPolicy else { return false }
    let settings = try await context.source.settings(
      of: context.listing.bucket, kinds: [.policy], toleratesFailures: true, connections)
    return settings.unknownKinds.isEmpty && settings.lines(of: [.policy]) != watchedPolicy
  }

  /// Compares all settings, and returns whether the source has versioning.
  mutating func compare(_ context: ImportContext, _ connections: ConnectionCache) async throws(CommandError) -> Bool {
    let target = TargetBucket(context: context)
    let source = try await context.source.settings(
      of: context.listing.bucket, kinds: BucketSettings.Kind.allCases, toleratesFailures: true, connections)
    var present = try await target.settings()
    let copied = try copiedSettings(source, present)
    // An attacker at the source must not be able to lock later writes here.
    var harmless = source
    harmless.dropDefaultRetention()
    let needed = harmless.plan(for: present, isEmpty: false).made
    try await target.set(needed, like: harmless)
    let upkeep = SettingsUpkeep(source: source, target: present, copied: copied)
    // Record first: a copied setting that is not recorded could never be removed.
    if !upkeep.newlyCopied.isEmpty { try directory.writeWords(.copied, copied.union(upkeep.newlyCopied).sorted()) }
    for change in upkeep.changes { try await target.apply(change) }
    if !needed.isEmpty || !upkeep.changes.isEmpty {
      let before = exchange(&present, with: try await target.settings()).lines()
      for line in Set(before).subtracting(present.lines()).sorted() {
        Process.writeOutput("\(context.name): removed, as at the source: \(line)\n")
      }
    }
    // A setting that is set here again later is the administrator's own.
    let remaining = copied.union(upkeep.newlyCopied).intersection(present.lines())
    if remaining != copied { try directory.writeWords(.copied, remaining.sorted()) }
    differences = source.differences(at: present)
    watchedPolicy = present.settings[.policy] == nil ? nil : source.lines(of: [.policy])
    return source.versioning != nil
  }

  /// Returns the settings that came from the source. An earlier release has not recorded them, and the record may be
  /// lost with its host; the settings that are the same at both sites then count as copied.
  private func copiedSettings(_ source: BucketSettings, _ target: BucketSettings) throws(CommandError) -> Set<String> {
    if let recorded = try directory.readWords(.copied) { return Set(recorded) }
    let common = Set(source.lines()).intersection(target.lines())
    try directory.writeWords(.copied, common.sorted())
    return common
  }
}
