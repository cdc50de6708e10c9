import KVCluster
import KVCore
import KVLinux

extension Availability {
  /// A large cluster's slots take some 30 ms, in which the thread serves others too.
  private static let slotsAtOnce = 1024

  /// Counts all slots.
  init(of layout: Layout, answering: Set<Member>, writable: Set<Member>) async {
    self.init()
    // What every owner takes needs no count.
    if layout.members.allSatisfy({ layout.lost.contains($0.member) || writable.contains($0.member) }) { return }
    for first in stride(from: 0, to: Slot.count, by: Self.slotsAtOnce) {
      await IOExecutor.yield()
      count(first..<min(first + Self.slotsAtOnce, Slot.count), of: layout, answering: answering, writable: writable)
    }
  }

  /// As it stands in a cluster's status.
  var json: JSONObject {
    var object = JSONObject()
    object.add("slots", Slot.count)
    object.add("unreadable", unreadable)
    object.add("unwritable", unwritable)
    return object
  }
}
