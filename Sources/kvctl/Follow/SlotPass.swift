import KVCore
import KVFollow

/// A pass that compares the slot digests of two kvnode clusters. Its cost grows with the number of changes, not with
/// the number of keys.
struct SlotPass: Sendable {
  /// With more changed groups than this, it pays to ask first which groups have keys of the prefix.
  private static let groupsWithoutListingMax = 4
  /// With this many values, nearly every group has some.
  private static let smallPrefixValuesMax = 2 * Slot.groupCount

  let work: KeyWork
  let notes: SlotDigestCache
  /// Called with each group whose notes may have changed.
  let save: @Sendable (Int) -> Void

  /// Visits the groups that need attention. `source` is the source's response with the digests of all groups.
  /// Returns the number of groups that have changed.
  func run(source: SlotsResponse, _ connections: ConnectionCache) async throws(CommandError) -> Int {
    let target = try await work.sites(over: connections).targetSlots(SlotsRequest(prefix: work.context.prefix))
    let groups = notes.groupsToCompare(source: source, target: target, atMilliseconds: Moment.now.milliseconds)
    guard !groups.isEmpty else { return 0 }
    let isListingWorthwhile =
      groups.count > Self.groupsWithoutListingMax && notes.valueCount < Self.smallPrefixValuesMax
    let occupied = isListingWorthwhile ? try await occupiedGroups(connections) : nil
    for group in groups where occupied?.contains(group) == false {
      notes.noteEmpty(group: group, source: source, target: target, atMilliseconds: Moment.now.milliseconds)
    }
    await work.workerPool.run("") { queue in
      for group in groups where occupied?.contains(group) != false { await queue.add(group) }
    } work: { group, connections in
      if !work.report.hasEnded { await visit(group, work.sites(over: connections)) }
    }
    return groups.count
  }

  /// Returns the groups in which either site has keys of the prefix; nil if a site's listing has several pages. The
  /// other groups have changed only because of other prefixes.
  private func occupiedGroups(_ connections: ConnectionCache) async throws(CommandError) -> Set<Int>? {
    let context = work.context
    let source = SourceListing(context.listing, context.source, connections)
    let theirs = try await source.next() ?? []
    guard source.hasEnded else { return nil }
    let target = VersionListing([VersionListRequest(prefix: context.prefix)], context.nodes, connections: connections)
    let ours = try await target.next() ?? []
    guard try await target.next() == nil else { return nil }
    return Set(theirs.compactMap { try? Key($0.key).slot.group } + ours.map(\.key.slot.group))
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
