import KVCore
import KVReplica
import Synchronization

/// The limit on the total memory that clients' requests hold: documents that are being received or processed, and
/// responses that the client has not read yet. The client controls how long that memory is held.
///
/// A request that does not fit is refused. It must not wait, because requests that each hold part of the budget could
/// deadlock.
final class MemoryBudget: Sendable {
  /// Four times the largest document.
  static let bytesMax = 64 << 20
  /// The amount that each request may hold without being counted, so that small requests are always served.
  /// `MaxConnections=` limits the sum.
  static let uncountedBytes = 32 << 10

  private let held = Atomic(0)

  /// How many bytes are counted now.
  var heldBytes: Int { held.load(ordering: .relaxed) }

  fileprivate func reserve(_ byteCount: Int) -> Bool {
    if held.add(byteCount, ordering: .relaxed).newValue <= Self.bytesMax { return true }
    release(byteCount)
    return false
  }

  fileprivate func release(_ byteCount: Int) { held.subtract(byteCount, ordering: .relaxed) }
}

/// One request's share of the budget, which is released when this value is destroyed.
struct MemoryShare: ~Copyable, Sendable {
  private let budget: MemoryBudget?
  private var countedBytes = 0

  /// Creates an empty share. Without a budget nothing is counted, which is used for this node's own requests and for
  /// peers, which clients must not shut out.
  init(of budget: MemoryBudget? = nil) { self.budget = budget }

  /// Grows the share to at least `byteCount`. Throws if the budget is exhausted.
  mutating func grow(to byteCount: Int) throws(ExchangeError) {
    let moreBytes = byteCount - MemoryBudget.uncountedBytes - countedBytes
    guard moreBytes > 0, let budget else { return }
    guard budget.reserve(moreBytes) else {
      let message = "other clients' documents and unread answers fill this node's \(MemoryBudget.bytesMax >> 20) MiB"
      throw .refused(Failure(.unavailable, "\(message); try again later", s3Code: "SlowDown"))
    }
    countedBytes += moreBytes
  }

  deinit { if countedBytes > 0 { budget?.release(countedBytes) } }
}
