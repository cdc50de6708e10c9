import KVCluster
import KVCore
import Synchronization

/// Coalesces concurrent quorum reads of a key (`CoalescedRead`).
///
/// The number of waiting readers is bounded, because each has a connection.
final class ReadCoalescer: Sendable {
  /// Identifies the reads that may be coalesced. It includes the layout version, because readers with different layouts
  /// ask different owners.
  struct ReadKey: Hashable, Sendable {
    package let key: Key
    package let layoutVersion: UInt64
  }

  /// Whether a reader must run the read itself, or has received another reader's result.
  private enum Role {
    /// This reader runs the read for all waiting readers.
    case leader
    case follower(Result<Decision, StaleLayout>)
  }

  private typealias Joint = CoalescedRead<CheckedContinuation<Role, Never>>

  /// The reads in progress, with their waiting readers.
  private let reads = Mutex<[ReadKey: Joint]>([:])

  /// Returns the result of `decide`, which either this reader or a concurrent one runs.
  package nonisolated(nonsending) func decision(
    about request: ReadKey, _ decide: nonisolated(nonsending) () async throws(StaleLayout) -> Decision
  ) async throws(StaleLayout) -> Decision {
    if case .follower(let decision) = await turn(request) { return try decision.get() }
    reads.withLock { $0[request]?.begin() }
    let decision: Result<Decision, StaleLayout>
    do throws(StaleLayout) { decision = .success(try await decide()) } catch { decision = .failure(error) }
    let ended = reads.withLock { requests in
      let ended = requests[request]?.end()
      if requests[request]?.hasLeader == false { requests[request] = nil }
      return ended
    }
    for each in ended?.told ?? [] { each.resume(returning: .follower(decision)) }
    ended?.next?.resume(returning: .leader)
    return try decision.get()
  }

  /// Returns the number of readers that are waiting for the next read.
  package func waitingCount(for request: ReadKey) -> Int { reads.withLock { $0[request]?.waitingCount ?? 0 } }

  nonisolated(nonsending) private func turn(_ request: ReadKey) async -> Role {
    if reads.withLock({ $0[request, default: Joint()].tryToLead() }) { return .leader }
    return await withCheckedContinuation { continuation in
      // The reader that was running the read may have finished by now.
      let isFree = reads.withLock { requests in
        if requests[request, default: Joint()].tryToLead() { return true }
        requests[request]?.wait(continuation)
        return false
      }
      if isFree { continuation.resume(returning: .leader) }
    }
  }
}
