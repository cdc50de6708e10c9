import KVCluster
import KVCore
import KVReplica
import KVStore

/// Files whose keys have a value already, which cannot be read. The file takes its place if it has the bytes that were stored.
extension Intake {
  /// Stores the value again if the cluster has the same one in parts, and one of them is missing.
  func complete(
    _ key: Key, from value: borrowing StoredValue, _ checksum: ValueChecksum
  ) async throws(ExchangeError) -> Outcome {
    switch await values.examine(key) {
    case .complete: return .taken
    case .unanswered: return .obstructed("not all hosts with parts of '\(key)' answer")
    case .incomplete: return try await replace(key, by: value, if: [Preconditions(holding: checksum)])
    }
  }

  /// Stores the value in place of a damaged file, if that was recorded with the same checksum.
  func mend(
    _ key: Key, from value: borrowing StoredValue, _ checksum: ValueChecksum
  ) async throws(ExchangeError) -> Outcome {
    // Asked first, so that they name no later value than the one that is compared.
    let isLost = await values.singleFiles.conditionsIfLost(key)
    guard let held = await recorded(key) else { return .obstructed("'\(key)' cannot be read in the cluster") }
    guard held.descriptor.checksum == checksum else { return .refused(.isOccupiedByDamage) }
    return try await replace(key, by: value, if: isLost)
  }

  private func replace(
    _ key: Key, by value: borrowing StoredValue, if conditions: [Preconditions]
  ) async throws(ExchangeError) -> Outcome {
    try await put(key, value, if: conditions) ?? .obstructed("'\(key)' cannot be read, or was written just now")
  }

  /// What the key's owners have recorded of its value. That outlasts the bytes.
  private func recorded(_ key: Key) async -> AcceptedVersion? {
    let (cluster, coordinator) = (current.value, values.singleFiles.shared.coordinator)
    guard let layout = cluster.topology.layout else { return try? await coordinator.store.records.held(key) }
    guard case .chosen(let held, _, _)? = try? await coordinator.read(key, layout, cluster) else { return nil }
    return held
  }
}
