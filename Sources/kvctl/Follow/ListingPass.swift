import KVCore
import KVFollow

/// A pass that merges the full listings of the source and this cluster. This method works with any store, and its cost
/// grows with the number of keys.
struct ListingPass: Sendable {
  /// A key that is queued for processing.
  private struct Job: Sendable {
    let key: [UInt8]
    /// The key's versions in both listings, or nil if the key must be listed again individually.
    let listed: KeyVersions?
    /// Whether the source's versions are still to be counted, because its listings disagree about them.
    let needsCount: Bool
  }

  /// The most versions that a queued job carries. A key with more is listed again when it is processed.
  private static let queuedVersionsMax = 64

  let work: KeyWork

  private var context: ImportContext { work.context }

  func run() async -> ImportTally {
    await work.workerPool.run("\(work.mode.rawValue) \(context.name)") { queue async throws(CommandError) in
      do throws(CommandError) { try await list(into: queue) } catch { work.report.end(with: error) }
    } work: { job, connections async throws(CommandError) in
      let sites = work.sites(over: connections)
      var listed = job.listed
      // If the key cannot be listed, processing it reports that.
      if job.needsCount, !work.report.hasEnded, let histories = try? await KeyImport(of: job.key, sites).histories() {
        work.tally.update { $0.add(listed: histories.source) }
        listed = histories
      }
      _ = await work.process(job.key, listed: listed, sites)
    }
    return work.tally.value
  }

  private func list(into queue: JobQueue<Job>) async throws(CommandError) {
    let sites = work.sites(over: ConnectionCache(context.nodes))
    let source = VersionListReader(nextPage: SourceListing(context.listing, context.source, sites.connections).next)
    let target = VersionListing(
      [VersionListRequest(prefix: context.prefix)], context.nodes, retries: context.source.retries
    )
    .reader
    var plain = context.listing
    plain.listsVersions = false
    let witness =
      context.listing.listsVersions
      ? VersionListReader(nextPage: SourceListing(plain, context.source, sites.connections).next) : nil
    var furthestKey: [UInt8] = []
    while !work.report.hasEnded,
      let (histories, isConfirmed) = try await KeyVersions.next(of: source, and: target, witness: witness)
    {
      let isInOrder = furthestKey.lexicographicallyPrecedes(histories.key)
      if isInOrder { furthestKey = histories.key }
      if let job = job(for: histories, isInOrder: isInOrder, isConfirmed: isConfirmed, sites) {
        await queue.add(job)
      }
    }
  }

  /// Counts a key, and returns its job unless the listings show that it needs none. `isConfirmed` says whether the
  /// source's two listings agree.
  private func job(for histories: KeyVersions, isInOrder: Bool, isConfirmed: Bool, _ sites: ClusterSites) -> Job? {
    let (key, plan) = (histories.key, sites.plan(histories))
    let isAddressable = context.obstacle(inName: key) == nil
    let isDoubtful = isAddressable && context.listing.listsVersions && (!isConfirmed || histories.source.isEmpty)
    work.tally.update { tally in
      tally.add(present: histories.current)
      if !isDoubtful { tally.add(listed: histories.source, isAddressable: isAddressable) }
    }
    let hasUpkeep = work.mode == .copy && sites.upkeep(histories)?.hasWork == true
    let isDone = plan.isDone && !hasUpkeep && isConfirmed
    if work.mode == .verify {
      guard !histories.source.isEmpty, isAddressable else { return nil }
    } else if isDone && plan.gaps.isEmpty || !isAddressable && histories.source.isEmpty && context.policy == nil {
      return nil
    }
    // The two listings were taken at different times. They can still be used if the key has nothing here to lose, or if
    // nothing will be replaced.
    let isEnough =
      (isDone || work.mode != .verify && histories.target.isEmpty && isInOrder && isConfirmed)
      && histories.source.count + histories.target.count <= Self.queuedVersionsMax
    return Job(key: key, listed: isEnough ? histories : nil, needsCount: isDoubtful && isInOrder)
  }
}
