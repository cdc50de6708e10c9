import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that compares the configuration's files with the configuration in force, and reports a difference in the
/// status.
///
/// The package starts the node before its administrator has listed the hosts, so `systemctl start` then has no effect.
/// A node that has never had peers therefore reloads by itself once its files are valid and list other hosts.
struct ConfigurationWatch: Worker {
  /// The state of the files, and how many reloads preceded it.
  private struct Observation: Equatable {
    let files: [String: File.Status]
    let generation: Int
  }

  private let files: ConfigurationFiles
  private let current: CurrentCluster
  private let record: ConfigurationRecord
  private let logger: Logger
  private let requestReload: @Sendable () -> Void
  private var lastObservation: Observation?
  private var lastComparedObservation: Observation?
  private var hasHadPeers = false

  init(
    _ files: ConfigurationFiles, _ current: CurrentCluster, _ record: ConfigurationRecord, _ logger: Logger,
    requestReload: @escaping @Sendable () -> Void
  ) {
    (self.files, self.current, self.record, self.logger) = (files, current, record, logger)
    self.requestReload = requestReload
  }

  var pace: Duration { lastObservation != lastComparedObservation ? .milliseconds(250) : .seconds(hasHadPeers ? 5 : 1) }

  mutating func begin() async { await step() }

  mutating func step() async {
    // The generation is read first, so that a reload in between makes the comparison count as outdated.
    let (generation, cluster) = (record.generation, current.value)
    hasHadPeers = hasHadPeers || Self.hasPeers(cluster)
    let observation = Observation(files: files.statuses(for: cluster.configuration), generation: generation)
    // A file that is still being written could be valid and yet lack hosts.
    guard exchange(&lastObservation, with: observation) == observation, observation != lastComparedObservation else {
      return
    }
    lastComparedObservation = observation
    record.recordChange(compare(with: cluster.configuration), since: generation)
  }

  /// Returns the difference that remains to be reported, if any.
  private func compare(with loaded: Configuration) -> ConfigurationRecord.Change? {
    let found: Configuration
    do throws(ConfigurationError) { found = try HostConfiguration(files, isNode: true).configuration } catch {
      logger.warning("the configuration's files have changed, and cannot be used: \(error)")
      return .invalid
    }
    guard found != loaded, found.withSelfAsDefaultPeer != loaded else { return nil }
    guard found.dataDirectory == loaded.dataDirectory else { return .needsRestart }
    guard !hasHadPeers, found.peers.count > 1 else { return .needsReload }
    logger.notice("the configuration lists other hosts now, and is loaded")
    requestReload()
    return nil
  }

  private static func hasPeers(_ cluster: Cluster) -> Bool {
    let configuration = cluster.configuration
    return !configuration.peers.isEmpty && !configuration.isListImplied
      || cluster.topology.layout?.members.contains { $0.host != configuration.nodeName } == true
  }
}
