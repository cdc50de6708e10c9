import KVCore
import KVReplica

/// A cache of the parts that one survey has found in old versions. Without the cache, all newer versions of a key would
/// be read again for each of its uploads.
///
/// Only positive results are cached, which at worst keeps a part until the next survey. The absence of a part from the
/// lists is always established by a fresh read.
struct ListedParts {
  private static let countMax = 200_000

  /// A part that an old version of the key lists.
  private struct Entry: Hashable {
    let key: Key
    let part: PartName
  }

  private var oldVersionEntries: Set<Entry> = []

  /// Returns the parts that some version of the key lists. A part maps to true if only old versions list it.
  mutating func find(_ parts: [PartName], in key: Key, _ values: LargeValues) async throws(ExchangeError)
    -> [PartName: Bool]
  {
    var (found, missing) = ([PartName: Bool](), Set<PartName>())
    for part in parts {
      if oldVersionEntries.contains(Entry(key: key, part: part)) { found[part] = true } else { missing.insert(part) }
    }
    if missing.isEmpty { return found }
    var current: Set<PartName> = []
    _ = try await values.hasList(key) { list, isOldVersion in
      if !isOldVersion { current = Set(list.parts.map(\.name)) }
      for part in list.parts.map(\.name) {
        if missing.remove(part) != nil { found[part] = isOldVersion }
        // The current version may already have been saved as an old version too.
        guard isOldVersion, oldVersionEntries.count < Self.countMax, !current.contains(part) else { continue }
        oldVersionEntries.insert(Entry(key: key, part: part))
      }
      return missing.isEmpty
    }
    return found
  }
}
