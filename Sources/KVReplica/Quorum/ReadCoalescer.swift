import KVCluster
import KVCore
import Synchronization

/// Coalesces concurrent quorum reads of a key (`JointQuestion`).
///
/// The number of waiting readers is bounded, because each has a connection.
final class ReadCoalescer: Sendable {
  /// Identifies the reads that may be coalesced. It includes the layout version, because readers with different layouts
  /// ask different owners.
  struct Question: Hashable, Sendable {
    package let key: Key
    package let layoutVersion: UInt64
  }

  /// Whether a reader must run the read itself, or has received another reader's result.
  private enum Turn {
    /// This reader runs the read for all waiting readers.
    case asks
    case told(Result<Decision, StaleLayout>)
  }

  private typealias Joint = JointQuestion<CheckedContinuation<Turn, Never>>

  /// The reads in progress, with their waiting readers.
  private let questions = Mutex<[Question: Joint]>([:])

  /// Returns the result of `decide`, which either this reader or a concurrent one runs.
  package nonisolated(nonsending) func decision(
    about question: Question, _ decide: nonisolated(nonsending) () async throws(StaleLayout) -> Decision
  ) async throws(StaleLayout) -> Decision {
    if case .told(let decision) = await turn(question) { return try decision.get() }
    questions.withLock { $0[question]?.begin() }
    let decision: Result<Decision, StaleLayout>
    do throws(StaleLayout) { decision = .success(try await decide()) } catch { decision = .failure(error) }
    let ended = questions.withLock { questions in
      let ended = questions[question]?.end()
      if questions[question]?.isTaken == false { questions[question] = nil }
      return ended
    }
    for each in ended?.told ?? [] { each.resume(returning: .told(decision)) }
    ended?.next?.resume(returning: .asks)
    return try decision.get()
  }

  /// Returns the number of readers that are waiting for the next read.
  package func waitingCount(for question: Question) -> Int { questions.withLock { $0[question]?.waitingCount ?? 0 } }

  nonisolated(nonsending) private func turn(_ question: Question) async -> Turn {
    if questions.withLock({ $0[question, default: Joint()].take() }) { return .asks }
    return await withCheckedContinuation { continuation in
      // The reader that was running the read may have finished by now.
      let isFree = questions.withLock { questions in
        if questions[question, default: Joint()].take() { return true }
        questions[question]?.wait(continuation)
        return false
      }
      if isFree { continuation.resume(returning: .asks) }
    }
  }
}
