import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Fetches small values of other nodes together: a message costs more than many questions in it. No read waits for company: who
/// comes first lets all others go ahead that are ready on his thread, as he would after any request, and takes along those
/// who want something of the same owner.
///
/// Whether a value is small only its owner knows, and who asks for a large one so has asked in vain. So this is done only
/// where all that came from the owner of late was small.
package final class JointFetches: Sendable {
  private struct Place: Hashable {
    let owner: String
    let thread: ObjectIdentifier
  }

  /// As many as there are other nodes and threads for connections.
  private let lines = Mutex<[Place: FetchLine]>([:])

  /// Nothing has happened yet.
  package init() {}

  /// Where those on this thread meet who want something of an owner.
  package func line(to owner: Peer) -> FetchLine {
    let place = Place(owner: owner.name, thread: ObjectIdentifier(IOExecutor.current))
    return lines.withLock { lines in
      if let line = lines[place] { return line }
      let line = FetchLine()
      lines[place] = line
      return line
    }
  }
}

/// Those on one thread who want small values of one owner.
package final class FetchLine: Sendable {
  /// What is small: so many fit in an answer.
  static let smallBytesMax = 16 << 10
  /// How many values must have been small, one after the other: more where the owner gave no answer, as it may know no such
  /// questions.
  static let smallCountMin = 8
  private static let smallCountMinAfterFailure = 10_000

  private struct Waiter {
    let question: ReadQuestion
    let continuation: CheckedContinuation<ValueAnswer, Never>
  }

  private struct State {
    /// Those who go along, by the number of the one who takes them.
    var gathered: [Int: [Waiter]] = [:]
    /// The batch that the next read joins.
    var gatherer: Int?
    private var lastNumber = 0
    /// How many values were small, one after the other.
    var smallCount = 0

    /// Nil if a read gathers others already, and has room.
    mutating func gather() -> Int? {
      if let gatherer, gathered[gatherer, default: []].count < ReadQuestion.countMax - 1 { return nil }
      lastNumber += 1
      gatherer = lastNumber
      return lastNumber
    }

    /// Who goes along with that one.
    mutating func depart(_ number: Int) -> [Waiter] {
      if gatherer == number { gatherer = nil }
      return gathered.removeValue(forKey: number) ?? []
    }
  }

  private let state = Mutex(State())

  /// Whether the next value is likely to be small.
  package var expectsSmall: Bool { state.withLock { $0.smallCount >= Self.smallCountMin } }

  /// Takes note of how large a value was that came by itself.
  package func note(bytes: Int) {
    state.withLock { state in
      state.smallCount = bytes <= Self.smallBytesMax ? min(state.smallCount + 1, Self.smallCountMin) : 0
    }
  }

  /// What the owner answers; `alone` also if no other read is waiting. `gather` lets others go ahead, and `ask` gives nil
  /// where there is no answer. They are called for one of those who go together.
  package nonisolated(nonsending) func fetch(
    _ question: ReadQuestion, gather: nonisolated(nonsending) () async -> Void = IOExecutor.yield,
    _ ask: nonisolated(nonsending) ([ReadQuestion]) async -> [ValueAnswer]?
  ) async -> ValueAnswer {
    guard let number = state.withLock({ $0.gather() }) else {
      return await withCheckedContinuation { join(Waiter(question: question, continuation: $0)) }
    }
    await gather()
    let others = state.withLock { $0.depart(number) }
    if others.isEmpty { return .alone }
    var answers = await ask([question] + others.map(\.question)) ?? []
    if answers.count != others.count + 1 {
      // Each read asks by itself, and is told why there is no answer.
      state.withLock { $0.smallCount = Self.smallCountMin - Self.smallCountMinAfterFailure }
      answers = Array(repeating: .alone, count: others.count + 1)
    } else if answers.count(where: { $0 == .alone }) > answers.count / 2 {
      // Most are asked for twice: there are no such values, or they are not in the owner's memory.
      state.withLock { $0.smallCount = 0 }
    }
    for (other, answer) in zip(others, answers.dropFirst()) { other.continuation.resume(returning: answer) }
    return answers[0]
  }

  private func join(_ waiter: Waiter) {
    let isTaken = state.withLock { state in
      guard let gatherer = state.gatherer else { return false }
      state.gathered[gatherer, default: []].append(waiter)
      return true
    }
    // They are gone already, which can only be on another thread.
    if !isTaken { waiter.continuation.resume(returning: .alone) }
  }

  /// How many reads wait in the batch that is still open.
  var gatheredCount: Int { state.withLock { state in state.gatherer.flatMap { state.gathered[$0]?.count } ?? 0 } }
}

extension Peers {
  /// Asks an owner for the values of several keys; nil if there is no answer.
  package func fetch(_ questions: [ReadQuestion], of owner: Peer, _ cluster: Cluster) async -> [ValueAnswer]? {
    guard case .values(let answers)? = await ask(.values(questions), of: owner, cluster) else { return nil }
    return answers
  }
}
