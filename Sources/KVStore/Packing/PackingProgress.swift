/// The pace of a run over many values, and its problems so far. It belongs to one task.
package final class PackingProgress {
  /// What a run tells on its way.
  package enum Event {
    /// So many further bytes of values are dealt with.
    case advanced(byteCount: Int)
    case problem(PackingSelection.Problem)
  }

  /// How many values are not what was stored.
  package private(set) var damagedCount = 0
  /// How many other files and directories could not be read or replaced.
  package private(set) var failedCount = 0

  private let tell: (Event) -> Void
  private var pace: ScrubPace
  /// How much of the present value has been told of.
  private var toldBytes = 0

  /// A run that reads at most so many bytes a second, or as fast as it can.
  package init(bytesPerSecondMax: Int? = nil, _ tell: @escaping (Event) -> Void) {
    (pace, self.tell) = (ScrubPace(bytesPerSecondMax: bytesPerSecondMax), tell)
  }

  func report(_ problem: PackingSelection.Problem) {
    if case .damaged = problem.error { damagedCount += 1 } else { failedCount += 1 }
    tell(.problem(problem))
  }

  /// Waits until the rate allows for more.
  nonisolated(nonsending) func read(_ byteCount: Int) async {
    var pace = self.pace
    _ = await pace.moved(byteCount)
    self.pace = pace
  }

  /// The same for bytes of the present value that are rewritten.
  nonisolated(nonsending) func rewrote(_ byteCount: Int) async {
    toldBytes += byteCount
    tell(.advanced(byteCount: byteCount))
    await read(byteCount)
  }

  func finishValue(of byteCount: Int) {
    tell(.advanced(byteCount: max(byteCount - toldBytes, 0)))
    toldBytes = 0
  }
}

/// What a packer has done.
package struct PackingSummary: Equatable, Sendable {
  /// How many values were packed, or unpacked.
  package var values = 0
  /// How many plain bytes they have.
  package var bytes = 0
  /// How many bytes their packed files have, or had.
  package var packedBytes = 0
  /// How many stay plain because less than an eighth would be saved.
  package var incompressible = 0
  /// How many were written or deleted meanwhile.
  package var changed = 0
  /// For how many there was no room above `MinFree=`.
  package var withoutRoom = 0
}
