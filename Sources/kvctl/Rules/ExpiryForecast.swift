import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// Counts how many of the values imported by `kvctl adopt` would expire. The values keep their old times, so some may
/// expire immediately.
struct ExpiryForecast {
  private let rules: [PrefixRule]
  private let now = HTTPDate.now
  private var coveredCount = 0
  private var overdueCount = 0

  /// Reads the host's copy of the rules. Returns nil if no key with the prefix can expire, or if the copy is
  /// unreadable, which the node reports itself.
  init?(dataDirectory path: String, prefix: [UInt8]) {
    guard let file = try? SettingsCopyFile(in: Directory(path: path)) else { return nil }
    rules = file.version.settings.rules.filter { $0.overlaps(prefix) }
    guard rules.contains(where: { $0.expiry?.moment != nil }) else { return nil }
  }

  mutating func add(_ key: [UInt8], byteCount: Int, storedAtNanoseconds: Int64) {
    // A version gets the time of its creation, not the file's time.
    let storedAt = VersionPolicy(of: key, rules).isOff ? HTTPDate(nanosecondsSince1970: storedAtNanoseconds) : now
    let expiries = rules.filter { key.starts(with: $0.prefix) }.compactMap(\.expiry).filter(\.tags.isEmpty)
    guard let end = expiries.compactMap({ $0.expirationDate(ofBytes: byteCount, storedAt: storedAt) }).min() else {
      return
    }
    coveredCount += 1
    if end <= now { overdueCount += 1 }
  }

  var warning: String? {
    guard coveredCount > 0 else { return nil }
    let overdue = overdueCount > 0 ? ", \(overdueCount) at once because they keep their old times" : ""
    return "an expiry will delete \(coveredCount) of these values\(overdue) (kvctl rule list)"
  }
}
