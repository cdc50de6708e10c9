import KVHTTP

/// The number that the layout assigns to one disk and never reuses. Votes are counted by member rather than by host
/// name, because a host can keep its name while its disk has lost the voting state.
package struct Member: Hashable, Comparable, Sendable {
  /// The member's number. 0 is never assigned.
  package let number: UInt16

  package init(_ number: UInt16) { self.number = number }

  package static func < (left: Member, right: Member) -> Bool { left.number < right.number }
}

/// The number that orders consensus rounds (Lamport's ballot number). No two rounds have the same ballot, because each
/// ballot exceeds all that its member has seen and includes that member's number.
package struct Ballot: Hashable, Comparable, Sendable {
  /// The wall-clock time in microseconds, or one more than the highest counter seen if that is greater. A wrong clock
  /// can slow rounds down but does not affect correctness.
  package let counter: UInt64
  /// The member that runs the round.
  package let member: Member

  package init(counter: UInt64, member: Member) {
    self.counter = counter
    self.member = member
  }

  /// The lowest ballot, which stands for a value that was never written.
  package static let none = Ballot(counter: 0, member: Member(0))

  /// Returns the highest ballot that has the given counter.
  package static func last(of counter: UInt64) -> Ballot { Ballot(counter: counter, member: Member(.max)) }

  /// Orders ballots by counter, then by member.
  package static func < (left: Ballot, right: Ballot) -> Bool {
    (left.counter, left.member.number) < (right.counter, right.member.number)
  }
}

/// Identifies the bytes of one upload. Copies with equal IDs have equal bytes, wherever they are stored.
package struct BlobID: Hashable, Sendable {
  /// The member that received the upload, or 0 for a host outside the layout.
  package let member: Member
  /// A number that is unique for that member.
  package let counter: UInt64

  package init(member: Member, counter: UInt64) {
    self.member = member
    self.counter = counter
  }

  /// Parses the format of `text`.
  package init?(_ text: String) {
    let words = text.split(separator: " ")
    guard words.count == 2, let member = Int(decimalDigits: String(words[0])).flatMap(UInt16.init(exactly:)),
      let counter = Int(decimalDigits: String(words[1])).map(UInt64.init)
    else { return nil }
    self.init(member: Member(member), counter: counter)
  }

  /// The ID as it appears in a header field: the member's number and the counter.
  package var text: String { "\(member.number) \(counter)" }
}
