import KVCluster
import KVCore

/// The ACCEPTs that are on their way to each member. On an overloaded disk they queue until their timeout, and so do not show in the
/// times of its answers.
struct UnansweredAccepts {
  private struct Queue {
    var count = 0
    /// Whether it was there at the end of the last period, and has had no answer since.
    var isStuck = false
  }

  private var queues: [Member: Queue] = [:]

  func count(at member: Member) -> Int { queues[member]?.count ?? 0 }

  mutating func begin(at member: Member) { queues[member, default: Queue()].count += 1 }

  /// An ACCEPT has been answered, or has failed.
  mutating func end(at member: Member, isAnswered: Bool) {
    guard let queue = queues[member] else { return }
    queues[member] = queue.count > 1 ? Queue(count: queue.count - 1, isStuck: queue.isStuck && !isAnswered) : nil
  }

  /// Returns the members that have owed an answer for the whole period, and given none.
  mutating func endPeriod() -> [Member] {
    defer { queues = queues.mapValues { Queue(count: $0.count, isStuck: true) } }
    return queues.filter(\.value.isStuck).map(\.key)
  }
}
