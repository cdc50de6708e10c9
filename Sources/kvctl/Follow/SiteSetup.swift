import KVCore
import KVFollow
import KVLinux

/// Sets this cluster up as a second site according to a `BucketPlan`: creates the rules, the bucket, and the follower's
/// files and service.
struct SiteSetup: Sendable {
  /// The command-line options that the follower needs, except those that name files.
  let arguments: [String]
  let files: [FollowerDirectory.Name: [UInt8]]
  /// The parent of the follower's directory, or nil for the standard directory, whose followers run as systemd
  /// services.
  let parent: String?
  /// Whether to resume the removal of old versions that was paused after a mass deletion.
  let resumesVersionRemoval: Bool
  let options: SitePlan.Options

  private var parentPath: String { parent ?? FollowerDirectory.standardParent }

  /// Checks that the follower's files can be written, so that the command fails before it changes anything.
  func prepare() throws(CommandError) {
    do throws(SystemError) { try Directory(path: parentPath, making: true).checkWritable() } catch {
      throw CommandError(.failure, "\(parentPath): \(error.reason)\(parent == nil ? "; run this as root" : "")")
    }
  }

  func install(_ plan: BucketPlan) async throws(CommandError) {
    let name = FollowerDirectory.name(of: plan.context.listing)
    let directory = FollowerDirectory(path: "\(Process.resolvedPath(parentPath) ?? parentPath)/\(name)")
    let isNew = plan.context.rules?.followed[plan.context.prefix]?.since == nil
    var wasStopped = false
    do throws(CommandError) {
      try await BucketPreparation(plan: plan).run { () async throws(CommandError) in
        if parent == nil { try Service.stopFollower(name).run() }
        wasStopped = parent == nil
        try await write(plan, isNew: isNew, to: directory)
      }
    } catch {
      // Leave no access key behind, and no earlier follower stopped.
      if isNew { for file in [FollowerDirectory.Name.order, .key] { try? directory.write(file, nil) } }
      if !isNew, wasStopped { try? Service.startFollower(name).run() }
      throw error
    }
    if parent == nil { try Service.startFollower(name).run() }
    let next =
      parent == nil
      ? "kvnode-follow@\(name).service follows it; kvctl status says up to when it is complete"
      : "to follow it, keep this running: kvctl follower \(ShellWord(directory.path))"
    try StandardOutput().write("\(plan.context.name): \(next)\n")
  }

  private func write(_ plan: BucketPlan, isNew: Bool, to directory: FollowerDirectory) async throws(CommandError) {
    try CommandError.wrappingFileError(directory.path) { () throws(SystemError) in
      _ = try Directory(path: directory.path, making: true)
    }
    let lock = try directory.lock()
    // The plan has checked the identity in the follower's report, but a report in format 1 has none.
    if !isNew, !options.acceptsRestore, let accepted = try? directory.readAcceptedSite() {
      try plan.context.checkContinues(accepted, in: plan.site?.identity)
    }
    var words = arguments
    for (name, option) in [(FollowerDirectory.Name.key, "--key-file"), (.authorities, "--from-ca")] {
      try directory.write(name, files[name])
      if files[name] != nil { words.append("\(option)=\(directory.path(of: name))") }
    }
    try directory.writeWords(.confirmed, DeletionGuard.confirmationRecord(of: plan.survey))
    try recordCopiedSettings(plan, isNew: isNew, in: directory)
    try recordAcceptedKeys(plan, isNew: isNew, in: directory)
    try directory.writeAcceptedSite(plan.site?.identity)
    if resumesVersionRemoval { try await resumeVersionRemoval(plan.context, directory) }
    try directory.writeWords(.order, words + ["--", String(decoding: plan.context.prefix, as: UTF8.self)])
    _ = consume lock
  }

  /// Records which settings came from the source. If the follower's earlier files are gone, it works that out itself.
  private func recordCopiedSettings(_ plan: BucketPlan, isNew: Bool, in directory: FollowerDirectory)
    throws(CommandError)
  {
    guard let earlier = isNew ? [] : try directory.readWords(.copied) else { return }
    try directory.writeWords(.copied, earlier + plan.settings.lines(of: plan.changes.made))
  }

  /// With `--accept-missing`, records the keys that the plan or the earlier follower has named.
  private func recordAcceptedKeys(_ plan: BucketPlan, isNew: Bool, in directory: FollowerDirectory) throws(CommandError)
  {
    if isNew { for name in [FollowerDirectory.Name.skipped, .accepted] { try directory.write(name, nil) } }
    guard plan.context.acceptsMissingKeys else { return }
    let keys = try directory.readKeys(.skipped).union(plan.survey.unimportableKeys.keys)
    try directory.writeKeys(.accepted, Dictionary(uniqueKeysWithValues: keys.map { ($0, "is accepted as missing") }))
  }

  private func resumeVersionRemoval(_ order: ImportContext, _ directory: FollowerDirectory) async throws(CommandError) {
    let rule = try await PrefixRules.read(order.nodes, by: .readReport(prefix: order.prefix)).followed[order.prefix]
    guard let since = rule?.since, try directory.read(.holding) != nil || rule?.isHolding == true else { return }
    let report = FollowerReport(sinceMilliseconds: since.milliseconds)
    _ = try await SettingsClient(order.nodes).sendRequest(.report(prefix: order.prefix, report))
    // The notes are removed too, because they would postpone the removals that were held back.
    for name in [FollowerDirectory.Name.notes, .holding] { try directory.write(name, nil) }
  }
}
