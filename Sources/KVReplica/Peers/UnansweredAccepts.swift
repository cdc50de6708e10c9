import KVCluster
import KVCore

/// The ACCEPTs that are on their way to each member. On an overloaded disk they queue until their timeout, and so show neither in the times
/// of its answers nor in its backlog.
struct UnansweredAccepts {
  private struct Queue {
    var count = 0
    /// The bytes of the values that travel with them.
    var byteCount = 0
    /// Whether it was there at the end of the last period, and has had no answer since.
    var isStuck = false
  }

  private var queues: [Member: Queue] = [:]

  func count(at members: Set<Member>) -> Int { members.reduce(0) { $0 + (queues[$1]?.count ?? 0) } }

  func byteCount(at member: Member) -> Int { queues[member]?.byteCount ?? 0 }

  mutating func begin(at member: Member, byteCount: Int) {
    queues[member, default: Queue()].count += 1
    queues[member]?.byteCount += byteCount
  }

  /// An ACCEPT has been answered, or has failed.
  mutating func end(at member: Member, byteCount: Int, isAnswered: Bool) {
    guard var queue = queues[member] else { return }
    (queue.count, queue.byteCount) = (queue.count - 1, queue.byteCount - byteCount)
    if isAnswered { queue.isStuck = false }
    queues[member] = queue.count > 0 ? queue : nil
  }

  /// Returns the members that have owed an answer for the whole period, and given none.
  mutating func endPeriod() -> [Member] {
    defer { queues = queues.mapValues { Queue(count: $0.count, byteCount: $0.byteCount, isStuck: true) } }
    return queues.filter(\.value.isStuck).map(\.key)
  }
}
