import KVCluster
import KVCore
import KVHTTP
import KVReplica

extension ValueService {
  /// The conditions for a change that may replace only a value of which no intact copy is left, to be tried in turn. With several
  /// copies there is none unless all owners have answered: the last intact copy may be on a host that is down.
  func conditionsIfLost(_ key: Key) async -> [Preconditions] {
    let held = await shared.coordinator.acceptors.holdings(of: key)?.compactMap(\.self) ?? []
    let values = held.filter { $0.descriptor.kind == .value }
    let lost = values.contains(where: \.hasBytes) ? nil : values.max { $0.ballot < $1.ballot }?.descriptor
    // Owners that vote know the version, and not that it is damaged.
    let byVersion = lost.map { Preconditions(holding: $0.checksum, version: $0.upload) }
    // A sole owner takes a damaged file for older than all others.
    let byAge = try? Preconditions(["If-Unmodified-Since": "Thu, 01 Jan 1970 00:00:00 GMT"], now: .now)
    let hasCopies = current.value.topology.layout?.hasCopies == true
    return [hasCopies ? nil : byAge, byVersion].compactMap(\.self)
  }
}
