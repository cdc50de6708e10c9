import KVCore

/// The number of the 65,536 slots that cannot be read or written while some hosts are down or accept no more values.
package struct Availability: Equatable, Sendable {
  package private(set) var unreadable = 0
  package private(set) var unwritable = 0

  package init() {}

  /// Adds the slots in `numbers` to the counts. A slot is readable if a quorum of its owners is in `answering`, and
  /// writable if a quorum is in `writable`, which must be a subset of `answering`.
  package mutating func count(
    _ numbers: Range<Int>, of layout: Layout, answering: Set<Member>, writable: Set<Member>
  ) {
    for number in numbers {
      let view = layout.view(of: Slot(number: number))
      if view.isQuorum(writable) { continue }
      unwritable += 1
      if !view.isQuorum(answering) { unreadable += 1 }
    }
  }
}
