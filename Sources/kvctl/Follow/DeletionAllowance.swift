import Synchronization

/// The number of values that a pass of an import may delete beyond recovery. The import has counted them before, and
/// knows that they are no mass deletion. Further deletions wait for the next pass.
final class DeletionAllowance: Sendable {
  private let remaining: Mutex<Int>

  init(count: Int) { remaining = Mutex(count) }

  func take() throws(CommandError) {
    let isAllowed = remaining.withLock { remaining in
      defer { remaining = max(remaining - 1, 0) }
      return remaining > 0
    }
    guard isAllowed else {
      throw CommandError(.failure, "the deletion waits for the next pass", cause: .deletionDeferred)
    }
  }
}
