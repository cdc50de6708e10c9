import KVCore
import KVFollow
import Synchronization

/// Has a follower hold its old versions before it makes the deletion that is one too many, so that no kill loses the alarm.
final class DeletionGuard: Sendable {
  private struct State {
    var watch = DeletionWatch()
    /// How many values the source has, as far as is known.
    var valueCount: Int
    /// How many deletions the user has seen in the plan, and are still to come.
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

  /// What `init` reads.
  static func confirmation(of survey: ImportTally) -> [String] {
    [
      "\(Moment.now.milliseconds)", "\(survey.deletedCount + survey.copied.markerCount)",
      "\(survey.objects.valueCount)",
    ]
  }

  /// Takes what a pass has proven. Until one has ended since the plan, the plan's figures are the better ones.
  func note(valueCount: Int, completeUpTo time: Moment?) {
    guard let time, time >= confirmedAt else { return }
    state.withLock { ($0.valueCount, $0.confirmedCount) = (valueCount > 0 ? valueCount : $0.valueCount, 0) }
  }

  func noteDeletion() throws(CommandError) {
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
