import ArgumentParser
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// `kvctl adopt`.
struct Adopt: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract:
      "Import a directory, or resolve conflicts after joining a cluster.",
    usage: """
      kvctl adopt [<options>]
      kvctl adopt [<options>] --replace <key> ... | --all
      kvctl adopt [<options>] --prefix <prefix> <key> ... | --all
      kvctl adopt [<options>] --remove <key> ... | --all [--yes]
      kvctl adopt [<options>] <directory> <prefix>
      """,
    discussion: """
      Run it on the node's host, as root or as the node's user, while the node is running.

      When a host that ran alone joins a cluster, its values are imported. A value that cannot be imported, for \
      example because the key already has another value, stays on the host. Without arguments, adopt lists these \
      values.

      With a directory and a prefix, the node imports every file below the directory: the file a/b becomes the key \
      prefix/a/b and keeps its modification time. Nothing is overwritten. If a key already has another value, the file \
      is added to the list of conflicts.
      """)

  @Argument(help: "The keys; or a directory and a prefix.", completion: .directory)
  var arguments: [String] = []

  @Flag(help: "Overwrite the cluster's values with those of this host.")
  var replace = false

  @Option(help: ArgumentHelp("Store the values under PREFIX/KEY.", valueName: "prefix"))
  var prefix: String?

  @Flag(help: "Remove the values from this host.")
  var remove = false

  @Flag(help: "Apply to all values that were not imported.")
  var all = false

  @Flag(help: "Do not ask before --remove --all.")
  var yes = false

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "Keys and prefixes are percent-encoded, as in a URL.")
  var isEncoded = false

  @OptionGroup var dataDirectoryOption: DataDirectoryOption
  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup(visibility: .private) var nodeOption: NodeOption
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  private var actionCount: Int { [replace, prefix != nil, remove].count { $0 } }

  func validate() throws {
    guard nodeOption.nodes.isEmpty else {
      throw ValidationError("adopt is about this host's disk: it does not take --node")
    }
    guard actionCount <= 1 else { throw ValidationError("only one of --replace, --prefix and --remove can be given") }
    if actionCount == 0 {
      guard !all else { throw ValidationError("--all needs --replace, --prefix or --remove") }
      guard arguments.isEmpty || arguments.count == 2 else {
        throw ValidationError("expected a directory and a prefix, or --replace, --prefix or --remove with keys")
      }
    } else {
      guard all == arguments.isEmpty else { throw ValidationError("expected either keys or --all") }
    }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let configuration = try configurationOption.load()
      let path = try storePath(configuration)
      let work = try work(configuration)
      let isJSON = json.isOn
      try Runtime.run { () async throws(CommandError) in
        let adoption = try translatingError({ (error: StoreOpenError) in CommandError(inStore: error) }) {
          () throws(StoreOpenError) in try Adoption(dataDirectory: path)
        }
        ArgumentWarnings.warn([
          work.expiryWarning(adoption, dataDirectory: dataDirectoryOption.dataDirectory ?? configuration.dataDirectory)
        ])
        try await work.run(adoption, isJSON: isJSON)
      }
    }
  }

  /// Returns the first store that has unresolved conflicts, or else the data directory.
  private func storePath(_ configuration: Configuration) throws(CommandError) -> String {
    let paths = try HostStores(named: dataDirectoryOption.dataDirectory, configuration).paths
    guard actionCount > 0 || arguments.isEmpty else { return paths[0] }
    let found = paths.filter { (try? Adoption(dataDirectory: $0).hasRefused()) == true }
    for path in found.dropFirst() {
      Process.writeError(
        "kvctl: note: further values follow these, or with --data-directory \(PrintableText.escape(Array(path.utf8)))\n"
      )
    }
    return found.first ?? paths[0]
  }

  private func work(_ configuration: Configuration) throws(CommandError) -> AdoptionWork {
    if actionCount == 0 {
      guard let directory = arguments.first else { return .list }
      let prefix = TreePrefix.bytes(try KeyText.bytes(arguments[1], isEncoded: isEncoded, what: "the prefix"))
      return .adoptFiles(directory: directory, prefix: prefix, configuration.minimumFree)
    }
    var keys: [Key]?
    if !all {
      var named: [Key] = []
      for text in arguments { named.append(try KeyText.key(text, isEncoded: isEncoded)) }
      keys = named
    }
    if remove {
      if all { try confirm() }
      return .remove(keys)
    }
    let below = try prefix.map { text throws(CommandError) in
      TreePrefix.bytes(try KeyText.bytes(text, isEncoded: isEncoded, what: "the prefix"))
    }
    return .retry(keys, below: below ?? [], replacing: replace)
  }

  private func confirm() throws(CommandError) {
    guard !yes else { return }
    guard Terminal.isStandardInput else {
      throw CommandError(.usage, "standard input is not a terminal: --remove --all needs --yes")
    }
    try Confirmation.ask(
      "remove all values that the cluster has not taken from this host?", orElse: "nothing was removed")
  }
}
