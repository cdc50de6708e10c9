// A build with a static standard library has no Testing, and builds this target all the same.
#if canImport(Testing)
  import Synchronization
  import Testing

  extension Trait where Self == TimeLimitTrait {
    /// Against tests that hang; they wait for sockets, so that a mistake is more likely to show as silence.
    package static var hangLimit: Self { .timeLimit(.minutes(Rounds.isSoak ? 240 : 10)) }
  }

  /// Runs tests on an executor of their own. Without it they share two threads with all others, and what they began may run into
  /// a limit of time before their turn comes again.
  package struct OwnExecutorTrait: SuiteTrait, TestTrait, TestScoping {
    private static let executor = TestExecutor.make(threadCount: 2)

    package let isRecursive = true

    package func provideScope(
      for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
      guard testCase != nil else { return try await function() }
      try await onExecutor(Self.executor, function)
    }
  }

  extension Trait where Self == OwnExecutorTrait {
    /// For tests about what has a limit of time.
    package static var ownExecutor: Self { OwnExecutorTrait() }
  }

  /// Keeps tests that start a process and tests that take a lock again from running at the same time. A new process has a
  /// copy of every descriptor until it closes them, and so a lock of flock(2) outlives the store that has held it.
  package struct ApartTrait: SuiteTrait, TestTrait, TestScoping {
    fileprivate enum Side {
      case startsProcess
      case locksAgain
    }

    private static let running = Mutex((side: Side.locksAgain, count: 0))

    fileprivate let side: Side
    package let isRecursive = true

    package func provideScope(
      for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
      guard testCase != nil else { return try await function() }
      while !enter() { try await Task.sleep(for: .milliseconds(10)) }
      defer { Self.running.withLock { $0.count -= 1 } }
      try await function()
    }

    private func enter() -> Bool {
      Self.running.withLock { running in
        guard running.count == 0 || running.side == side else { return false }
        running = (side, running.count + 1)
        return true
      }
    }
  }

  extension Trait where Self == ApartTrait {
    /// For tests with `#expect(processExitsWith:)`.
    package static var startsProcess: Self { ApartTrait(side: .startsProcess) }

    /// For tests that open a store, a scrub or a packer where another has been.
    package static var locksAgain: Self { ApartTrait(side: .locksAgain) }
  }
#endif
