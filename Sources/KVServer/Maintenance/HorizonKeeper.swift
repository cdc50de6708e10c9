import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that raises the horizon of the disk's votes in advance, so that no request has to wait for that write. The
/// worker also records the progress of the votes on the disk and in the state directory, so that an older copy of the
/// disk can be detected.
struct HorizonKeeper: Worker {
  let votes: BallotStore
  let logger: Logger
  let pace = Duration.seconds(5)
  private var hasFailed = false

  init(votes: BallotStore, logger: Logger) {
    self.votes = votes
    self.logger = logger
  }

  mutating func step() async {
    var file = "the data directory's file 'node'"
    do throws(SystemError) {
      try votes.raiseHorizonIfNear()
      try votes.advanceBootCountIfVoted()
      file = "the state directory's file 'progress'"
      try votes.rememberProgress()
      hasFailed = false
    } catch {
      if !hasFailed { logger.warning("\(file) cannot be written, and is tried again: \(error)") }
      hasFailed = true
    }
  }
}
