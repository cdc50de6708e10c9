import KVCore

/// A host that takes part in rendezvous hashing.
package struct RendezvousMember: Sendable, Hashable {
  /// The valid weights, which fit in 24 bits.
  package static let validWeights = 1...(1 << 24) - 1

  /// The member's unique name. Its slots depend on the name, not on its position in a list.
  package let name: String
  /// The first eight bytes, big-endian, of MD5(name).
  package let seed: UInt64

  /// Returns the seed for the MD5 digest of a name.
  package static func seed(digest: [UInt8]) -> UInt64 { digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }

  /// The member's share of the slots, relative to the other members.
  package let weight: Int
  /// The member's failure zone. A member without one counts as a zone of its own.
  package let zone: String?

  package init(name: String, seed: UInt64, weight: Int = 1, zone: String? = nil) {
    precondition(Self.validWeights.contains(weight), "a weight is 1 to \(Self.validWeights.upperBound)")
    (self.name, self.seed, self.weight, self.zone) = (name, seed, weight, zone)
  }

  /// Returns a copy with a different weight.
  package func withWeight(_ weight: Int) -> RendezvousMember {
    RendezvousMember(name: name, seed: seed, weight: weight, zone: zone)
  }
}

/// Assigns each slot its ordered owners by weighted rendezvous (highest random weight) hashing. Each member draws a
/// number for each slot, and the best draw relative to its weight comes first. So removing a member moves only that
/// member's slots. docs/internals/placement.md has the formula.
package struct RendezvousPlacement: Sendable {
  /// The valid numbers of owners per slot.
  package static let validCopyCounts = 1...7

  /// The members in their original order. Owners are indices into this array.
  package let members: [RendezvousMember]
  /// The number of owners per slot: the requested copies, or the number of members if that is lower.
  package let copyCount: Int

  /// The fields of a member that the selection needs.
  private struct Candidate {
    let seed: UInt64
    let weight: UInt64
    let zone: Int
    let index: UInt16
  }

  /// The candidates, sorted by the bytes of their names, so that the first of two with equal scores wins.
  private let candidates: [Candidate]
  private let zoneCount: Int

  /// Creates a placement. The members' names must be distinct.
  package init(members: [RendezvousMember], copies: Int) {
    precondition((1...Slot.count).contains(members.count), "a placement needs 1 to \(Slot.count) members")
    precondition(Self.validCopyCounts.contains(copies), "a slot has 1 to 7 owners")
    precondition(Set(members.map { Array($0.name.utf8) }).count == members.count, "two members have one name")
    self.members = members
    copyCount = min(copies, members.count)
    let zones = MemberZones(members)
    zoneCount = zones.count
    let order = members.indices.sorted { members[$0].name.utf8.lexicographicallyPrecedes(members[$1].name.utf8) }
    candidates = order.map { index in
      Candidate(
        seed: members[index].seed, weight: UInt64(members[index].weight), zone: zones.numbers[index],
        index: UInt16(index))
    }
  }

  /// Returns the slot's first owner as an index into `members`. Every request needs it, so it does not allocate.
  package func firstOwner(of slot: Slot) -> Int {
    var (best, bestWeight, bestDraw): (Int, UInt64, UInt64) = (0, 0, 1)
    for candidate in candidates {
      let draw = RendezvousDraw.draw(seed: candidate.seed, slot: slot)
      guard candidate.weight &* bestDraw > bestWeight &* draw else { continue }
      (best, bestWeight, bestDraw) = (Int(candidate.index), candidate.weight, draw)
    }
    return best
  }

  /// Returns the slot's owners in order, as indices into `members`.
  package func owners(of slot: Slot) -> [Int] {
    var choice = Choice(memberCount: members.count, zoneCount: zoneCount)
    var owners: [UInt16] = []
    choose(for: slot, with: &choice, into: &owners)
    return owners.map(Int.init)
  }

  /// Returns the owners of all slots as a flat table with `copyCount` entries per slot.
  package func table() -> [UInt16] { table(of: 0..<Slot.count) }

  /// Returns the owners of `slots` as a flat table with `copyCount` entries per slot.
  func table(of slots: Range<Int>) -> [UInt16] {
    var choice = Choice(memberCount: members.count, zoneCount: zoneCount)
    var owners: [UInt16] = []
    owners.reserveCapacity(slots.count * copyCount)
    for number in slots { choose(for: Slot(number: number), with: &choice, into: &owners) }
    return owners
  }

  /// Scratch space for choosing a slot's owners, reused between slots to avoid allocations.
  private struct Choice {
    /// The draw of each candidate; `chosenMarker` once the candidate has been chosen.
    var draws: [UInt64]
    /// The number of owners chosen so far from each zone.
    var zoneUses: [Int]

    init(memberCount: Int, zoneCount: Int) {
      draws = Array(repeating: 0, count: memberCount)
      zoneUses = Array(repeating: 0, count: zoneCount)
    }
  }

  /// Appends the slot's owners. Each is the best candidate among the zones with the fewest owners so far, so three
  /// zones hold five copies as two, two and one. Zones without remaining candidates are skipped.
  private func choose(for slot: Slot, with choice: inout Choice, into owners: inout [UInt16]) {
    for position in candidates.indices {
      choice.draws[position] = RendezvousDraw.draw(seed: candidates[position].seed, slot: slot)
    }
    for zone in choice.zoneUses.indices { choice.zoneUses[zone] = 0 }
    for _ in 0..<copyCount {
      let best = bestPosition(choice)
      choice.draws[best] = Self.chosenMarker
      choice.zoneUses[candidates[best].zone] &+= 1
      owners.append(candidates[best].index)
    }
  }

  /// Marks a chosen candidate in `Choice.draws`. No real draw is 0.
  private static let chosenMarker: UInt64 = 0

  /// Returns the position of the best remaining candidate. Scores are weight / draw, and are compared exactly by
  /// cross-multiplication: a weight is below 2^24 and a draw at most 2^40, so the product fits in 64 bits.
  private func bestPosition(_ choice: Choice) -> Int {
    var best = -1
    var bestUses = Int.max
    var bestWeight: UInt64 = 0
    var bestDraw: UInt64 = 1
    for position in candidates.indices where choice.draws[position] != Self.chosenMarker {
      let uses = choice.zoneUses[candidates[position].zone]
      if uses > bestUses { continue }
      let weight = candidates[position].weight
      let draw = choice.draws[position]
      guard uses < bestUses || weight &* bestDraw > bestWeight &* draw else { continue }
      (best, bestUses, bestWeight, bestDraw) = (position, uses, weight, draw)
    }
    return best
  }
}

/// The members' zones, numbered from 0. A member without a zone gets a number of its own.
struct MemberZones {
  /// The zone of each member, in the order of the list.
  let numbers: [Int]
  /// The number of zones.
  let count: Int

  init(_ members: [RendezvousMember]) {
    var known: [[UInt8]: Int] = [:]
    var count = 0
    numbers = members.map { member in
      let zone = member.zone.map { Array($0.utf8) }
      if let zone, let number = known[zone] { return number }
      if let zone { known[zone] = count }
      count += 1
      return count - 1
    }
    self.count = count
  }
}
