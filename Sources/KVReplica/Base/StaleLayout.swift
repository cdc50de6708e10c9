import KVCore
import KVLinux

/// The error of an attempt that encountered a layout other than its own, and has changed nothing.
///
/// The condition ends once the newer layout has reached all hosts, which takes milliseconds, or seconds if a disk is
/// slow.
package struct StaleLayout: Error {
  package init() {}
}

extension ExchangeError {
  /// Returns a `.staleLayout` error with a generic message about `subject`.
  package static func staleLayout(about subject: String) -> ExchangeError {
    .staleLayout(Failure(.unavailable, "\(subject): the layout is changing; try again"))
  }
}

extension CurrentCluster {
  private static let retryPause = Duration.milliseconds(20)

  /// Runs an attempt with a snapshot of the cluster, and retries it with the current snapshot each time it throws
  /// `.staleLayout`.
  ///
  /// The timeout starts at the first failure, since the attempt may have waited long for something else. When the
  /// timeout expires or the node stops, the last failure is thrown as `.refused`.
  nonisolated(nonsending) package func retryingIfStale<Outcome>(
    _ snapshot: Cluster, for timeout: Duration = .seconds(10),
    _ attempt: nonisolated(nonsending) (Cluster) async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    var snapshot = snapshot
    var deadline: Instant?
    while true {
      do throws(ExchangeError) { return try await attempt(snapshot) } catch {
        guard case .staleLayout(let failure) = error else { throw error }
        // The first retry is immediate, because the newer layout has usually arrived by then.
        if let deadline, await !Self.pause(before: deadline) { throw .refused(failure) }
      }
      deadline = deadline ?? .after(timeout)
      snapshot = value
    }
  }

  nonisolated(nonsending) private static func pause(before deadline: Instant) async -> Bool {
    guard Instant.now < deadline else { return false }
    return await IOExecutor.current.wait(until: .after(retryPause), interruptible: true) == .timedOut
  }
}
