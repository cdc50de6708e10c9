import KVCore

/// Computes the placement weights that make each member hold the share that its configured weight asks for.
///
/// A member is chosen at most once per slot, so the second and third owners are drawn from the remaining members, and
/// small members get more than their share. With weights 1, 1, 2, 2, 4 and 4 and three copies, the smallest would hold
/// 1.25 times their share. No formula is known that compensates for this, so the weights are found by iteration: place
/// the slots, count them, and correct each weight by its error.
package enum EffectiveWeights {
  /// The number of iterations on a sample of the slots, which approximate the weights, and then on all slots, which fit
  /// the weights to the actual placement.
  private static let (coarseSteps, fineSteps) = (20, 6)

  /// Returns the effective weight of each member. The members' own weights are the configured ones, from 1 to 65535.
  ///
  /// The result is the same on every host and does not depend on the order of the list. The cost is that of placing all
  /// slots about seven times for up to 64 members, and 26 times for 1024 members.
  package static func fitted(to members: [RendezvousMember], copies: Int) -> [Int] {
    precondition(members.allSatisfy { $0.weight <= 65_535 }, "a wished weight is 1 to 65535")
    let wished = members.map { UInt64($0.weight) }
    let hasZones = members.contains { $0.zone != nil }
    var weights = scaled(wished)
    // No correction is needed with a single owner, if every member holds everything, or for equal members without
    // zones.
    if copies == 1 || members.count <= copies { return weights.map { Int($0) } }
    if !hasZones && Set(wished).count == 1 { return weights.map { Int($0) } }
    let targets = MemberShares(members: members, copies: copies).attainable
    for step in 0..<(coarseSteps + fineSteps) {
      let slotCount = step < coarseSteps ? coarseSlotCount(memberCount: members.count) : Slot.count
      let placed = zip(members, weights).map { $0.withWeight(Int($1)) }
      let held = counts(RendezvousPlacement(members: placed, copies: copies), slotCount: slotCount)
      weights = scaled(
        weights.indices.map { index in
          let share = held[index] * MemberShares.fullShare / UInt64(slotCount)
          return corrected(weights[index], target: targets[index], held: share)
        })
    }
    return weights.map { Int($0) }
  }

  /// Returns the sample size for the coarse iterations: a power of two that is at least 4096 and gives each member 64
  /// slots, so that the counts are not dominated by chance.
  private static func coarseSlotCount(memberCount: Int) -> Int {
    var count = min(4096, Slot.count)
    while count < Slot.count && count < memberCount * 64 { count *= 2 }
    return count
  }

  /// Returns the number of copies that each member holds of the first `slotCount` slots.
  private static func counts(_ placement: RendezvousPlacement, slotCount: Int) -> [UInt64] {
    var counts = Array(repeating: UInt64(0), count: placement.members.count)
    for owner in placement.table(of: 0..<slotCount) { counts[Int(owner)] += 1 }
    return counts
  }

  /// Returns `weight` times `target / held`, limited to between half and twice the weight. A share grows more slowly
  /// than its weight, so the correction does not overshoot.
  private static func corrected(_ weight: UInt64, target: UInt64, held: UInt64) -> UInt64 {
    guard held > 0 else { return weight * 2 }
    return min(max(weight * target / held, weight / 2), weight * 2)
  }

  /// Scales the weights proportionally so that the largest equals the maximum weight.
  private static func scaled(_ weights: [UInt64]) -> [UInt64] {
    let most = UInt64(RendezvousMember.validWeights.upperBound)
    let greatest = weights.max() ?? 1
    return weights.map { max($0 * most / greatest, 1) }
  }
}
