import ArgumentParser
import KVCore
import KVLinux

/// `kvctl follower`.
struct FollowerCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "follower", abstract: "Run a follower that kvctl follow has prepared, as kvnode-follow@.service does.",
    discussion: "The follower retries after every failure, and exits with status 0 after kvctl unfollow.",
    shouldDisplay: false)

  @Argument(help: "The directory that kvctl follow has prepared.", completion: .directory)
  var directory: String

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let directory = FollowerDirectory(path: directory)
      let lock = try directory.lock()
      guard let words = try directory.readWords(.order), let follow = try? Follow.parse(words), !follow.once,
        !follow.all
      else {
        throw CommandError(
          .configuration, "\(directory.path(of: .order)) is missing or damaged; run kvctl follow again")
      }
      try Runtime.run(threadCount: 4) { () async throws(CommandError) in
        let reporter = ProgressReporter()
        let reporting = Task(executorPreference: IOExecutor.current) { await reporter.run() }
        defer { reporting.cancel() }
        try await Follower(in: directory, reporter, watchesDeletions: !follow.trustsDeletions) {
          () throws(CommandError) in try follow.importContext(nodeOptions.load())
        }
        .run()
      }
      _ = consume lock
    }
  }
}
