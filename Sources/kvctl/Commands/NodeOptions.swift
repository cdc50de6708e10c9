import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// The option that names the configuration. It may stand before the subcommand or after it, as the others below.
struct ConfigurationOption: ParsableArguments {
  static let variable = "KVNODE_CONFIG"

  @Option(
    help: ArgumentHelp(
      """
      Read the configuration from FILE and FILE.d/*.conf (default: KVNODE_CONFIG, else \
      \(ConfigurationFiles.standardPath); not read if --node or KVNODE_NODES names the hosts).
      """,
      valueName: "file"),
    completion: .file())
  var config: String?

  /// Nil for the standard one.
  var name: String? { config ?? Process.environment(Self.variable) }

  /// The configuration alone.
  func load() throws(CommandError) -> Configuration { try Self.read(name) }

  /// What a file says, or the standard one. What is odd about it is the node's to tell.
  static func read(_ name: String?) throws(CommandError) -> Configuration {
    do throws(ConfigurationError) {
      return try HostConfiguration(ConfigurationFiles(named: name), isNode: false).configuration
    } catch {
      throw CommandError(.configuration, "\(error)")
    }
  }
}

/// The option that names nodes.
struct NodeOption: ParsableArguments {
  @Option(
    name: .customLong("node"),
    help: ArgumentHelp(
      """
      Send requests to this host, which forwards them if needed. Prefix it with https:// for TLS. Repeat the option to \
      name hosts to fail over to.
      """,
      valueName: "host:port"),
    transform: { try NodeAddress.list(parsing: $0) })
  var lists: [[NodeAddress]] = []

  var nodes: [NodeAddress] { lists.flatMap(\.self) }
}

/// The options that say whom to ask.
struct NodeOptions: ParsableArguments {
  private static let nodesVariable = "KVNODE_NODES"

  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup var nodeOption: NodeOption
  @OptionGroup var mannerOptions: MannerOptions

  /// Reads the configuration, unless the nodes were named and it was not.
  func load() throws(CommandError) -> Nodes {
    let (config, nodes) = try chosen()
    let isRead = config != nil || nodes.isEmpty
    let configuration = isRead ? try ConfigurationOption.read(config) : Configuration(nodeName: "")
    // Root's token holds for this host's cluster also if its hosts are named.
    let own = isRead ? configuration : mannerOptions.namesCaller ? nil : try? configurationOption.load()
    if let own, let listed = RootToken.listed(nodes, in: own), try mannerOptions.rootToken(own, listed) != nil {
      return Nodes(configuration, named: listed, manner: try mannerOptions.load(own, listed))
    }
    return Nodes(configuration, named: nodes, manner: try mannerOptions.load(configuration, nodes))
  }

  /// This host's files; nil if other hosts were named, or if this user may not change the files.
  func hostDirectory() throws(CommandError) -> HostDirectory? {
    try chosen().nodes.isEmpty ? try? HostDirectory(configurationOption) : nil
  }

  /// What the options say, or the environment where there is neither of them.
  private func chosen() throws(CommandError) -> (config: String?, nodes: [NodeAddress]) {
    let (config, nodes) = (configurationOption.config, nodeOption.nodes)
    guard config == nil, nodes.isEmpty else { return (config, nodes) }
    var addresses: [NodeAddress] = []
    for text in WordList.words(of: Process.environment(Self.nodesVariable) ?? "") {
      do throws(SettingError) {
        addresses.append(try NodeAddress(parsing: String(text)))
      } catch {
        throw CommandError(.usage, "\(Self.nodesVariable): '\(text)' is not \(error.expected)")
      }
    }
    return (Process.environment(ConfigurationOption.variable), addresses)
  }
}
