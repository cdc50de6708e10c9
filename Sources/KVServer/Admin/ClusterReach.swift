import KVCluster
import KVCore
import KVReplica
import Synchronization

/// How much of the cluster this host reaches, by its last greetings. Probes need no key, so an answer sends no message.
final class ClusterReach: Sendable {
  private struct Situation: Equatable {
    let version: UInt64
    let answering: Set<Member>
    let writable: Set<Member>
  }

  private let layouts: LayoutStore
  private let health: Health
  /// Counting the slots takes milliseconds.
  private let counted = Mutex<(Situation, Availability)?>(nil)

  init(_ layouts: LayoutStore, _ health: Health) { (self.layouts, self.health) = (layouts, health) }

  /// Why the host does not reach as much; nil if it does.
  func shortfall(of reach: NodeRequest.Reach) async -> String? {
    if let reason = layouts.status.reasonNotServing { return reason }
    guard let layout = layouts.known else { return reach == .writeAll ? health.verdict.reason : health.verdict.error }
    let reached = layouts.status.reachedMembers(of: layout)
    // An only copy is served without a vote.
    let restored = layout.hasCopies ? layouts.status.restoredMembers(of: layout) : []
    let (answering, writable) = (reached.answering.subtracting(restored), reached.writable.subtracting(restored))
    let slots = await availability(layout, Situation(version: layout.version, answering: answering, writable: writable))
    switch reach {
    case .readAll: return slots.unreadable == 0 ? nil : slots.effect
    case .writeAll: return slots.unwritable == 0 ? nil : slots.effect
    case .serve:
      let hosts = Set(layout.members.filter { !layout.lost.contains($0.member) }.map(\.host))
      let voting = hosts.intersection(layout.members.filter { answering.contains($0.member) }.map(\.host))
      let isWell = slots.unreadable == 0 || slots.unreadable < Slot.count && 2 * voting.count >= hosts.count
      return isWell ? nil : slots.effect
    }
  }

  private func availability(_ layout: Layout, _ situation: Situation) async -> Availability {
    if case (situation, let slots)? = counted.withLock({ $0 }) { return slots }
    let slots = await Availability(of: layout, answering: situation.answering, writable: situation.writable)
    counted.withLock { $0 = (situation, slots) }
    return slots
  }
}
