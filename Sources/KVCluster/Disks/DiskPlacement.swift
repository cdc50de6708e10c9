import KVCore

/// The second step of placement: chooses the disks that own a slot, once its hosts are chosen.
/// docs/internals/placement.md specifies the rule.
struct DiskPlacement: Sendable {
  /// A disk that stores values, with its parameters for rendezvous hashing.
  private struct Candidate {
    let seed: UInt64
    let mebibytes: Int
    var weight: UInt64
    /// The disk's index in the member list.
    let index: UInt16
  }

  /// For each host, the members that store values.
  private var candidates: [[Candidate]] = []
  private let zones: [Int]
  private let memberCount: Int
  private let copies: Int

  /// In `members`, each host's data directory must come first, followed by that host's disks.
  init(_ members: [LayoutMember], copies: Int) {
    for (index, member) in members.enumerated() {
      if member.diskNumber == 0 { candidates.append([]) }
      guard let size = member.size, size.mebibytes > 0 else { continue }
      // The seed depends only on the name, so a replacement disk gets its predecessor's slots.
      let seed = member.name.utf8.reduce(0) { RendezvousDraw.mix($0 &+ UInt64($1)) }
      candidates[candidates.count - 1].append(
        Candidate(seed: seed, mebibytes: size.mebibytes, weight: UInt64(size.weight), index: UInt16(index)))
    }
    zones = MemberZones(members.filter { $0.diskNumber == 0 }.map(\.rendezvousMember)).numbers
    (memberCount, self.copies) = (members.count, copies)
  }

  /// Returns the table of the disks that own each slot, given the table of their hosts. Both tables are ordered by
  /// slot.
  func table(hostTable: [UInt16]) -> [UInt16] {
    let width = hostTable.count / Slot.count
    var owners: [UInt16] = []
    owners.reserveCapacity(Slot.count * copies)
    for number in 0..<Slot.count {
      choose(for: Slot(number: number), on: hostTable[(number * width)...].prefix(width), into: &owners)
    }
    return owners
  }

  /// Appends a slot's owners to `owners`: the best-scoring disk of each host, and then further disks if there are fewer
  /// hosts than copies.
  func choose(for slot: Slot, on hosts: ArraySlice<UInt16>, into owners: inout [UInt16]) {
    let start = owners.count
    for host in hosts {
      if let best = best(of: Int(host), for: slot, but: []) { owners.append(best.index) }
    }
    guard hosts.count < copies else { return }
    var uses = candidates.map { _ in 1 }
    for _ in hosts.count..<copies {
      var chosen: (host: Int, rank: (Int, Int), score: Score)?
      for host in candidates.indices {
        guard let score = best(of: host, for: slot, but: owners[start...]) else { continue }
        let rank = (uses[host], uses.indices.reduce(0) { $0 + (zones[$1] == zones[host] ? uses[$1] : 0) })
        if let chosen, rank > chosen.rank || rank == chosen.rank && !score.beats(chosen.score) { continue }
        chosen = (host, rank, score)
      }
      guard let chosen else { preconditionFailure("a list has no fewer disks than copies") }
      uses[chosen.host] += 1
      owners.append(chosen.score.index)
    }
  }

  /// A disk's rendezvous score for one slot, `weight / draw`, kept as a fraction so that it can be compared exactly.
  private struct Score {
    let index: UInt16
    let weight: UInt64
    let draw: UInt64

    func beats(_ other: Score) -> Bool { weight &* other.draw > other.weight &* draw }
  }

  private func best(of host: Int, for slot: Slot, but taken: ArraySlice<UInt16>) -> Score? {
    var best: Score?
    for candidate in candidates[host] where !taken.contains(candidate.index) {
      let score = Score(
        index: candidate.index, weight: candidate.weight, draw: RendezvousDraw.draw(seed: candidate.seed, slot: slot))
      if best.map(score.beats) ?? true { best = score }
    }
    return best
  }
}

/// Weight correction, as `EffectiveWeights` performs it for hosts.
///
/// Weights proportional to size would not fill disks evenly. Among a thousand disks, each has so few slots that some
/// get a quarter more by chance, and small disks get too many of a host's second copies.
extension DiskPlacement {
  private static let stepsMax = 24
  private static let tolerance = 0.01
  /// The weight of the largest disk before any correction. It is low enough to allow upward corrections.
  private static let firstWeightMax = 1 << 18

  /// Returns a weight for each member that makes it hold its share. Unless a host stores two copies of a slot, its
  /// weights depend only on its own disks and slots.
  func fittedWeights(toShares shares: [Double], hostTable: [UInt16]) -> [Int] {
    var placement = self
    let rivals = candidates.count < copies ? [candidates.indices] : candidates.indices.map { $0..<$0 + 1 }
    for hosts in rivals {
      let largest = candidates[hosts].joined().reduce(1) { max($0, $1.mebibytes) }
      placement.setWeights(hosts) { Double($0.mebibytes * Self.firstWeightMax / largest) }
    }
    for _ in 0..<Self.stepsMax {
      var held = [Double](repeating: 0, count: memberCount)
      for owner in placement.table(hostTable: hostTable) { held[Int(owner)] += 1 }
      if rivals.count(where: { placement.adjustWeights($0, held: held, shares: shares) }) == 0 { break }
    }
    var weights = [Int](repeating: 1, count: memberCount)
    for candidate in placement.candidates.joined() { weights[Int(candidate.index)] = Int(candidate.weight) }
    return weights
  }

  /// Adjusts the weights of these hosts' disks towards their shares. Returns false if no correction was needed.
  private mutating func adjustWeights(_ hosts: Range<Int>, held: [Double], shares: [Double]) -> Bool {
    let indices = candidates[hosts].joined().map { Int($0.index) }
    let scale = indices.reduce(0) { $0 + held[$1] } / max(indices.reduce(0) { $0 + shares[$1] }, 1e-12)
    guard indices.contains(where: { abs(held[$0] - shares[$0] * scale) > max(held[$0] * Self.tolerance, 1) }) else {
      return false
    }
    setWeights(hosts) {
      Double($0.weight) * min(max(shares[Int($0.index)] * scale / max(held[Int($0.index)], 0.5), 0.5), 2)
    }
    return true
  }

  private mutating func setWeights(_ hosts: Range<Int>, by weight: (Candidate) -> Double) {
    for host in hosts {
      for place in candidates[host].indices {
        let wanted = weight(candidates[host][place]).rounded()
        candidates[host][place].weight = UInt64(min(max(wanted, 1), Double(RendezvousMember.validWeights.upperBound)))
      }
    }
  }
}
