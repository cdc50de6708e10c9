import KVCluster
import KVCore
import KVDialect
import KVLinux
import Synchronization

/// The configuration in force, and the cluster as it describes it. Each connection holds it, so it is shared.
package final class Cluster: Sendable {
  /// The configuration.
  package let configuration: Configuration
  /// Who is in the cluster, and who owns what.
  package let topology: Topology
  /// What the configuration asks of the layout. Every greeting says it for each disk.
  package let desiredMembers: DesiredMembers
  /// What browsers may do here.
  package let crossOrigin: CrossOrigin
  /// This host's copy of the access keys and rules that are kept in the cluster.
  package let settings: SharedSettings
  /// Who may do what, by the configuration and those together.
  package let access: Access
  /// Those of the settings' rules that make writes keep versions.
  package let versionRules: [PrefixRule]
  package let followed: FollowedPrefixes
  package let sizes: [PrefixSize]

  /// The view of a configuration that has been checked, and of the layout that the nodes have decided on.
  package init(
    _ configuration: Configuration, layout: Layout? = nil, disk: DiskID? = nil, known: [Peer] = [],
    isAlone: Bool = false, settings: SharedSettings = SharedSettings()
  ) {
    (self.configuration, self.settings, access) = (configuration, settings, configuration.access.adding(settings))
    (crossOrigin, versionRules) = (CrossOrigin(configuration, settings), settings.versionRules)
    (desiredMembers, followed) = (DesiredMembers(configuration), FollowedPrefixes(settings.rules))
    sizes = settings.sizes
    topology = Topology(
      nodeName: configuration.nodeName, peers: configuration.peers, digest: MD5.digest, layout: layout, ownDisk: disk,
      known: known, isAlone: isAlone)
  }

  /// Whether it matters that this host's copy of the settings is the latest.
  package var usesSettings: Bool { access.usesClusterTokens || !settings.isEmpty }

  /// Whether a wrong time of a value could have it removed early.
  package var hasExpiry: Bool { !versionRules.isEmpty || settings.rules.contains { $0.expiry != nil } }

  /// What a write of that access key records. Nil while no rule keeps versions: hosts of earlier releases would refuse it.
  package func writer(_ tokenName: String?) -> VersionWriter? {
    versionRules.isEmpty ? nil : tokenName.map(VersionWriter.init(tokenName:))
  }

  /// The limits in force.
  package var limits: Limits { configuration.limits }

  /// Whether a host of that name may be one of the nodes. Where certificates tell who they are, one that neither the list nor
  /// the layout has is none, whatever it was before.
  package func mayBeNode(_ name: String) -> Bool {
    configuration.tls.betweenNodes != .required || configuration.peers.contains { $0.name == name }
      || topology.layout?.members.contains { $0.name == name } ?? false
  }
}

/// The cluster as it is now: a reload puts another in its place, and a task that serves a request keeps the one it began with.
package final class CurrentCluster: Sendable {
  private let stored: Mutex<Cluster>

  package init(_ cluster: Cluster) { stored = Mutex(cluster) }

  /// The cluster as it is configured now.
  package var value: Cluster { stored.withLock { $0 } }

  /// Takes up another configuration and returns the old one. The layout stays.
  package func replace(by configuration: Configuration) -> Configuration {
    stored.withLock { stored in
      let old = stored
      stored = Cluster(
        configuration, layout: old.topology.layout, disk: old.topology.ownDisk,
        known: old.topology.peers + old.topology.others, isAlone: old.topology.isAlone, settings: old.settings)
      return old.configuration
    }
  }

  /// Uses other access keys and rules from now on.
  package func take(_ settings: SharedSettings) {
    stored.withLock { stored in
      let topology = stored.topology
      stored = Cluster(
        stored.configuration, layout: topology.layout, disk: topology.ownDisk, known: topology.peers + topology.others,
        isAlone: topology.isAlone, settings: settings)
    }
  }

  /// Until there is a layout, the node answers for every key, whatever its peer list says.
  func standAlone() {
    stored.withLock { stored in
      let old = stored
      guard old.topology.layout == nil, !old.topology.isAlone else { return }
      stored = Cluster(old.configuration, known: old.topology.others, isAlone: true, settings: old.settings)
    }
  }

  /// Adopts another layout.
  package func take(_ layout: Layout, disk: DiskID, known: [Peer]) {
    stored.withLock { $0 = Cluster($0.configuration, layout: layout, disk: disk, known: known, settings: $0.settings) }
  }
}
