import KVCore
import KVFollow

/// A pass that compares the slot digests of two kvnode clusters. Its cost grows with the number of changes, not with
/// the number of keys.
struct SlotPass: Sendable {
  let work: KeyWork
  let notes: SlotDigestCache
  /// Called with each group whose notes may have changed.
  let save: @Sendable (Int) -> Void

  /// Visits the groups that need attention. `source` is the source's response with the digests of all groups.
  /// Returns the number of visited groups.
  func run(source: SlotsResponse, _ connections: ConnectionCache) async throws(CommandError) -> Int {
    let target = try await work.sites(over: connections).targetSlots(SlotsRequest(prefix: work.context.prefix))
    let groups = notes.groupsToCompare(source: source, target: target, atMilliseconds: Moment.now.milliseconds)
    guard !groups.isEmpty else { return 0 }
    await work.workerPool.run("") { queue in
      for group in groups { await queue.add(group) }
    } work: { group, connections in
      if !work.report.hasEnded { await visit(group, work.sites(over: connections)) }
    }
    return groups.count
  }

  private func visit(_ group: Int, _ sites: ClusterSites) async {
    do throws(CommandError) {
      try await GroupReconciliation(of: group, below: work.context.listing, notes, sites).run {
        key, listed async throws(CommandError) in
        await work.process(key, listed: listed, sites)
      }
    } catch {
      // If a store is unreachable, all other groups would fail too.
      if error.status == .unreachable { work.report.end(with: error) } else { work.report.fail(error, isTold: false) }
    }
    save(group)
  }
}
