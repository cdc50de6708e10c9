import KVCluster
import KVCore
import KVLinux

extension Availability {
  /// The number of slots counted between yields. Counting a large cluster takes about 30 ms, during which the thread
  /// must also serve other tasks.
  private static let slotsAtOnce = 1024

  /// Computes the availability of all slots.
  init(of layout: Layout, answering: Set<Member>, writable: Set<Member>) async {
    self.init()
    // Counting is unnecessary if every owner is writable.
    if layout.members.allSatisfy({ layout.lost.contains($0.member) || writable.contains($0.member) }) { return }
    for first in stride(from: 0, to: Slot.count, by: Self.slotsAtOnce) {
      await IOExecutor.yield()
      count(first..<min(first + Self.slotsAtOnce, Slot.count), of: layout, answering: answering, writable: writable)
    }
  }

  /// The JSON form that is used in the cluster's status.
  var json: JSONObject {
    var object = JSONObject()
    object.add("slots", Slot.count)
    object.add("unreadable", unreadable)
    object.add("unwritable", unwritable)
    return object
  }
}
