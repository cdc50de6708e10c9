import KVCluster
import KVCore
import Synchronization

/// This host's share of all values, computed once for each list of hosts.
final class OwnShare: Sendable {
  /// Only every nth slot is sampled, because examining all slots would block a serving thread for too long.
  private static let slotStride = 7

  private let cachedShare = Mutex<(list: MemberList, member: Member, share: Double)?>(nil)

  /// Returns how many bytes of values clients can store in the cluster, counting each value once, before this host has
  /// used `roomBytes` of free space. Returns nil if this host receives no values. During a move, the new list
  /// of hosts is used.
  func valueBytes(filling roomBytes: Int, _ topology: Topology) -> Int? {
    guard let layout = topology.layout else {
      return topology.peers.count <= 1 || topology.isStandalone ? roomBytes : nil
    }
    guard let member = topology.ownMember else { return nil }
    let share = share(of: member, in: layout.next ?? layout.current)
    return share > 0 ? Int(min(Double(roomBytes) / share, 0x1p62)) : nil
  }

  private func share(of member: Member, in list: MemberList) -> Double {
    if let known = cachedShare.withLock({ $0 }), known.list == list, known.member == member { return known.share }
    let slots = stride(from: 0, to: Slot.count, by: Self.slotStride)
    let ownCount = slots.count { list.owners(of: Slot(number: $0)).contains(member) }
    let share = Double(ownCount) / Double(slots.underestimatedCount)
    cachedShare.withLock { $0 = (list, member, share) }
    return share
  }
}
