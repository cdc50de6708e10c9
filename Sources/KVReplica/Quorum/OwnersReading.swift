import KVCluster
import KVCore

/// The result of reading a key from all its owners, rather than from a quorum.
struct OwnersReading: Sendable {
  package let outcome: QuorumRead.Outcome
  /// The ballot of the tombstone that all owners hold, if there is one.
  let unanimousTombstoneBallot: Ballot?
  /// The version with the highest ballot, whether or not it is chosen.
  let highest: AcceptedValue?
  /// The owners that gave no usable response.
  let silent: [Member]
  private let held: [Member: AcceptedValue]

  init(_ view: View, _ replies: [Member: Acceptors.Reply]) throws(StaleLayout) {
    var reading = QuorumRead(view, waitsForAll: true)
    var silent: [Member] = []
    var held: [Member: AcceptedValue] = [:]
    for member in reading.asked {
      switch replies[member] {
      case .answer(.holds(let state), let disk):
        _ = reading.record(.holds(state), asked: member, member: disk)
        held[disk] = state.held
        if disk != member { silent.append(member) }
      case .staleLayout: throw StaleLayout()
      default: silent.append(member)
      }
    }
    outcome = reading.end()
    (unanimousTombstoneBallot, highest, self.silent, self.held) = (
      reading.purgeableBallot, reading.highest, silent, held
    )
  }

  /// Returns the version that a member holds.
  package func held(by member: Member) -> AcceptedValue? { held[member] }

  /// Returns the owners that hold the version with this ballot, including its bytes.
  package func holders(of ballot: Ballot) -> [Member] {
    held.filter { $0.value.ballot == ballot && $0.value.hasBytes }.map(\.key).sorted()
  }
}
