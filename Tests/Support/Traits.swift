// A build with a static standard library has no Testing, and builds this target all the same.
#if canImport(Testing)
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
#endif
