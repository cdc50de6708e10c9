import KVCluster
import KVCore
import KVHTTP
import KVReplica

extension ValueService {
  /// Returns preconditions, to be tried in turn, under which a write replaces the key's value only if no intact copy is
  /// left. With several copies the result is empty unless all owners have responded, because the last intact copy may
  /// be on a host that is down.
  func conditionsIfLost(_ key: Key) async -> [Preconditions] {
    let held = await replicated.coordinator.acceptors.versionsAtAllOwners(of: key)?.compactMap(\.self) ?? []
    let values = held.filter { $0.registerValue.kind == .value }
    let lost = values.contains(where: \.hasBytes) ? nil : values.max { $0.ballot < $1.ballot }?.registerValue
    // Owners that vote compare the blob ID, and do not know that the blob is damaged.
    let byVersion = lost.map { Preconditions(holding: $0.checksum, version: $0.blob) }
    // A sole owner treats a damaged file as older than any date.
    let byAge = try? Preconditions(["If-Unmodified-Since": "Thu, 01 Jan 1970 00:00:00 GMT"], now: .now)
    let hasCopies = current.value.topology.layout?.isReplicated == true
    return [hasCopies ? nil : byAge, byVersion].compactMap(\.self)
  }
}
