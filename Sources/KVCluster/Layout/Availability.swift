import KVCore

/// How many of the 65,536 slots of keys cannot be read or written while some hosts are down or take no more values.
package struct Availability: Equatable, Sendable {
  package private(set) var unreadable = 0
  package private(set) var unwritable = 0

  package init() {}

  /// Asks for each of some slots whether a quorum of its owners is among those that answer, and among those that take values.
  /// The latter are some of the former.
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
