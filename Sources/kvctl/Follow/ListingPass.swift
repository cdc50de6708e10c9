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
  }

  /// The most versions that a queued job carries. A key with more is listed again when it is processed.
  private static let queuedVersionsMax = 64

  let work: KeyWork

  private var context: ImportContext { work.context }

  func run() async -> ImportTally {
    await work.workerPool.run("\(work.mode.rawValue) \(context.name)") { queue async throws(CommandError) in
      do throws(CommandError) { try await list(into: queue) } catch { work.report.end(with: error) }
    } work: { job, connections async throws(CommandError) in
      _ = await work.process(job.key, listed: job.listed, work.sites(over: connections))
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
    let (hasVersions, verifies) = (context.listing.listsVersions || context.policy != nil, work.mode == .verify)
    var furthestKey: [UInt8] = []
    while !work.report.hasEnded, let histories = try await KeyVersions.next(of: source, and: target) {
      let (key, isInOrder) = (histories.key, furthestKey.lexicographicallyPrecedes(histories.key))
      if isInOrder { furthestKey = key }
      let hasUpkeep = work.mode == .copy && sites.upkeep(histories)?.hasWork == true
      let isDone = sites.plan(histories).isDone && !hasUpkeep
      work.tally.update { $0.add(listed: histories.source) }
      guard let whole = try? Key(key), !hasVersions || whole.oldVersion(.lowest) != nil || isDone else {
        let bytesMax = hasVersions ? Key.versionedBytesMax : Key.bytesMax
        work.skip(key, "with its bucket, its key has more than \(bytesMax) bytes", \.unimportableKeyCount)
        continue
      }
      guard verifies ? !histories.source.isEmpty : !isDone else { continue }
      // The two listings were taken at different times. They can still be used if the key has nothing here to lose, or
      // if nothing will be replaced.
      let isEnough =
        (verifies ? isDone : histories.target.isEmpty && isInOrder)
        && histories.source.count + histories.target.count <= Self.queuedVersionsMax
      await queue.add(Job(key: key, listed: isEnough ? histories : nil))
    }
  }
}
