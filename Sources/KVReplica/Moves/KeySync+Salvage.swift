import KVCluster
import KVCore
import KVStore

/// Salvaging keys that cannot move by the usual rules. One bad file must not block its group, and with it all later
/// layout changes.
extension KeySync {
  /// Records the best available version of a key for which no round succeeds. Returns false if the key must be retried.
  func salvage(_ finding: GroupSurvey.Finding, _ layout: Layout) async -> Bool {
    let key = finding.key
    do throws(StoreError) { _ = try await store.records.acceptedValue(key) } catch {
      // This disk does not vote on the key while its file is bad, and the status reports that.
      return error.isDiskFault && store.files.readFailures.isPersistentlyUnreadable(key)
        && layout.view(of: key.slot).nextOwners?.count != 1
    }
    guard let salvage = await selectSalvage(finding, layout) else { return false }
    var version = salvage.version ?? .unknown
    version.hasBytes = !salvage.holders.isEmpty
    let bytes = await stageBytes(HeldKey(key, version), from: salvage.holders)
    let group = key.slot.group
    let isStored = await acceptors.registers.salvage(version, of: key) {
      layouts.mayVote && layouts.epoch(of: group) == layout.groups[group].epoch
    }
    if case .fetched = bytes { await store.blobs.dropUpload(version.registerValue.blob, of: key) }
    return isStored
  }

  private func selectSalvage(_ finding: GroupSurvey.Finding, _ layout: Layout) async -> SalvagedVersion? {
    let view = layout.view(of: finding.key.slot)
    let unreadable: Set<Member> = if case .unreadable(_, let members) = finding { members } else { [] }
    var states: [Member: AcceptorState] = [:]
    for (member, reply) in await coordinator.answers(to: .read, finding.key, of: view.voters, layout) {
      if case .answer(.holds(let state), member) = reply { states[member] = state }
    }
    // Without this disk's answer, a mark could replace its intact bytes.
    guard let own = current.value.topology.ownMember, states[own] != nil else { return nil }
    let plan = layouts.plan
    return SalvagedVersion(view, states: states, readOnly: plan.readOnlyDisks(of: layout))
      ?? SalvagedVersion(view, states: states, unreadable: unreadable, departed: plan.departedMembers(from: layout))
  }
}
