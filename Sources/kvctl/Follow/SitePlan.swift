import KVCore
import KVFollow
import KVHTTP

/// The part of a `BucketPlan` that only a second site has.
struct SitePlan: Sendable {
  /// The command's choices for all its buckets.
  struct Options: Sendable {
    let acceptsRestore: Bool
    let goesBack: Bool
    /// The prefixes that the command is to follow.
    var prefixes: Set<[UInt8]> = []
  }

  /// The identity of the first site; nil if it gives none.
  let identity: SiteIdentity?
  /// Whether this is the first site, which catches up with its second site and then needs no further keep rule.
  let isGoingBack: Bool
  /// Whether the source provides no slot digests, so that a follower would have to compare full listings.
  let lacksDigests: Bool
  let checklist: TakeOverChecklist

  /// Asks the source to describe itself, and throws if it must not be followed.
  static func checkedSource(_ context: ImportContext, _ options: Options, _ connections: ConnectionCache)
    async throws(CommandError) -> SiteDescription?
  {
    let site = try await context.describeSource(.all, connections)
    if let site { try await checkIsNoLoop(site, context) }
    if !options.acceptsRestore, let accepted = context.rules?.followed[context.prefix]?.acceptedSite {
      try context.checkContinues(accepted, in: site?.identity)
    }
    return site
  }

  init(
    _ context: ImportContext, _ site: SiteDescription?, _ survey: ImportTally, _ options: Options,
    _ connections: ConnectionCache
  ) async throws(CommandError) {
    identity = site?.identity
    let request = SlotsRequest(prefix: context.prefix)
    lacksDigests = try await context.source.slots(request, of: context.listing, connections) == nil
    let followed = options.prefixes.union(context.rules?.followed.keys.map(\.self) ?? [])
    checklist = await TakeOverChecklist(context, site, followed: followed, connections)
    let hasTemporaryRule = context.rules?.openTemporaryKeepSeconds(of: context.prefix) != nil
    isGoingBack =
      options.goesBack || hasTemporaryRule ? true : try await Self.wasFirstSite(context, site, survey, connections)
  }

  /// Returns whether the sites look like a first site and its second after a take-over: this one has values of its own
  /// and no keep rule, and the other has the keep rule that every second site gets.
  private static func wasFirstSite(
    _ context: ImportContext, _ site: SiteDescription?, _ survey: ImportTally, _ connections: ConnectionCache
  ) async throws(CommandError) -> Bool {
    guard context.rules?.keepSecondsByPrefix[context.prefix] == nil,
      site?.rules.keepSecondsByPrefix[context.prefix] != nil
    else { return false }
    let sites = ClusterSites(context: context, connections: connections, report: BulkReport(), tally: SharedTally())
    for key in survey.targetSamples {
      guard let current = try await sites.targetHistory(of: key).first(where: \.isCurrent) else { continue }
      if try await !KeyImport(of: key, sites).isImported(current) { return true }
    }
    return false
  }

  /// Throws if the source follows this cluster. Both sites would then be closed to clients.
  private static func checkIsNoLoop(_ site: SiteDescription, _ context: ImportContext) async throws(CommandError) {
    let rules = site.rules.followed.filter { $0.key.overlaps(prefix: context.prefix) && $0.value.since != nil }
    let own = await TargetBucket(context: context).identity()?.cluster
    guard own != site.identity.cluster else {
      throw CommandError(.usage, "--from: \(context.source.address) is this cluster; name the other site")
    }
    for (prefix, rule) in rules {
      let address = (try? SourceAddress(parsing: rule.source))?.address
      let isHere = context.nodes.candidates.contains { $0.address == address }
      guard isHere || own != nil && rule.acceptedSite?.cluster == own else { continue }
      let shown = PrintableText.escape(prefix)
      throw CommandError(
        .failure,
        "FOLLOW \(context.name): \(shown) at \(context.source.address) follows this site; to take over there, run "
          + "kvctl unfollow \(ShellWord(shown)) at that site first")
    }
  }
}
