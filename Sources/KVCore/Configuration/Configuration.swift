import KVHTTP

/// The configuration of a node: `/etc/kvnode.conf` and its drop-ins, read and checked.
package struct Configuration: Sendable, Equatable {
  /// The default port for clients and peers.
  package static let portDefault: UInt16 = PeerAddress.portDefault
  /// The default address of the admin port.
  package static let adminListenDefault = ListenAddress.address(.v4(0x7f00_0001), port: 7777)

  /// This node's name (see `NodeName`). The name is in `peers` unless that list is empty.
  package var nodeName: String
  /// The addresses to listen on for clients and peers if systemd passes no socket. Empty only if the files end the list
  /// with an empty `Listen=`.
  package var listen: [ListenAddress] = [.port(portDefault)]
  /// Where to listen for the administrator if systemd passes no socket.
  package var adminListen = adminListenDefault
  /// Where the values are stored: an absolute path without doubled and trailing slashes, `.` and `..`.
  package var dataDirectory = "/var/lib/kvnode"
  /// The mount points of further disks, as patterns of fnmatch(3).
  package var diskPatterns: [String] = []
  /// Whether values are moved off the data directory once such disks exist.
  package var storesOnDisksOnly = false
  /// How long a failed disk is waited for before it is given up; nil to wait forever.
  package var diskGrace: Duration? = .seconds(30 * 60)
  /// The failures that an acknowledged write survives.
  package var durability = Durability.full
  /// Whether each request is logged.
  package var logsAccess = false
  /// The free space to preserve on the data directory's filesystem.
  package var minimumFree = DiskAmount.share(permyriad: 200)
  /// Whether and how the weekly timer compresses values.
  package var compression = Compression.no
  /// How much of the data directory's filesystem may cache values that other hosts own.
  package var cacheSize = DiskAmount.bytes(0)
  /// All nodes in order, including this one, at most 1024; empty for a single node. Names and addresses are unique.
  package var peers: [Peer] = []
  /// The `[Cluster]` section.
  package var cluster = ClusterSettings()
  /// The `[Access]` section.
  package var access = Access()
  /// The `[TLS]` section.
  package var tls = TLSSettings()
  /// The `[HTTP]` section.
  package var http = HTTPSettings()
  /// The `[S3]` section.
  package var s3 = S3Settings()
  /// The `[Limits]` section.
  package var limits = Limits()
  package var moveRate = MoveRate.automatic
  /// The file in which kvctl stores its offer for other hosts. The path is derived from that of the main configuration
  /// file.
  package var offerFile: String?
  /// Whether kvctl maintains the list of hosts, as after `kvctl init`.
  package var isManaged = false
  /// The lines of the files that have no effect.
  package var ignoredLines: [IgnoredLine] = []

  /// Whether connections from other hosts are refused because no setting says which are allowed. This protects a newly
  /// installed node until its administrator has considered network access.
  package var servesThisHostOnly: Bool { (peers.isEmpty || isListImplied) && access.isUnset }

  /// Whether `peers` lists this host although the files have no `[Peers]`.
  package private(set) var isListImplied = false

  /// This configuration with an empty peer list replaced by a list of this host alone. Disks and versions need a layout
  /// even if there is no other host.
  package var withSelfAsDefaultPeer: Configuration {
    guard peers.isEmpty else { return self }
    var configuration = self
    let port = listen.first?.port ?? 0
    let address = PeerAddress(host: .address(.v4(0x7f00_0001)), port: port == 0 ? Self.portDefault : port)
    (configuration.peers, configuration.isListImplied) = ([Peer(name: nodeName, address: address)], true)
    return configuration
  }

  /// Returns the configuration for one of the host's additional disks, whose store is in `directory`.
  package func forDisk(_ number: Int, in directory: String) -> Configuration {
    var configuration = self
    (configuration.nodeName, configuration.dataDirectory) = (MemberName.of(nodeName, disk: number), directory)
    configuration.cacheSize = .bytes(0)
    return configuration
  }

  /// Whether the node caches values that it relays repeatedly.
  package var hasCache: Bool { cacheSize != .bytes(0) && cacheSize != .share(permyriad: 0) }

  /// Returns whether the named host has weight 0 and so stores nothing. Such a host is not a member of the layout and
  /// has no vote.
  package func isRelayOnlyHost(_ name: String) -> Bool { peers.contains { $0.weight == 0 && $0.name == name } }

  /// Creates the default configuration for a node with the given name.
  package init(nodeName: String) {
    self.nodeName = nodeName
  }

  /// Parses the files of a configuration.
  ///
  /// - Parameters:
  ///     - files: Names (for messages) and contents. The main file comes first, then the drop-ins sorted by name.
  ///     - hostName: The node's name if the files set none.
  ///     - isNode: False if the caller is not a node of the cluster, so that its name need not be among the peers.
  ///     - isMember: Returns whether the node with that data directory already uses a layout agreed with other
  ///       hosts. Such a node may be missing from `[Peers]`, because it may be in the process of being removed.
  /// - Returns: The configuration, and a warning for each line that is ignored or suspect.
  /// - Throws: Every error in the files, each with what was expected.
  package static func parse(
    files: [(name: String, contents: [UInt8])], hostName: String, isNode: Bool = true,
    isMember: (_ name: String, _ dataDirectory: String) -> Bool = { _, _ in false }
  ) throws(ConfigurationError) -> (configuration: Configuration, warnings: [ConfigurationProblem]) {
    var reader = ConfigurationReader(files, hostName: hostName, isNode: isNode)
    return try reader.finish(isMember: isMember)
  }
}

/// The failures that an acknowledged write survives.
package enum Durability: String, Sendable, WordSetting {
  /// The value is on stable storage and outlives a power cut.
  case full
  /// The value is in the page cache; a crash of the machine may lose it.
  case relaxed
}

/// The compression that is applied to values once they are at rest.
package enum Compression: String, Sendable, WordSetting {
  case no
  case zstd
}
