import KVCore
import KVLinux
import KVReplica
import KVServer
import KVStore
import Logging

/// The daemon's entry point. It reads the configuration, opens the store and the sockets, and serves until it is
/// stopped.
@main
enum Kvnode {
  /// How long the process waits at exit for queued log entries to be written.
  private static let logFlushTimeout = Duration.seconds(1)

  static func main() {
    let options: Options
    do throws(UsageError) {
      options = try Options(parsing: Array(CommandLine.arguments.dropFirst()))
    } catch {
      Process.writeError("kvnode: \(error.message)\n\(Options.usage)")
      Process.exit(ExitStatus.usage)
    }
    let files = ConfigurationFiles(named: options.configurationFile)
    switch options.action {
    case .showHelp: Process.writeOutput(Options.usage)
    case .showVersion: Process.writeOutput("kvnode \(Version.current)\n")
    case .checkConfiguration:
      ConfigurationCheck(load(files, asForReload: true).configuration).run(isQuiet: options.isQuiet)
    case .listDisks: listDisks(files)
    case .run:
      Process.configureHeaps()
      run(load(files, asForReload: false).configuration, files, stateDirectory: options.stateDirectory)
    }
    Process.exit(0)
  }

  /// Prints the output of `--list-disks`, without reading any secret or store.
  private static func listDisks(_ files: ConfigurationFiles) {
    do {
      let patterns = try Configuration.parse(files: files.read(), hostName: Process.hostName, isNode: false)
        .configuration.diskPatterns
      Process.writeOutput(DiskListing.text(patterns, try MountTable()))
    } catch {
      terminate(ExitStatus.configuration, (error as? ConfigurationError)?.problems.map(\.description) ?? ["\(error)"])
    }
  }

  private static func read(_ files: ConfigurationFiles, asForReload: Bool) throws(ConfigurationError)
    -> HostConfiguration
  {
    try LetterCaseCheck.run(on: files)
    let read = try HostConfiguration(files, isNode: true)
    if asForReload { try read.checkForReload() }
    return read
  }

  private static func load(_ files: ConfigurationFiles, asForReload: Bool) -> HostConfiguration {
    do throws(ConfigurationError) {
      let loaded = try read(files, asForReload: asForReload)
      warn(loaded.warnings)
      return loaded
    } catch {
      // A warning about an ignored setting often explains the error.
      warn(error.warnings)
      terminate(ExitStatus.configuration, error.problems.map(\.description))
    }
  }

  static func warn(_ warnings: [some CustomStringConvertible]) {
    for warning in warnings { printError("warning: \(warning)") }
  }

  private static func run(_ configuration: Configuration, _ files: ConfigurationFiles, stateDirectory: String?) {
    do {
      // Signals are blocked before the first thread starts, so that all threads inherit the signal mask.
      let signals = try Signals()
      let openFilesMax = try Process.raiseOpenFilesLimit()
      let isJournal = Journal.isStandardError
      let log = try LogQueue(write: { LogSink.write($0, toJournal: isJournal) }, makeDropReport: LogEntry.dropped)
      defer { log.flush(within: logFlushTimeout) }
      let logger = Logger(label: "kvnode") { _ in QueueLogHandler(log) }
      let start = try StartTimeoutExtender()
      let sockets = try Sockets.open(configuration, logger)
      let node = try Node(
        configuration, version: Version.current, openFilesMax: openFilesMax, logger: logger,
        droppedLogLines: { log.droppedCount }, stateDirectory: stateDirectory)
      recordLetterCaseCheck(in: configuration.dataDirectory, logger)
      logStart(configuration, sockets, logger)
      start.end()
      node.run(
        sockets, signals: signals, watching: files,
        reload: { reload(files, logger) },
        forceExit: {
          log.flush(within: logFlushTimeout)
          Process.exit(0)
        })
    } catch let error as SocketsError where error.needsAdministrator {
      terminate(ExitStatus.configuration, ["\(error)"])
    } catch let error as TLSError {
      // The certificate is loaded after the store was created, which the next start must not take for an old one.
      try? LetterCaseCheck.recordPassed(inDataDirectory: configuration.dataDirectory)
      terminate(ExitStatus.configuration, ["[TLS]: \(error)"])
    } catch let error as StoreRefusal {
      terminate(ExitStatus.configuration, ["\(error)"])
    } catch {
      terminate(ExitStatus.unavailable, ["\(error)"])
    }
  }

  private static func logStart(_ configuration: Configuration, _ sockets: [ListeningSocket], _ logger: Logger) {
    logger.info(
      "serving",
      metadata: [
        "version": "\(Version.current)", "node": "\(configuration.nodeName)",
        "listen": "\(sockets.map(\.name).joined(separator: " "))", "data": "\(configuration.dataDirectory)",
        "peers": "\(configuration.peers.count)", "processors": "\(Process.processorCount)",
        "memory": "\(Process.memoryBytes >> 20)M",
      ])
    for call in Process.blockedSystemCalls {
      logger.warning(
        "a filter refuses the system call \(call), which makes small reads slower: allow it (SystemCallFilter=, RestrictSUIDSGID=)"
      )
    }
    if configuration.servesThisHostOnly {
      logger.notice("only this host is served until [Peers], AllowedClients= or Open=yes lets others in")
    }
  }

  private static func recordLetterCaseCheck(in dataDirectory: String, _ logger: Logger) {
    do throws(SystemError) { try LetterCaseCheck.recordPassed(inDataDirectory: dataDirectory) } catch {
      logger.warning("the data directory cannot record how the configuration was read: \(error)")
    }
  }

  private static func reload(_ files: ConfigurationFiles, _ logger: Logger) -> Reload {
    do throws(ConfigurationError) {
      let loaded = try read(files, asForReload: true)
      for warning in loaded.warnings { logger.warning("\(warning)") }
      return .loaded(loaded.configuration)
    } catch {
      for problem in error.problems {
        logger.error(
          "the new configuration is refused, the old one stays in force", metadata: ["problem": "\(problem)"])
      }
      return .refused(reason: error.problems.first.map { "\($0)" } ?? "\(error)")
    }
  }

  static func terminate(_ status: Int32, _ lines: [String]) -> Never {
    for line in lines { printError(line) }
    Process.exit(status)
  }

  private static func printError(_ line: String) { Process.writeError("kvnode: \(line)\n") }
}

/// The exit statuses of the process (sysexits.h).
enum ExitStatus {
  static let usage: Int32 = 64
  static let unavailable: Int32 = 69
  static let configuration: Int32 = 78
}
