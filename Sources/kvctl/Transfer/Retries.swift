import KVCore
import KVLinux

/// The policy for retrying requests that fail temporarily: the number of retries and the backoff between them.
struct Retries: Equatable, Sendable {
  /// The policy that never retries.
  static let none = Retries(retriesMax: 0)
  /// The default number of retries for commands that work on many values.
  static let bulkRetriesDefault = 5
  /// The largest permitted number of retries.
  static let limit = 1000

  private static let firstPauseSeconds = 0.25
  private static let pauseSecondsMax = 30.0

  let retriesMax: Int
  /// Whether each failure is reported on standard error before the retry.
  var reportsFailures = false

  /// Returns the backoff after the failure with the given zero-based number. The pause doubles each time and is
  /// shortened by up to half, so that clients do not all retry at once. `chance` is a random number from 0 to 1.
  static func pause(afterFailure number: Int, chance: Double) -> Duration {
    let doublings = Double(1 << min(number, 20))
    return .seconds(min(firstPauseSeconds * doublings, pauseSecondsMax) * (1 - chance / 2))
  }

  /// Runs `work` until it succeeds, fails permanently, or has used up the retries.
  ///
  /// If `isRepeatable` is false, only requests that never reached a node are retried.
  func run<Result>(
    isRepeatable: Bool = true, _ work: () async throws(CommandError) -> Result
  ) async throws(CommandError) -> Result {
    var failures = 0
    while true {
      do throws(CommandError) {
        return try await work()
      } catch {
        guard error.status == .unreachable, error.mayBeRetried, isRepeatable || error.isUnsent, failures < retriesMax
        else { throw error }
        let pause = Self.pause(afterFailure: failures, chance: .random(in: 0...1))
        failures += 1
        if reportsFailures {
          Process.writeError("kvctl: \(error.message); trying again (\(failures) of \(retriesMax))\n")
        }
        _ = await IOExecutor.current.wait(until: .after(pause))
      }
    }
  }
}
