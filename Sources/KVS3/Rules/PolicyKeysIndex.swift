/// Many `PolicyKeys`, arranged so that comparing another one with all of them takes logarithmic time. Comparing each
/// pair would let a small policy cost seconds.
struct PolicyKeysIndex {
  private let members: Set<PolicyKeys>
  /// The prefixes of all members.
  private let prefixes: PrefixSet
  /// The prefixes of the members that have no pattern.
  private let wholePrefixes: PrefixSet

  init(_ keys: [PolicyKeys]) {
    members = Set(keys)
    prefixes = PrefixSet(members.map(\.prefix))
    wholePrefixes = PrefixSet(members.filter { $0.pattern == nil }.map(\.prefix))
  }

  /// Returns true if one member certainly contains all of `keys`.
  func contains(_ keys: PolicyKeys) -> Bool { members.contains(keys) || wholePrefixes.covers(keys.prefix) }

  /// Returns true if a member may have a key in common with `keys`.
  func overlaps(_ keys: PolicyKeys) -> Bool { prefixes.covers(keys.prefix) || prefixes.hasMember(below: keys.prefix) }
}

/// A sorted set of prefixes, without those that a shorter one covers.
private struct PrefixSet {
  private var sorted: [[UInt8]] = []

  init(_ prefixes: [[UInt8]]) {
    for prefix in prefixes.sorted(by: { $0.lexicographicallyPrecedes($1) })
    where sorted.last.map(prefix.starts(with:)) != true {
      sorted.append(prefix)
    }
  }

  /// Returns whether `text` starts with one of the prefixes.
  func covers(_ text: [UInt8]) -> Bool { sorted[..<firstIndex(after: text)].last.map(text.starts(with:)) == true }

  /// Returns whether one of the prefixes is longer than `text` and starts with it.
  func hasMember(below text: [UInt8]) -> Bool { sorted[firstIndex(after: text)...].first?.starts(with: text) == true }

  private func firstIndex(after text: [UInt8]) -> Int {
    var (low, high) = (0, sorted.count)
    while low < high {
      let middle = (low + high) / 2
      if text.lexicographicallyPrecedes(sorted[middle]) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}
