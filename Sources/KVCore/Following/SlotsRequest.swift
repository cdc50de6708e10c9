import KVHTTP

/// A follower's request to detect changes. It asks for a digest of each group, or for a digest of each slot in one
/// group and optionally the keys of some of those slots. docs/internals/following.md specifies it.
package struct SlotsRequest: Equatable, Sendable {
  /// The name of the query parameter, both in S3 requests for a bucket and in requests between nodes.
  package static let parameter = "kvnode-slots"
  package static let slotIndicesMax = 32

  /// The prefix of the keys to list. Digests always cover all keys.
  package let prefix: [UInt8]
  package let group: Int?
  /// The slots of the group that are to be listed.
  package let slotIndices: [Int]

  package init(prefix: [UInt8], group: Int? = nil, slotIndices: [Int] = []) {
    (self.prefix, self.group, self.slotIndices) = (prefix, group, slotIndices)
  }

  /// Parses the format of `text`. Returns nil if it names a nonexistent slot or too many slots.
  package init?(_ text: [UInt8], prefix: [UInt8]) {
    let words = text.isEmpty ? [] : text.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
    let numbers = words.compactMap { Int(decimalDigits: $0) }
    let places = Array(numbers.dropFirst())
    guard numbers.count == words.count, numbers.first ?? 0 < Slot.groupCount, places.count <= Self.slotIndicesMax,
      places.allSatisfy({ $0 < Slot.countPerGroup }), Set(places).count == places.count,
      prefix.count <= Key.bytesMax, !Key.isReserved(prefix)
    else { return nil }
    self.init(prefix: prefix, group: numbers.first, slotIndices: places)
  }

  /// The value of the query parameter: empty, or the group and the places separated by dots.
  package var text: String { ((group.map { [$0] } ?? []) + slotIndices).map(String.init).joined(separator: ".") }
}
