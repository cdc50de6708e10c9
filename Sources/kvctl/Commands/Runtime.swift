import ArgumentParser
import KVCore
import KVHTTP
import KVLinux
import Synchronization

extension ParsableCommand {
  /// Runs a command's work. On failure, prints the error and exits with its status.
  func exitingOnError(_ work: () throws(CommandError) -> Void) throws {
    do throws(CommandError) {
      try work()
    } catch {
      // A message may have several lines, such as one for each error in a configuration.
      for line in SudoAdvice.messageWithAdvice(error).split(separator: "\n") {
        Process.writeError("kvctl: \(line)\n")
      }
      throw ExitCode(error.status.rawValue)
    }
  }
}

/// Runs asynchronous work from kvctl's synchronous commands, on the threads of an `IOExecutor`.
enum Runtime {
  /// Runs `work` on a new executor, and blocks the calling thread until it has finished.
  static func run(
    threadCount: Int = 2, _ work: @escaping @Sendable () async throws(CommandError) -> Void
  ) throws(CommandError) {
    // The status of many nodes, or a benchmark, needs many connections. If the limit cannot be raised, the connection
    // that exceeds it reports the error.
    _ = try? Process.raiseOpenFilesLimit()
    let executor: IOExecutor
    do throws(SystemError) {
      executor = try IOExecutor(name: "kvctl", threadCount: threadCount)
    } catch {
      throw CommandError(.failure, "\(error)")
    }
    let outcome = Outcome()
    executor.runToEnd {
      do throws(CommandError) { try await work() } catch { outcome.set(error) }
    }
    if let error = outcome.error { throw error }
  }

  /// Runs `work` like `run`, and returns its result.
  static func value<Value: Sendable>(
    _ work: @escaping @Sendable () async throws(CommandError) -> Value
  ) throws(CommandError) -> Value {
    let result = Mutex<Value?>(nil)
    try run { () async throws(CommandError) in
      let value = try await work()
      result.withLock { $0 = value }
    }
    guard let value = result.withLock({ $0 }) else { preconditionFailure("work that does not throw has a result") }
    return value
  }

  /// Carries an error from the executor to the waiting thread.
  private final class Outcome: Sendable {
    private let stored = Mutex<CommandError?>(nil)

    var error: CommandError? { stored.withLock { $0 } }

    func set(_ error: CommandError) { stored.withLock { $0 = error } }
  }
}

extension CommandError {
  /// Runs `call`, and converts its system error into a `CommandError` that names the file.
  static func wrappingFileError<Result: ~Copyable>(
    _ name: String, _ call: () throws(SystemError) -> Result
  ) throws(CommandError) -> Result {
    try translatingError({ CommandError(.failure, "\(name): \($0.reason)") }, call)
  }
}
