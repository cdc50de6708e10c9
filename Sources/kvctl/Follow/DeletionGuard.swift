import KVCore
import KVFollow
import Synchronization

/// Detects mass deletions at the source. Before the deletion that exceeds the threshold is copied, the guard durably
/// pauses the removal of old versions, so that the alarm survives if the follower is killed.
final class DeletionGuard: Sendable {
  /// The counters from which a mass deletion is detected.
  private struct State {
    var watch = MassDeletionDetector()
    /// How many values the source has, as far as is known.
    var valueCount: Int
    /// The number of deletions that the user confirmed in the plan and that have not been made yet.
    var confirmedCount: Int
    var isHolding = false
  }

  private let directory: FollowerDirectory
  private let confirmedAt: Moment
  private let state: Mutex<State>

  init(in directory: FollowerDirectory) throws(CommandError) {
    var numbers = (try directory.readWords(.confirmed) ?? []).compactMap { Int($0) }
    if numbers.count != 3 { numbers = [0, 0, 0] }
    (self.directory, confirmedAt) = (directory, Moment(milliseconds: Int64(numbers[0])))
    state = Mutex(State(valueCount: numbers[2], confirmedCount: numbers[1]))
  }

  /// Returns the contents of the `confirmed` file, which `init` reads: the time, the planned deletions and the source's
  /// value count.
  static func confirmationRecord(of survey: ImportTally) -> [String] {
    [
      "\(Moment.now.milliseconds)", "\(survey.deletedCount + survey.copied.markerCount)",
      "\(survey.objects.valueCount)",
    ]
  }

  /// Updates the source's value count from a completed pass. Passes that began before the administrator confirmed the
  /// import are ignored, so the counts from that confirmation stay in force until a later pass completes.
  func recordPass(valueCount: Int, completeUpTo time: Moment?) {
    guard let time, time >= confirmedAt else { return }
    state.withLock { ($0.valueCount, $0.confirmedCount) = (valueCount > 0 ? valueCount : $0.valueCount, 0) }
  }

  var isHolding: Bool { state.withLock { $0.isHolding } }

  func recordDeletion() throws(CommandError) {
    try state.withLock { state throws(CommandError) in
      guard state.confirmedCount == 0 else { return state.confirmedCount -= 1 }
      let isTooMany = state.watch.isTooMany(1, of: state.valueCount, atMilliseconds: Moment.now.milliseconds)
      state.valueCount = max(state.valueCount - 1, 0)
      guard isTooMany, !state.isHolding else { return }
      try directory.write(.holding, [])
      state.isHolding = true
    }
  }
}
