import KVLinux
import KVStore
import Logging

/// Raises the horizon of the disk's votes in good time, so that no request has to wait for it, and has the disk say how far its
/// votes have come, so that a copy of it from before is known for one.
struct HorizonKeeper: Worker {
  let votes: Votes
  let logger: Logger
  let pace = Duration.seconds(5)
  private var hasFailed = false

  init(votes: Votes, logger: Logger) {
    self.votes = votes
    self.logger = logger
  }

  mutating func step() async {
    do throws(SystemError) {
      try votes.keepAhead()
      try votes.noteVotes()
      hasFailed = false
    } catch {
      if !hasFailed {
        logger.warning("the data directory's file 'node' cannot be written, and is tried again: \(error)")
      }
      hasFailed = true
    }
  }
}
