import KVCore

/// The share of all copies that each member should hold: proportional to its weight, as far as the placement rule
/// allows.
///
/// Two constraints prevent exact proportions: no member holds two copies of a slot, and copies are spread over the
/// zones in turn. With as many zones as copies, even the smallest zone gets a copy of everything.
package struct MemberShares: Sendable {
  /// The share that stands for one copy of every slot.
  package static let fullShare: UInt64 = 1 << 32

  /// Each member's share by its weight alone, in units of 2^−32 of `fullShare`.
  package let proportional: [UInt64]
  /// Each member's share once the weights are fitted; never above `fullShare`.
  package let attainable: [UInt64]

  /// Computes the shares of `members` if each slot has `copies` copies.
  package init(members: [RendezvousMember], copies: Int) {
    precondition(!members.isEmpty && RendezvousPlacement.validCopyCounts.contains(copies), "nothing to share out")
    let copyCount = min(copies, members.count)
    let weights = members.map { UInt64($0.weight) }
    let weightSum = weights.reduce(0, +)
    proportional = weights.map { weight in
      weightSum.dividingFullWidth(weight.multipliedFullWidth(by: UInt64(copyCount) * Self.fullShare)).quotient
    }
    attainable = Self.attainable(weights: weights, zones: MemberZones(members), copyCount: copyCount)
  }

  /// For each member, the ratio of its attainable share to the share that its weight asks for.
  package var imbalance: [Double] { zip(attainable, proportional).map { Double($0) / Double($1) } }

  /// Each member's percentage of all copies, such as `33.3 %`.
  package var percentages: [String] {
    let sum = attainable.reduce(0, +)
    return attainable.map { "\(Self.decimal(Double($0) * 100 / Double(sum), digits: 1)) %" }
  }

  /// Returns a warning for each member whose share differs by more than a tenth from what its weight asks for.
  package func imbalanceWarnings(names: [String]) -> [String] {
    names.indices.filter { !Self.acceptableImbalance.contains(imbalance[$0]) }.map { index in
      let factor = Self.decimal(imbalance[index], digits: 2)
      return "\(names[index]) will hold \(percentages[index]) of all copies, \(factor) times what its weight asks for: "
        + "no node holds two copies of a value, and zones take turns"
    }
  }

  private static let acceptableImbalance = 0.9...1.1

  private static func decimal(_ value: Double, digits: Int) -> String {
    let scale = digits == 1 ? 10 : 100
    let scaled = Int((value * Double(scale)).rounded())
    let fraction = String(scaled % scale)
    return "\(scaled / scale).\(String(repeating: "0", count: digits - fraction.count))\(fraction)"
  }
}

extension MemberShares {
  /// The weights of one zone's members, and the bounds on the total share of the zone.
  private struct Zone {
    var weights: [UInt64] = []
    var atLeast: UInt64 = 0
    var atMost: UInt64 = 0

    /// Returns the sum of the members' shares at `rate`, each limited to `fullShare`.
    func sum(rate: UInt64) -> UInt64 { weights.reduce(0) { $0 + share($1, rate: rate) } }

    /// Returns the sum of the members' shares, clamped to the zone's bounds.
    func boundedSum(rate: UInt64) -> UInt64 { min(max(sum(rate: rate), atLeast), atMost) }
  }

  /// Returns the lowest rate at which `sumAt` reaches `sum`. A rate is the share for a weight of 1, in units of 2^−48
  /// of `fullShare`.
  private static func rate(reaching sum: UInt64, by sumAt: (UInt64) -> UInt64) -> UInt64 {
    var (low, high): (UInt64, UInt64) = (0, 1 << 48)
    while low < high {
      let middle = (low + high) / 2
      if sumAt(middle) >= sum { high = middle } else { low = middle + 1 }
    }
    return low
  }

  /// Returns the share of a member with `weight` at `rate`, limited to `fullShare`.
  private static func share(_ weight: UInt64, rate: UInt64) -> UInt64 {
    let product = weight.multipliedFullWidth(by: rate)
    return min(product.high << 48 | product.low >> 16, fullShare)
  }

  private static func attainable(weights: [UInt64], zones: MemberZones, copyCount: Int) -> [UInt64] {
    var parts = Array(repeating: Zone(), count: zones.count)
    for (number, weight) in zip(zones.numbers, weights) { parts[number].weights.append(weight) }
    let sizes = parts.map(\.weights.count)
    // The number of complete rounds in which every zone that has members left provides one owner.
    let rounds = (0...copyCount).last { round in sizes.reduce(0) { $0 + min($1, round) } <= copyCount } ?? 0
    for number in parts.indices {
      parts[number].atLeast = UInt64(min(sizes[number], rounds)) * fullShare
      parts[number].atMost = UInt64(min(sizes[number], rounds + 1)) * fullShare
    }
    let common = rate(reaching: UInt64(copyCount) * fullShare) { rate in
      parts.reduce(0) { $0 + $1.boundedSum(rate: rate) }
    }
    let rates = parts.map { zone in
      zone.boundedSum(rate: common) == zone.sum(rate: common)
        ? common : rate(reaching: zone.boundedSum(rate: common), by: zone.sum)
    }
    return zip(zones.numbers, weights).map { share($1, rate: rates[$0]) }
  }
}
