import KVCluster
import KVCore
import KVDialect
import KVLinux
import Synchronization

/// An immutable snapshot of the configuration, the topology and the shared settings. It is a class because every
/// connection holds a reference to it.
package final class Cluster: Sendable {
  package let configuration: Configuration
  /// The members of the cluster and the slots that they own.
  package let topology: Topology
  /// The members that the configuration requests for the layout. Every heartbeat carries this for each disk.
  package let desiredMembers: DesiredMembers
  /// The CORS policy for requests from browsers.
  package let crossOrigin: CrossOrigin
  /// This host's copy of the access keys and rules that are kept in the cluster.
  package let settings: SharedSettings
  /// The permissions that result from the configuration and the shared settings together.
  package let access: Access
  /// The rules in `settings` that make writes keep versions.
  package let versionRules: [PrefixRule]
  package let followedPrefixes: FollowedPrefixes
  package let prefixQuotas: [PrefixQuota]

  /// Creates a snapshot from a validated configuration and the layout that the nodes have decided.
  package init(
    _ configuration: Configuration, layout: Layout? = nil, disk: DiskID? = nil, known: [Peer] = [],
    isAlone: Bool = false, settings: SharedSettings = SharedSettings()
  ) {
    (self.configuration, self.settings, access) = (configuration, settings, configuration.access.adding(settings))
    (crossOrigin, versionRules) = (CrossOrigin(configuration, settings), settings.versionRules)
    (desiredMembers, followedPrefixes) = (DesiredMembers(configuration), FollowedPrefixes(settings.rules))
    prefixQuotas = settings.quotas
    topology = Topology(
      nodeName: configuration.nodeName, peers: configuration.peers, digest: MD5.digest, layout: layout, ownDisk: disk,
      known: known, isStandalone: isAlone)
  }

  /// Whether requests depend on this host's copy of the settings being up to date.
  package var usesSettings: Bool { access.usesClusterTokens || !settings.isEmpty }

  /// Whether any rule removes values or versions by age, so that a wrong timestamp could cause an early removal.
  package var hasExpiry: Bool { !versionRules.isEmpty || settings.rules.contains { $0.expiry != nil } }

  /// Returns the writer to record for a write with the given access key. Returns nil while no rule keeps versions,
  /// because only versions record their writer.
  package func writer(_ tokenName: String?) -> VersionWriter? {
    versionRules.isEmpty ? nil : tokenName.map(VersionWriter.init(tokenName:))
  }

  package var limits: Limits { configuration.limits }

  /// Returns whether a host with this name may be a node of the cluster. If certificates identify the nodes, the name
  /// must be in the peer list or the layout; former membership does not count.
  package func mayBeNode(_ name: String) -> Bool {
    configuration.tls.betweenNodes != .required || configuration.peers.contains { $0.name == name }
      || topology.layout?.members.contains { $0.name == name } ?? false
  }
}

/// Holds the current `Cluster` snapshot. A reload replaces the snapshot, while a task that serves a request keeps the
/// one that it started with.
package final class CurrentCluster: Sendable {
  private let stored: Mutex<Cluster>

  package init(_ cluster: Cluster) { stored = Mutex(cluster) }

  /// The current snapshot.
  package var value: Cluster { stored.withLock { $0 } }

  /// Installs a new configuration and returns the previous one. The layout is unchanged.
  package func replace(by configuration: Configuration) -> Configuration {
    stored.withLock { stored in
      let old = stored
      stored = Cluster(
        configuration, layout: old.topology.layout, disk: old.topology.ownDisk,
        known: old.topology.peers + old.topology.unlistedPeers, isAlone: old.topology.isStandalone,
        settings: old.settings)
      return old.configuration
    }
  }

  /// Installs new access keys and rules.
  package func install(_ settings: SharedSettings) {
    stored.withLock { stored in
      let topology = stored.topology
      stored = Cluster(
        stored.configuration, layout: topology.layout, disk: topology.ownDisk,
        known: topology.peers + topology.unlistedPeers,
        isAlone: topology.isStandalone, settings: settings)
    }
  }

  /// Makes the node serve every key, regardless of its peer list, until there is a layout.
  func enterStandaloneMode() {
    stored.withLock { stored in
      let old = stored
      guard old.topology.layout == nil, !old.topology.isStandalone else { return }
      stored = Cluster(old.configuration, known: old.topology.unlistedPeers, isAlone: true, settings: old.settings)
    }
  }

  /// Installs a new layout.
  package func install(_ layout: Layout, disk: DiskID, known: [Peer]) {
    stored.withLock { $0 = Cluster($0.configuration, layout: layout, disk: disk, known: known, settings: $0.settings) }
  }
}
