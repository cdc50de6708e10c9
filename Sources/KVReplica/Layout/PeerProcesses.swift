import KVCluster

extension PeerReports {
  /// The processes that were heard of last. They change if a host restarts.
  package var processes: Set<UInt64> { Set(all.map(\.hello.process)) }
}
