import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Reads that share their messages with concurrent ones.
extension PeerClient {
  /// A small value from the memory of its only owner; nil if a relayed GET has to ask for it.
  nonisolated(nonsending) package func smallValue(of key: Key, at owner: Peer, _ cluster: Cluster) async -> SmallValue?
  {
    guard forecast.expectsSmall(from: owner.name), let epoch = cluster.topology.epoch(ofOneOwned: key.slot)
    else { return nil }
    let answer = await withCheckedContinuation { continuation in
      valueReads.ask(
        ReadQuestion(epoch: epoch, key: key), .init(to: owner.name, from: .current),
        by: { await self.values($0, at: owner, cluster) }, { continuation.resume(returning: $0) })
    }
    guard case .value(let value)? = answer else { return nil }
    return value
  }

  private func values(_ questions: [ReadQuestion], at owner: Peer, _ cluster: Cluster) async -> [ValueAnswer]? {
    var answers: [ValueAnswer]?
    if case .values(let values)? = await ask(.values(questions), of: owner, cluster) { answers = values }
    forecast.note(answers, from: owner.name)
    return answers
  }
}

/// A guess whether a peer's next value is small. Only the owner knows, and to ask for a large one in a batch wastes a round trip.
package final class SizeForecast: Sendable {
  /// A full batch of values of this size fits in an answer.
  static let smallBytesMax = 16 << 10
  /// How many values in a row must have been small; many more after a batch has failed.
  static let streakMin = 8
  private static let streakMinAfterFailure = 10_000

  /// By the name of the peer.
  private let streaks = Mutex<[String: Int]>([:])

  func expectsSmall(from peer: String) -> Bool { streaks.withLock { $0[peer, default: 0] >= Self.streakMin } }

  /// Records the size of a value that a relayed GET brought.
  package func note(byteCount: Int, from peer: String) {
    streaks.withLock { $0[peer] = byteCount <= Self.smallBytesMax ? min($0[peer, default: 0] + 1, Self.streakMin) : 0 }
  }

  /// Records the answers to a batch; nil if there were none.
  func note(_ answers: [ValueAnswer]?, from peer: String) {
    guard let answers else { return streaks.withLock { $0[peer] = Self.streakMin - Self.streakMinAfterFailure } }
    // Most are asked for twice: there are no such values, or they are not in the owner's memory.
    if answers.count(where: { $0 == .alone }) > answers.count / 2 { streaks.withLock { $0[peer] = 0 } }
  }

  func clear() { streaks.withLock { $0 = [:] } }
}
