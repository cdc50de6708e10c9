import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Reads that share their messages with concurrent ones.
extension PeerClient {
  /// Reads a small value from the memory of its only owner. Returns nil if the caller must use a relayed GET instead.
  nonisolated(nonsending) package func smallValue(of key: Key, at owner: Peer, _ cluster: Cluster) async -> SmallValue?
  {
    guard forecast.expectsSmall(from: owner.name), let epoch = cluster.topology.epoch(ofOneOwned: key.slot)
    else { return nil }
    let answer = await withCheckedContinuation { continuation in
      valueReads.ask(
        ReadRequest(epoch: epoch, key: key), .init(to: owner.name, from: .current),
        by: { await self.values($0, at: owner, cluster) }, { continuation.resume(returning: $0) })
    }
    guard case .value(let value)? = answer else { return nil }
    return value
  }

  private func values(_ requests: [ReadRequest], at owner: Peer, _ cluster: Cluster) async -> [SmallValueResponse]? {
    var answers: [SmallValueResponse]?
    if case .values(let values)? = await ask(.values(requests), of: owner, cluster) { answers = values }
    forecast.note(answers, from: owner.name)
    return answers
  }
}

/// Predicts whether a peer's next value is small. Only the owner knows the size, and requesting a large value in a
/// batch wastes a round trip.
package final class SmallValueForecast: Sendable {
  /// The size limit of a small value. A full batch of such values fits in one response.
  static let smallBytesMax = 16 << 10
  /// The number of consecutive small values after which batching begins. Many more are required after a batch has
  /// failed.
  static let streakMin = 8
  private static let streakMinAfterFailure = 10_000

  /// The number of consecutive small values, by peer name.
  private let streaks = Mutex<[String: Int]>([:])

  func expectsSmall(from peer: String) -> Bool { streaks.withLock { $0[peer, default: 0] >= Self.streakMin } }

  /// Records the size of a value that a relayed GET brought.
  package func note(byteCount: Int, from peer: String) {
    streaks.withLock { $0[peer] = byteCount <= Self.smallBytesMax ? min($0[peer, default: 0] + 1, Self.streakMin) : 0 }
  }

  /// Records the responses to a batch. `answers` is nil if the batch failed.
  func note(_ answers: [SmallValueResponse]?, from peer: String) {
    guard let answers else { return streaks.withLock { $0[peer] = Self.streakMin - Self.streakMinAfterFailure } }
    // Stop batching if most values had to be requested twice, because they do not exist or are not in the owner's
    // memory.
    if answers.count(where: { $0 == .fetchSeparately }) > answers.count / 2 { streaks.withLock { $0[peer] = 0 } }
  }

  func clear() { streaks.withLock { $0 = [:] } }
}
