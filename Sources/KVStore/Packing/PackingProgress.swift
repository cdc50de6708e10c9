/// Limits the read rate of a compression run, reports its progress, and counts its problems. Only one task may use it.
package final class PackingProgress {
  /// An event that a run reports while it works.
  package enum Event {
    /// This many more bytes of values have been processed.
    case advanced(byteCount: Int)
    case problem(PackingSelection.Problem)
  }

  /// The number of values that were found damaged.
  package private(set) var damagedCount = 0
  /// The number of other files and directories that could not be read or replaced.
  package private(set) var failedCount = 0

  private let onEvent: (Event) -> Void
  private var pace: ScrubPace
  /// How many bytes of the current value have been reported as progress.
  private var reportedBytes = 0

  /// Creates the progress of a run with the given read rate limit, or with none if it is nil.
  package init(bytesPerSecondMax: Int? = nil, _ tell: @escaping (Event) -> Void) {
    (pace, self.onEvent) = (ScrubPace(bytesPerSecondMax: bytesPerSecondMax), tell)
  }

  func report(_ problem: PackingSelection.Problem) {
    if case .damaged = problem.error { damagedCount += 1 } else { failedCount += 1 }
    onEvent(.problem(problem))
  }

  /// Counts bytes that were read, and waits until the rate limit allows more.
  nonisolated(nonsending) func read(_ byteCount: Int) async {
    var pace = self.pace
    _ = await pace.throttle(byteCount)
    self.pace = pace
  }

  /// Reports rewritten bytes of the current value as progress, and waits until the rate limit allows more.
  nonisolated(nonsending) func rewrote(_ byteCount: Int) async {
    reportedBytes += byteCount
    onEvent(.advanced(byteCount: byteCount))
    await read(byteCount)
  }

  func finishValue(of byteCount: Int) {
    onEvent(.advanced(byteCount: max(byteCount - reportedBytes, 0)))
    reportedBytes = 0
  }
}

/// The totals of a `Packer` run.
package struct PackingSummary: Equatable, Sendable {
  /// The number of values that were compressed or decompressed.
  package var values = 0
  /// The uncompressed size of the rewritten values.
  package var bytes = 0
  /// The compressed size of the rewritten values.
  package var packedBytes = 0
  /// The number of values left uncompressed because less than an eighth would be saved.
  package var incompressible = 0
  /// The number of values that were skipped because they were overwritten or deleted during the run.
  package var changed = 0
  /// The number of values that were skipped for lack of free space above `MinFree=`.
  package var withoutSpace = 0
}
