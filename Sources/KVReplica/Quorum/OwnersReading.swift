import KVCluster
import KVCore

/// What the owners of a key hold, all of them that could be asked.
struct OwnersReading: Sendable {
  package let outcome: Reading.Outcome
  /// The deletion that all of them hold.
  let deletionOfAll: Ballot?
  /// What is held at the highest ballot, decided or not.
  let highest: AcceptedVersion?
  /// Those that gave no answer that says anything.
  let silent: [Member]
  private let held: [Member: AcceptedVersion]

  init(_ view: View, _ replies: [Member: Acceptors.Reply]) throws(StaleLayout) {
    var reading = Reading(view, waitsForAll: true)
    var silent: [Member] = []
    var held: [Member: AcceptedVersion] = [:]
    for member in reading.asked {
      switch replies[member] {
      case .answer(.holds(let state), let disk):
        _ = reading.take(.holds(state), asked: member, member: disk)
        held[disk] = state.held
        if disk != member { silent.append(member) }
      case .staleLayout: throw StaleLayout()
      default: silent.append(member)
      }
    }
    outcome = reading.end()
    (deletionOfAll, highest, self.silent, self.held) = (reading.deletionOfAll, reading.highest, silent, held)
  }

  /// What a member holds.
  package func held(by member: Member) -> AcceptedVersion? { held[member] }

  /// Those that hold the same, with its bytes.
  package func holders(of ballot: Ballot) -> [Member] {
    held.filter { $0.value.ballot == ballot && $0.value.hasBytes }.map(\.key).sorted()
  }
}
