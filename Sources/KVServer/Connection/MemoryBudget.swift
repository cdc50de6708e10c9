import KVCore
import KVReplica
import Synchronization

/// The limit on the memory that all clients' requests hold together: documents that are arriving or being worked on, and answers
/// that the client has not read yet. A client decides how long that takes.
///
/// A request that does not fit is refused. It must not wait: requests that hold a part each could wait for each other.
final class MemoryBudget: Sendable {
  /// Four times the largest document.
  static let bytesMax = 64 << 20
  /// What each request may hold without being counted, so that small requests are served whatever others hold.
  /// `MaxConnections=` limits the sum.
  static let uncountedBytes = 32 << 10

  private let held = Atomic(0)

  /// How many bytes are counted now.
  var heldBytes: Int { held.load(ordering: .relaxed) }

  fileprivate func take(_ byteCount: Int) -> Bool {
    if held.add(byteCount, ordering: .relaxed).newValue <= Self.bytesMax { return true }
    giveBack(byteCount)
    return false
  }

  fileprivate func giveBack(_ byteCount: Int) { held.subtract(byteCount, ordering: .relaxed) }
}

/// One request's share of the budget, given back when it goes away.
struct MemoryShare: ~Copyable, Sendable {
  private let budget: MemoryBudget?
  private var countedBytes = 0

  /// Without a budget nothing is counted: for other nodes, which must not be shut out by clients, and for this node's own requests.
  init(of budget: MemoryBudget? = nil) { self.budget = budget }

  /// Makes the share at least so large.
  mutating func grow(to byteCount: Int) throws(ExchangeError) {
    let moreBytes = byteCount - MemoryBudget.uncountedBytes - countedBytes
    guard moreBytes > 0, let budget else { return }
    guard budget.take(moreBytes) else {
      let message = "other clients' documents and unread answers fill this node's \(MemoryBudget.bytesMax >> 20) MiB"
      throw .refused(Failure(.unavailable, "\(message); try again later", s3Code: "SlowDown"))
    }
    countedBytes += moreBytes
  }

  deinit { if countedBytes > 0 { budget?.giveBack(countedBytes) } }
}
