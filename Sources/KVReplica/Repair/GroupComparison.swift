import KVCluster
import KVCore
import KVLinux
import KVStore

/// Compares this disk's keys with those of the other owners, group by group, and repairs the keys for which this disk
/// is behind. Every owner does this, so each difference is found by the owner that is behind.
struct GroupComparison: Sendable {
  /// How many keys are repaired at a time.
  private static let concurrentRepairsMax = 4
  /// The minimum pause after a group. While the node serves clients, the pause is `pauseFactorWhileServing` times as
  /// long as the group's comparison took.
  private static let pause = Duration.milliseconds(2)
  private static let pauseFactorWhileServing = 3
  /// The maximum number of times that a group's tombstones are listed, if one listing does not hold them all.
  private static let listingsMax = 1000

  package let layouts: LayoutStore
  let current: CurrentCluster
  package let repair: KeyRepair
  package let record: RepairStatus
  package let metrics: Metrics
  package let network: IOExecutor
  let sharedDigests: SharedDigests

  /// The result of one pass over all groups.
  struct Summary: Equatable, Sendable {
    var repaired = 0
    var forgotten = 0
    /// The number of keys that were queued for another attempt.
    package var left = 0
    /// The owners that were skipped because they are silent.
    var leftOut: Set<Member> = []
    /// Whether the pass is incomplete, because an owner that is not known to be silent could not be asked, or the
    /// layout was changing.
    var isCutShort = false
  }

  /// Compares all groups with the `wanted` members, or with all owners if that is nil.
  package func compareAllGroups(with wanted: Set<Member>?) async -> Summary {
    let before = record.counts
    var summary = Summary()
    var reported: PartnerDigests = [:]
    defer { record.progress = nil }
    for group in 0..<Slot.groupCount {
      guard !Task.isCancelled, let layout = layouts.knownLayout, let own = current.value.topology.ownMember else {
        break
      }
      let began = Instant.now
      record.progress = "comparing copies: \(group) of \(Slot.groupCount) groups"
      guard layout.hasMultipleVoters(group) else { continue }
      guard layout.groups[group].phase != .moving else {
        summary.isCutShort = true
        continue
      }
      let views = Slot.all(inGroup: group).map { layout.view(of: $0) }
      guard views.contains(where: { $0.owners.contains(own) }) else { continue }
      var digest: GroupDigest?
      let shared = layout.current.hasDisks ? await sharedDigests.read(group, of: own, layout) : nil
      for (partner, slots) in Self.partners(own, views) {
        guard wanted?.contains(partner) ?? true, !layout.lost.contains(partner) else { continue }
        guard !layouts.isSilent(partner) else {
          summary.leftOut.insert(partner)
          continue
        }
        if let shared, await partnerDigest(of: group, at: partner, for: own, layout, &reported) == shared[partner] ?? 0
        {
          continue
        }
        await compare(group, slots, &digest, with: partner, layout, &summary)
      }
      await purgeTombstones(of: group, own, views, layout, &summary)
      await throttle(after: Instant.now.since(began))
    }
    let counts = record.counts
    (summary.repaired, summary.forgotten) = (counts.repaired - before.repaired, counts.purged - before.purged)
    record.countPass()
    return summary
  }

  /// The `SharedDigests` that each partner has reported during this pass. The list is empty if the partner did not
  /// report them.
  private typealias PartnerDigests = [Member: (version: UInt64, numbers: [UInt64])]

  private func partnerDigest(
    of group: Int, at partner: Member, for own: Member, _ layout: Layout, _ reported: inout PartnerDigests
  ) async
    -> UInt64?
  {
    if reported[partner] == nil {
      let answer = await ask(.sharedDigests(version: layout.version, of: partner, with: own), partner)
      reported[partner] = if case .sharedDigests(let numbers)? = answer { (layout.version, numbers) } else { (0, []) }
    }
    guard let (version, numbers) = reported[partner], layout.groups[group].epoch <= version, group < numbers.count
    else {
      return nil
    }
    return numbers[group]
  }

  /// Pauses after a group, for longer if the node is serving clients.
  private func throttle(after work: Duration) async {
    let share = metrics.servesClients ? work * Self.pauseFactorWhileServing : .zero
    _ = await IOExecutor.current.wait(until: .after(max(Self.pause, min(share, .seconds(10)))))
  }

  /// Returns the other owners of this disk's slots in a group, each with the slots that they share.
  private static func partners(_ own: Member, _ views: [View]) -> [(Member, SlotSet)] {
    var partners: [Member: SlotSet] = [:]
    for (place, view) in views.enumerated() where view.owners.contains(own) {
      for owner in view.owners where owner != own { partners[owner, default: SlotSet()].insert(place) }
    }
    return partners.sorted { $0.key < $1.key }
  }

  /// Compares the given slots with one partner, and repairs the keys that are behind. `kept` caches this disk's digest
  /// of the group for as long as all partners agree with it.
  private func compare(
    _ group: Int, _ slots: SlotSet, _ kept: inout GroupDigest?, with partner: Member, _ layout: Layout,
    _ summary: inout Summary
  ) async {
    if kept == nil { kept = await contents(of: group)?.digest }
    guard let own = kept else {
      summary.isCutShort = true
      return
    }
    let request = GroupRequest(
      version: layout.version, epoch: layout.groups[group].epoch, group: UInt8(group), member: partner)
    guard case .digests(let digest)? = await ask(.digests(request), partner) else {
      summary.isCutShort = true
      return
    }
    let differing = own.differing(from: digest, among: slots)
    if differing.isEmpty { return }
    kept = nil
    var behind: Key?
    while !Task.isCancelled {
      guard case .states(let page, let isLast)? = await ask(.states(request, differing, behind: behind), partner)
      else {
        summary.isCutShort = true
        return
      }
      summary.left += await repairKeys(
        await repair.coordinator.store.groupFiles.keys(of: group, laggingBehind: page), layout)
      guard !isLast, let last = page.last else { return }
      // A page that does not advance violates the protocol, and would be requested forever.
      guard behind.map({ $0.bytes.lexicographicallyPrecedes(last.key.bytes) }) ?? true else { return }
      behind = last.key
    }
  }

  private func ask(_ request: PeerRequest, _ partner: Member) async -> PeerResponse? {
    await repair.coordinator.acceptors.peers.ask(request, of: partner, current.value)
  }

  /// Returns this disk's summary of a group, or nil after a disk error, which the store's health check reports.
  private func contents(of group: Int) async -> GroupSummary? {
    try? await repair.coordinator.store.groupFiles.summary(of: group)
  }

  /// Repairs keys, a few at a time. Returns the number that are left for later.
  private func repairKeys(_ keys: [Key], _ layout: Layout) async -> Int {
    await keys.concurrentMap(atOnce: Self.concurrentRepairsMax, on: network) { key in
      if Task.isCancelled { return 1 }
      let outcome = await repair.repair(key, layout)
      return record.requeue(key, outcome) ? 1 : 0
    }.reduce(0, +)
  }

  /// Purges the tombstones that are old enough, for the keys of which this disk is the first owner and no owner is
  /// silent.
  private func purgeTombstones(
    of group: Int, _ own: Member, _ views: [View], _ layout: Layout, _ summary: inout Summary
  ) async {
    for _ in 0..<Self.listingsMax {
      guard let contents = await contents(of: group), !contents.deletions.isEmpty else { return }
      let due = contents.deletions.filter { key in
        let owners = views[key.slot.indexInGroup].owners
        return owners.first == own && !owners.contains { layouts.isSilent($0) }
      }
      let left = await repairKeys(due, layout)
      summary.left += left
      guard left < due.count, contents.isFull else { return }
    }
  }
}

extension LayoutStore {
  package func silentMembers(of layout: Layout) -> Set<Member> {
    let (topology, silent) = (current.value.topology, silentHosts)
    return Set(layout.members.lazy.map(\.member).filter { topology.isSilent($0, silent) })
  }

  /// Returns whether a member did not respond in the last round of heartbeats.
  func isSilent(_ member: Member) -> Bool { current.value.topology.isSilent(member, silentHosts) }
}

extension Topology {
  fileprivate func isSilent(_ member: Member, _ silent: Set<String>) -> Bool {
    peer(of: member).map { silent.contains($0.name) && $0.name != nodeName } ?? true
  }
}
