import KVCluster
import KVCore
import KVLinux
import Logging
import Synchronization

/// This host's knowledge of the cluster's level, and of the levels that the other hosts have stated.
///
/// A host is *outdated* if its level is below the cluster's. Only heartbeats and the status are exchanged with it.
package final class ClusterLevel: Sendable {
  /// How long a host counts as outdated after its last heartbeat.
  private static let outdatedLifetime = Duration.seconds(30)

  private struct State {
    var own: HostLevels
    var reports: [String: LevelAgreement.Report] = [:]
    /// When each host that is not known to have stopped was last heard.
    var heardAt: [String: Instant] = [:]

    func isOutdated(_ host: String, at now: Instant) -> Bool {
      guard let report = reports[host], let heardAt = heardAt[host] else { return false }
      return report.levels.supported < own.record.requiredOfPeers && now.since(heardAt) < ClusterLevel.outdatedLifetime
    }

    var outdatedHosts: [String] { heardAt.keys.filter { isOutdated($0, at: .now) }.sorted() }
  }

  /// Signalled when this host or another one has stated different levels.
  package let changes = Event()
  private let state: Mutex<State>
  /// False only if no host is outdated. This is an atomic because every request reads it.
  private let mayHaveOutdatedHosts = Atomic(false)
  private let logger: Logger?

  package init(_ own: HostLevels = HostLevels(), logger: Logger? = nil) {
    state = Mutex(State(own: own))
    self.logger = logger
  }

  // MARK: The level in force

  /// This host's levels, as its heartbeats state them.
  package var own: HostLevels { state.withLock { $0.own } }

  /// Returns the level whose stored forms and messages may be used. A host that serves alone depends on no other.
  package func inForce(_ topology: Topology) -> ProtocolLevel {
    let record = own.record
    return topology.isStandalone ? max(record.store, .previous) : record.requiredOfPeers
  }

  /// Throws unless this release's level is in force. A request that needs the level must call this before it changes
  /// anything, so that it is never carried out in part.
  package func require(for subject: String, _ topology: Topology) throws(Failure) {
    guard inForce(topology) < .current else { return }
    let reason = "this needs release \(Version.current) on all hosts (kvctl status); nothing was done"
    throw Failure(.unavailable, "\(subject): \(reason)", outcome: WriteOutcome.none)
  }

  /// Returns the levels that the data directory should have recorded by now, and forgets the hosts that have left.
  package func dueRecord(_ topology: Topology) -> LevelRecord {
    let hosts = Set(topology.otherPeers.map(\.name) + (topology.layout?.members.map(\.host) ?? []))
      .subtracting([topology.hostName])
    let isRelayOnly = topology.peer(named: topology.hostName)?.weight == 0 && topology.ownMember == nil
    let heard = isRelayOnly ? Set(topology.otherStoringPeers.map(\.name)) : hosts
    return update { state in
      state.reports = state.reports.filter { hosts.contains($0.key) }
      state.heardAt = state.heardAt.filter { hosts.contains($0.key) }
      return LevelAgreement(
        own: LevelAgreement.Report(state.own, cluster: topology.layout?.cluster),
        others: heard.map { state.reports[$0] }, hearsAllHosts: !isRelayOnly
      ).dueRecord
    }
  }

  /// Adopts the levels that have become durable in the data directory.
  package func noteRecorded(_ record: LevelRecord) {
    let earlier = update { exchange(&$0.own.record, with: record) }
    guard earlier != record else { return }
    if earlier.cluster < record.cluster {
      logger?.info("all hosts run this release, and its level is in force", metadata: ["level": "\(record.cluster)"])
    }
    changes.signal()
  }

  // MARK: Other hosts

  /// Records the levels in a host's heartbeat.
  func note(_ report: LevelAgreement.Report, of host: String) {
    let (isNews, isNewlyOutdated) = update { state in
      let wasOutdated = state.isOutdated(host, at: .now)
      state.heardAt[host] = .now
      let isNews = state.reports.updateValue(report, forKey: host) != report
      return (isNews, !wasOutdated && state.isOutdated(host, at: .now))
    }
    if isNewlyOutdated { logger?.error("\(problem(about: [host]).line)", metadata: ["peer": "\(host)"]) }
    if isNews { changes.signal() }
  }

  /// Records that a host has not answered a heartbeat. It may have been stopped for its upgrade.
  func noteSilence(of host: String) { update { $0.heardAt[host] = nil } }

  /// Returns why nothing is exchanged with a host, or nil unless that host is outdated.
  package func reasonToRefuse(_ host: String) -> String? {
    guard mayHaveOutdatedHosts.load(ordering: .relaxed), state.withLock({ $0.isOutdated(host, at: .now) }) else {
      return nil
    }
    return problem(about: [host]).line
  }

  /// The reason why this host must change nothing, or nil. That holds beside an outdated host until the cluster has this
  /// release's level, because the other hosts may be outdated too, and still serve.
  var reasonToPause: String? {
    guard mayHaveOutdatedHosts.load(ordering: .relaxed), case let own = own, own.record.cluster < own.supported else {
      return nil
    }
    return problem?.line
  }

  /// Returns why this host serves no keys, or nil. A host that has always served alone shares no data, and continues.
  package func reasonNotServing(_ topology: Topology) -> String? { topology.isStandalone ? nil : reasonToPause }

  /// The problem to report while any host is outdated.
  package var problem: Problem? {
    let hosts = state.withLock { $0.outdatedHosts }
    return hosts.isEmpty ? nil : problem(about: hosts)
  }

  private func problem(about hosts: [String]) -> Problem {
    let release = own.record.cluster > .previous ? Version.current : Version.previous
    return Problem(.hostOutdated, "\(hosts.listed) \(hosts.count == 1 ? "runs" : "run") a release before \(release)")
  }

  @discardableResult
  private func update<Result: Sendable>(_ change: (inout State) -> Result) -> Result {
    state.withLock { state in
      let result = change(&state)
      let required = state.own.record.requiredOfPeers
      mayHaveOutdatedHosts.store(state.reports.values.contains { $0.levels.supported < required }, ordering: .relaxed)
      return result
    }
  }
}
