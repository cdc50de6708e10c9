import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// The option that names the configuration file. Like the other options in this file, it may precede or follow the
/// subcommand.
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

  /// The path of the configuration file, or nil for the standard file.
  var name: String? { config ?? Process.environment(Self.variable) }

  /// Reads the configuration.
  func load() throws(CommandError) -> Configuration { try Self.read(name) }

  /// Reads the named configuration file, or the standard file if `name` is nil. Warnings about its contents are left to
  /// the node.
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

/// The options that select the nodes to contact and how to connect to them.
struct NodeOptions: ParsableArguments {
  private static let nodesVariable = "KVNODE_NODES"

  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup var nodeOption: NodeOption
  @OptionGroup var transportOptions: TransportOptions

  /// Returns the nodes to contact. The configuration is not read if nodes were named but no configuration file was.
  func load() throws(CommandError) -> Nodes {
    let (config, nodes) = try chosen()
    let isRead = config != nil || nodes.isEmpty
    let configuration = isRead ? try ConfigurationOption.read(config) : Configuration(nodeName: "")
    // Root's access key also applies if the hosts of this host's cluster are named explicitly.
    let own = isRead ? configuration : transportOptions.hasCredentials ? nil : try? configurationOption.load()
    if let own, let listed = RootToken.configuredAddresses(nodes, in: own),
      try transportOptions.rootToken(own, listed) != nil
    {
      return Nodes(configuration, named: listed, connectionOptions: try transportOptions.load(own, listed))
    }
    return Nodes(configuration, named: nodes, connectionOptions: try transportOptions.load(configuration, nodes))
  }

  /// Returns this host's configuration directory, or nil if nodes were named or this user may not change the directory.
  func hostDirectory() throws(CommandError) -> HostDirectory? {
    try chosen().nodes.isEmpty ? try? HostDirectory(configurationOption) : nil
  }

  /// Returns the configuration file and the nodes from the options, or from the environment if neither option is given.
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
