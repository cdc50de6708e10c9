import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// Compares a followed bucket's settings with those of the source, and makes the changes that `SettingsUpkeep` allows.
struct SettingsWatch {
  /// The source's policy at the time of the last comparison.
  private enum WatchedPolicy {
    /// No copied rule opens the followed prefix here, so the policy need not be read before each pass.
    case irrelevant
    case unreadable
    case lines([String])
  }

  let directory: FollowerDirectory
  /// The differences that remain after the last comparison.
  private(set) var differences: [String] = []
  private var watchedPolicy = WatchedPolicy.irrelevant

  init(in directory: FollowerDirectory) { self.directory = directory }

  /// Returns whether the source may have changed a policy that has opened the bucket here. A follower asks before each
  /// pass, so that it closes the bucket before it copies what was written for a closed one.
  func mayPolicyHaveChanged(_ context: ImportContext, _ connections: ConnectionCache) async throws(CommandError) -> Bool
  {
    switch watchedPolicy {
    case .irrelevant: return false
    case .unreadable: return true
    case .lines(let lines):
      let settings = try await context.source.settings(
        of: context.listing.bucket, kinds: [.policy], toleratesFailures: true, connections)
      return !settings.unknownKinds.isEmpty || settings.lines(of: [.policy]) != lines
    }
  }

  /// Compares all settings, and returns whether the source has versioning. Throws if no value may be copied.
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
    let upkeep = SettingsUpkeep(source: source, target: present, copied: copied ?? [])
    // Record first: a copied setting that is not recorded could never be removed.
    if let copied, !upkeep.newlyCopied.isEmpty {
      try directory.writeWords(.copied, copied.union(upkeep.newlyCopied).sorted())
    }
    for change in upkeep.changes { try await target.apply(change) }
    if !needed.isEmpty || !upkeep.changes.isEmpty {
      let before = exchange(&present, with: try await target.settings()).lines()
      for line in Set(before).subtracting(present.lines()).sorted() {
        Process.writeOutput("\(context.name): removed, as at the source: \(line)\n")
      }
    }
    // A setting that is set here again later is the administrator's own.
    let remaining = copied?.union(upkeep.newlyCopied).intersection(present.lines())
    if let remaining, remaining != copied { try directory.writeWords(.copied, remaining.sorted()) }
    differences = source.differences(at: present)
    let publicPrefixes = present.copiedPublicPrefixes(overlapping: context.prefix, copied: remaining)
    try watchPolicy(of: source, opening: publicPrefixes, context)
    return source.versioning != nil
  }

  /// Remembers the source's policy if copied rules open the given prefixes here. Throws if it is unknown, because the
  /// source may have closed them. Closing them here instead would make a brief failure permanent, since a follower
  /// never opens anything.
  private mutating func watchPolicy(of source: BucketSettings, opening prefixes: [[UInt8]], _ context: ImportContext)
    throws(CommandError)
  {
    guard let prefix = prefixes.first.map(PrintableText.escape) else { return watchedPolicy = .irrelevant }
    guard source.unknownKinds.contains(.policy) else { return watchedPolicy = .lines(source.lines(of: [.policy])) }
    watchedPolicy = .unreadable
    throw CommandError(
      .failure,
      "FOLLOW \(context.name): the source's policy cannot be read, so nothing is copied while \(prefix) is public "
        + "here; let the access key read it, or run kvctl rule remove \(ShellWord(prefix)) --public")
  }

  /// Returns the settings that came from the source. An earlier release has not recorded them, and the record may be
  /// lost with its host; the settings that are the same at both sites then count as copied. Returns nil while that
  /// cannot be decided for a policy.
  private func copiedSettings(_ source: BucketSettings, _ target: BucketSettings) throws(CommandError) -> Set<String>? {
    if let recorded = try directory.readWords(.copied) { return Set(recorded) }
    if source.unknownKinds.contains(.policy), target.settings[.policy] != nil { return nil }
    let common = Set(source.lines()).intersection(target.lines())
    try directory.writeWords(.copied, common.sorted())
    return common
  }
}
