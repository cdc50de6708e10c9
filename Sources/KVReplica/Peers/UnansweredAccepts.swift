import KVCluster
import KVCore

/// Counts the ACCEPTs in flight to each member. On an overloaded disk they queue until they time out, so they appear
/// neither in its response times nor in its backlog.
struct UnansweredAccepts {
  /// The ACCEPTs in flight to one member.
  private struct Queue {
    var count = 0
    /// The total size of the values that the ACCEPTs carry.
    var byteCount = 0
    /// Whether ACCEPTs were in flight at the end of the last period, and none has been answered since.
    var isStuck = false
  }

  private var queues: [Member: Queue] = [:]

  func count(at members: Set<Member>) -> Int { members.reduce(0) { $0 + (queues[$1]?.count ?? 0) } }

  func byteCount(at member: Member) -> Int { queues[member]?.byteCount ?? 0 }

  mutating func begin(at member: Member, byteCount: Int) {
    queues[member, default: Queue()].count += 1
    queues[member]?.byteCount += byteCount
  }

  /// Records that an ACCEPT has been answered or has failed.
  mutating func end(at member: Member, byteCount: Int, isAnswered: Bool) {
    guard var queue = queues[member] else { return }
    (queue.count, queue.byteCount) = (queue.count - 1, queue.byteCount - byteCount)
    if isAnswered { queue.isStuck = false }
    queues[member] = queue.count > 0 ? queue : nil
  }

  /// Starts a new period. Returns the members that had ACCEPTs in flight throughout the last one, and answered none.
  mutating func endPeriod() -> [Member] {
    defer { queues = queues.mapValues { Queue(count: $0.count, byteCount: $0.byteCount, isStuck: true) } }
    return queues.filter(\.value.isStuck).map(\.key)
  }
}
