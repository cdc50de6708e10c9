import KVHTTP

/// What a follower asks to find changes: a digest of each group, of each slot of a group, or the keys of some slots besides.
/// docs/internals/following.md specifies it.
package struct SlotsRequest: Equatable, Sendable {
  /// Its name in the query of a bucket, and of a node's request to another.
  package static let parameter = "kvnode-slots"
  package static let placesMax = 32

  /// What the listed keys begin with. Digests are of all keys.
  package let prefix: [UInt8]
  package let group: Int?
  /// The slots of the group that are to be listed.
  package let places: [Int]

  package init(prefix: [UInt8], group: Int? = nil, places: [Int] = []) {
    (self.prefix, self.group, self.places) = (prefix, group, places)
  }

  /// Reads `text`; nil if it names a slot that does not exist, or too many.
  package init?(_ text: [UInt8], prefix: [UInt8]) {
    let words = text.isEmpty ? [] : text.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
    let numbers = words.compactMap { Int(decimalDigits: $0) }
    let places = Array(numbers.dropFirst())
    guard numbers.count == words.count, numbers.first ?? 0 < Slot.groupCount, places.count <= Self.placesMax,
      places.allSatisfy({ $0 < Slot.countPerGroup }), Set(places).count == places.count,
      prefix.count <= Key.bytesMax, !Key.isReserved(prefix)
    else { return nil }
    self.init(prefix: prefix, group: numbers.first, places: places)
  }

  /// The parameter's value: nothing, or the group and the places with dots between them.
  package var text: String { ((group.map { [$0] } ?? []) + places).map(String.init).joined(separator: ".") }
}
