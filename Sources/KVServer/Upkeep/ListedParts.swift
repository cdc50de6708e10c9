import KVCore
import KVReplica

/// The parts that one survey has found in old versions. Without it, each upload of a key would have all newer versions read again.
///
/// Only what is listed is remembered, which at worst keeps a part for one more survey. That a part is not listed is always read afresh.
struct ListedParts {
  private static let countMax = 200_000

  private struct Entry: Hashable {
    let key: Key
    let part: PartName
  }

  private var old: Set<Entry> = []

  /// Those of the parts that a version of the key lists, and for each whether only old versions do.
  mutating func find(_ parts: [PartName], in key: Key, _ values: LargeValues) async throws(ExchangeError)
    -> [PartName: Bool]
  {
    var (found, missing) = ([PartName: Bool](), Set<PartName>())
    for part in parts {
      if old.contains(Entry(key: key, part: part)) { found[part] = true } else { missing.insert(part) }
    }
    if missing.isEmpty { return found }
    var current: Set<PartName> = []
    _ = try await values.hasList(key) { list, isOldVersion in
      if !isOldVersion { current = Set(list.parts.map(\.name)) }
      for part in list.parts.map(\.name) {
        if missing.remove(part) != nil { found[part] = isOldVersion }
        // The current version may have been kept already.
        guard isOldVersion, old.count < Self.countMax, !current.contains(part) else { continue }
        old.insert(Entry(key: key, part: part))
      }
      return missing.isEmpty
    }
    return found
  }
}
