import KVLinux
import KVReplica
import KVStore
import Logging

/// Raises the horizon of the disk's votes in good time, so that no request has to wait for it. Also has the disk and the state
/// directory record how far the votes have come, so that an earlier copy of the disk is recognized.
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
      try votes.keepAhead()
      try votes.noteVotes()
      file = "the state directory's file 'progress'"
      try votes.rememberProgress()
      hasFailed = false
    } catch {
      if !hasFailed { logger.warning("\(file) cannot be written, and is tried again: \(error)") }
      hasFailed = true
    }
  }
}
