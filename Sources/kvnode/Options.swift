/// The parsed command line of `kvnode`.
struct Options: Equatable {
  /// The mode in which the program runs.
  enum Action: Equatable {
    case run
    case checkConfiguration
    case listDisks
    case showVersion
    case showHelp
  }

  static let usage = """
    usage: kvnode [--config FILE] [--state DIRECTORY] [--check-config [--quiet]]

      --config FILE    read FILE, then FILE.d/*.conf (default: /etc/kvnode.conf, if it exists)
      --state DIRECTORY
                       remember in DIRECTORY which store this node has, and serve no other instead
      --check-config   check the configuration, say what the node would own, and exit
      --quiet          with --check-config: say only what is wrong
      --list-disks     list the mounted file systems that Disks= names, and exit
      --version        show the version and exit
      --help           show this text and exit

    """

  var action = Action.run
  /// The configuration file given with `--config`. If one is given, it must exist.
  var configurationFile: String?

  /// The directory given with `--state`, in which the node records the identity of its store.
  var stateDirectory: String?
  /// Whether `--check-config` prints only problems.
  var isQuiet = false

  /// Parses the arguments that follow the program's name.
  init(parsing arguments: [String]) throws(UsageError) {
    var rest = arguments[...]
    while let argument = rest.popFirst() {
      switch argument {
      case "--config":
        guard let file = rest.popFirst(), !file.isEmpty else { throw UsageError(message: "--config needs a file") }
        configurationFile = file
      case _ where argument.hasPrefix("--config="):
        let file = String(argument.dropFirst("--config=".count))
        guard !file.isEmpty else { throw UsageError(message: "--config needs a file") }
        configurationFile = file
      case "--state":
        guard let directory = rest.popFirst(), !directory.isEmpty else {
          throw UsageError(message: "--state needs a directory")
        }
        stateDirectory = directory
      case "--quiet": isQuiet = true
      case "--check-config": action = .checkConfiguration
      case "--list-disks": action = .listDisks
      case "--version": action = .showVersion
      case "--help", "-h": action = .showHelp
      default: throw UsageError(message: "unknown argument '\(argument)'")
      }
    }
  }
}

/// An invalid command line.
struct UsageError: Error, Equatable {
  let message: String
}
