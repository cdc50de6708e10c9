import KVCluster
import KVCore
import KVReplica
import KVStore

/// Intake of files whose key already has a value in the cluster that cannot be read. The file replaces that value if it
/// has the bytes that were originally stored.
extension Intake {
  /// Stores the value again if the cluster has the same value in parts and one of those parts is missing.
  func complete(
    _ key: Key, from value: borrowing StoredValue, _ checksum: ValueChecksum
  ) async throws(ExchangeError) -> Outcome {
    switch await values.examine(key) {
    case .complete: return .imported
    case .inconclusive: return .obstructed("not all hosts with parts of '\(key)' answer")
    case .incomplete: return try await replace(key, by: value, if: [Preconditions(holding: checksum)])
    }
  }

  /// Stores the value in place of a damaged file, if that was recorded with the same checksum.
  func repair(
    _ key: Key, from value: borrowing StoredValue, _ checksum: ValueChecksum
  ) async throws(ExchangeError) -> Outcome {
    // The conditions are fetched first, so that they cannot match a newer value than the one that is compared below.
    let isLost = await values.singleFiles.conditionsIfLost(key)
    guard let held = await recordedMetadata(key) else { return .obstructed("'\(key)' cannot be read in the cluster") }
    guard held.registerValue.checksum == checksum else { return .refused(.isOccupiedByDamage) }
    return try await replace(key, by: value, if: isLost)
  }

  private func replace(
    _ key: Key, by value: borrowing StoredValue, if conditions: [Preconditions]
  ) async throws(ExchangeError) -> Outcome {
    try await put(key, value, if: conditions) ?? .obstructed("'\(key)' cannot be read, or was written just now")
  }

  /// Returns the metadata that the key's owners have recorded for its value, which survives the loss of the value's
  /// bytes.
  private func recordedMetadata(_ key: Key) async -> AcceptedValue? {
    let (cluster, coordinator) = (current.value, values.singleFiles.replicated.coordinator)
    guard let layout = cluster.topology.layout else { return try? await coordinator.store.records.acceptedValue(key) }
    guard case .chosen(let held, _, _)? = try? await coordinator.read(key, layout, cluster) else { return nil }
    return held
  }
}
