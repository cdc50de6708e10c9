import KVCluster
import KVCore
import KVReplica
import Synchronization

/// Reports how much of the cluster this host can reach, according to the latest heartbeats. Health probes need no
/// access key, so responding to one must not send any message.
final class ClusterReach: Sendable {
  /// The inputs from which availability is computed, used as the cache key.
  private struct Situation: Equatable {
    let version: UInt64
    let answering: Set<Member>
    let writable: Set<Member>
  }

  private let layouts: LayoutStore
  private let health: Health
  /// The last result, cached because counting the slots takes milliseconds.
  private let cachedAvailability = Mutex<(Situation, Availability)?>(nil)

  init(_ layouts: LayoutStore, _ health: Health) { (self.layouts, self.health) = (layouts, health) }

  /// Returns the reason why the host does not have the requested reach, or nil if it does.
  func shortfall(of reach: NodeRequest.Reach) async -> String? {
    if let reason = health.stopReason ?? layouts.status.reasonNotServing { return reason }
    guard let layout = layouts.knownLayout else {
      return reach == .writeAll ? health.verdict.reason : health.verdict.error
    }
    let reached = layouts.status.reachedMembers(of: layout)
    // With a single copy, values are served without a vote, so restored members still count.
    let restored = layout.isReplicated ? layouts.status.restoredMembers(of: layout) : []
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
    if case (situation, let slots)? = cachedAvailability.withLock({ $0 }) { return slots }
    let slots = await Availability(of: layout, answering: situation.answering, writable: situation.writable)
    cachedAvailability.withLock { $0 = (situation, slots) }
    return slots
  }
}
