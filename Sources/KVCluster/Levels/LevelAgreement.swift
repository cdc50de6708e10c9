import KVCore

/// The rules by which a cluster moves to the level of a new release, in two steps.
///
/// 1. Once all hosts run the release, each records the level in its store, which the previous release then refuses.
/// 2. Once all hosts have done that, none can run the previous release again, and the level takes effect.
///
/// Both steps are permanent, so a host that restarts while others are down still knows the cluster's level.
package struct LevelAgreement: Sendable {
  /// The last heartbeat of another host.
  package struct Report: Equatable, Sendable {
    package let levels: HostLevels
    /// The cluster that the host belonged to; nil if it had no layout.
    package let cluster: ClusterID?

    package init(_ levels: HostLevels, cluster: ClusterID?) { (self.levels, self.cluster) = (levels, cluster) }
  }

  private let own: Report
  private let others: [Report?]
  private let hearsAllHosts: Bool

  /// `others` has an entry for each host with which this one exchanges heartbeats, which is nil until that host has been
  /// heard. `hearsAllHosts` is false for a host that only relays, since such hosts do not contact each other.
  package init(own: Report, others: [Report?], hearsAllHosts: Bool) {
    (self.own, self.others, self.hearsAllHosts) = (own, others, hearsAllHosts)
  }

  /// The levels that this host should have recorded by now.
  package var dueRecord: LevelRecord {
    let (level, record) = (own.levels.supported, own.levels.record)
    guard level > .previous else { return record }
    if isInForce(level) { return LevelRecord(store: level, cluster: level) }
    let isSupportedByAll = others.allSatisfy { $0?.levels.supported ?? .unstated >= level }
    return isSupportedByAll ? record.merged(with: LevelRecord(store: level)) : record
  }

  private func isInForce(_ level: ProtocolLevel) -> Bool {
    // A host without a layout may yet join a cluster that has the previous level.
    guard let cluster = own.cluster else { return false }
    let isKnownToMember = others.contains { $0?.cluster == cluster && $0?.levels.record.cluster ?? .unstated >= level }
    let isRecordedByAll = others.allSatisfy { $0?.levels.record.store ?? .unstated >= level }
    return isKnownToMember || hearsAllHosts && isRecordedByAll
  }
}
