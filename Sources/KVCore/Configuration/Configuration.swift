import KVHTTP

/// The configuration of a node: `/etc/kvnode.conf` and its drop-ins, read and checked.
package struct Configuration: Sendable, Equatable {
  /// The port for clients and peers where nothing else is said.
  package static let portDefault: UInt16 = PeerAddress.portDefault
  /// Where the admin port is where nothing else is said.
  package static let adminListenDefault = ListenAddress.address(.v4(0x7f00_0001), port: 7777)

  /// This node's name, see `NodeName`; one of the peers' unless there are none.
  package var nodeName: String
  /// Where to listen for clients and peers if systemd passes no socket. Empty only where the files say `Listen=` and
  /// nothing after it: then there is no such place.
  package var listen: [ListenAddress] = [.port(portDefault)]
  /// Where to listen for the administrator if systemd passes no socket.
  package var adminListen = adminListenDefault
  /// Where the values are stored: an absolute path without doubled and trailing slashes, `.` and `..`.
  package var dataDirectory = "/var/lib/kvnode"
  /// The mount points of further disks, as patterns of fnmatch(3).
  package var diskPatterns: [String] = []
  /// Whether the data directory gives up its values once there are such disks.
  package var storesOnDisksOnly = false
  /// After how long a failed disk is given up; nil for never.
  package var diskGrace: Duration? = .seconds(30 * 60)
  /// What an acknowledged write has survived.
  package var durability = Durability.full
  /// Whether each request is logged.
  package var logsAccess = false
  /// What stays free of the data directory's filesystem.
  package var minimumFree = DiskAmount.share(permyriad: 200)
  /// Whether the weekly timer packs values.
  package var compression = Compression.no
  /// How much of that filesystem may hold copies of values that other hosts own.
  package var cacheSize = DiskAmount.bytes(0)
  /// All nodes in order, this one included, at most 1024; empty for a single node. Names and addresses differ.
  package var peers: [Peer] = []
  /// What all nodes are to agree on besides.
  package var cluster = ClusterSettings()
  /// Who may connect.
  package var access = Access()
  /// How connections are encrypted.
  package var tls = TLSSettings()
  /// What browsers may do.
  package var http = HTTPSettings()
  /// What clients of S3 find.
  package var s3 = S3Settings()
  /// How much, and how long, the node puts up with.
  package var limits = Limits()
  package var moveRate = MoveRate.automatic
  /// Where kvctl leaves what it offers to other hosts. It follows from the name of the main file.
  package var offerFile: String?
  /// Whether kvctl maintains the list of hosts, as after `kvctl init`.
  package var isManaged = false
  /// The lines of the files that have no effect.
  package var ignoredLines: [IgnoredLine] = []

  /// Whether other hosts are refused, because nothing says which of them may come: a node fresh from its package is on a
  /// network that its administrator has not thought about yet.
  package var servesThisHostOnly: Bool { (peers.isEmpty || isListImplied) && access.isUnset }

  /// Whether `peers` has this host although the files have no `[Peers]`.
  package private(set) var isListImplied = false

  /// The same with a list of this host alone, if there is none: its disks or versions need a layout even if there is no other host.
  package var listingItself: Configuration {
    guard peers.isEmpty else { return self }
    var configuration = self
    let port = listen.first?.port ?? 0
    let address = PeerAddress(host: .address(.v4(0x7f00_0001)), port: port == 0 ? Self.portDefault : port)
    (configuration.peers, configuration.isListImplied) = ([Peer(name: nodeName, address: address)], true)
    return configuration
  }

  /// What holds for one of the host's further disks, whose store is that directory.
  package func ofDisk(_ number: Int, in directory: String) -> Configuration {
    var configuration = self
    (configuration.nodeName, configuration.dataDirectory) = (MemberName.of(nodeName, disk: number), directory)
    configuration.cacheSize = .bytes(0)
    return configuration
  }

  /// Whether the node keeps what it relays again and again.
  package var hasCache: Bool { cacheSize != .bytes(0) && cacheSize != .share(permyriad: 0) }

  /// Whether the list has that host store nothing. Such a host is no member of the layout, and has no vote.
  package func onlyRelays(_ name: String) -> Bool { peers.contains { $0.weight == 0 && $0.name == name } }

  /// The defaults, for a node of this name.
  package init(nodeName: String) {
    self.nodeName = nodeName
  }

  /// Reads the files of a configuration.
  ///
  /// - Parameters:
  ///   - files: Names, for messages, and contents; the main file first, then the drop-ins in the order of their names.
  ///   - hostName: The node's name where the files give none.
  ///   - isNode: False for a reader that is no node of the cluster: its name need not be among the peers.
  ///   - caseSensitive: The sections in which names count only in their documented case, as in earlier releases.
  ///   - isMember: Whether the node of a data directory uses what others have decided with it: then the list may have
  ///     been made to let it go.
  /// - Returns: The configuration, and a warning for each line that is ignored or suspect.
  /// - Throws: Every error in the files, each with what was expected.
  package static func parse(
    files: [(name: String, contents: [UInt8])], hostName: String, isNode: Bool = true,
    caseSensitive: Set<String> = [], isMember: (_ name: String, _ dataDirectory: String) -> Bool = { _, _ in false }
  ) throws(ConfigurationError) -> (configuration: Configuration, warnings: [ConfigurationProblem]) {
    var reader = ConfigurationReader(files, hostName: hostName, isNode: isNode, caseSensitive: caseSensitive)
    return try reader.finish(isMember: isMember)
  }

  /// What earlier releases, which knew each name in one case only, made of the files; and the sections in which they ignored
  /// lines for that reason. Nothing is checked.
  package static func caseSensitiveReading(
    of files: [(name: String, contents: [UInt8])], hostName: String
  ) -> (nodeName: String, dataDirectory: String, sections: [String]) {
    let reader = ConfigurationReader(
      files, hostName: hostName, isNode: false, caseSensitive: Set(SettingNames.sections))
    let sections = SettingNames.sections.filter(reader.sectionsInOtherCase.contains)
    return (reader.configuration.nodeName, reader.configuration.dataDirectory, sections)
  }
}

/// What an acknowledged write has survived.
package enum Durability: String, Sendable, WordSetting {
  /// The value is on stable storage and outlives a power cut.
  case full
  /// The value is in the page cache; a crash of the machine may lose it.
  case relaxed
}

/// How values are packed once they have come to rest.
package enum Compression: String, Sendable, WordSetting {
  case no
  case zstd
}
