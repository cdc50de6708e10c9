import KVCore
import KVFollow
import KVHTTP
import KVLinux
import Synchronization

/// Another S3 store, in memory. Keys of the bucket with versions have them there too.
final class ModelSource: Sendable {
  struct Version: Equatable, Sendable {
    let listed: SourceVersion
    /// Nil for a marker.
    let value: Int?
    let lock: VersionLock
    /// It rises with every change, as a ballot does.
    var stamp: Int
    /// Its one tag.
    var label: Int?

    /// As `Kvnode-S3` has it.
    var tagsText: String { label.map { "&*label=\($0)" } ?? "" }
  }

  private struct State {
    /// Oldest first.
    var histories: [String: [Version]] = [:]
    var count = 0
    var hidesKeys = false
    var afterListing: (@Sendable () -> Void)?
  }

  /// In 2001, long before any clock of the simulation.
  private static let firstMilliseconds: Int64 = 1_000_000_000_000

  private let state = Mutex(State())

  /// Whether listings lack all keys.
  var hidesKeys: Bool {
    get { state.withLock { $0.hidesKeys } }
    set { state.withLock { $0.hidesKeys = newValue } }
  }

  func history(of key: String) -> [Version] { state.withLock { $0.histories[key] ?? [] } }

  /// Stores a new value, or deletes the key. Every third value has a retention that is over.
  func write(_ key: String, isDeletion: Bool = false, isNull: Bool = false) {
    state.withLock { state in
      state.count += 1
      let (value, hasVersions) = (isDeletion ? nil : state.count, key.hasPrefix("\(VersionedKey.bucket)/"))
      let (bytes, time) = (value.map(Values.bytes), Self.firstMilliseconds + 417 * Int64(state.count))
      let fingerprint = Fingerprint(
        storedAtMilliseconds: time, byteCount: bytes?.count ?? 0, entityTag: value.map { "tag-\($0)" })
      let listed = SourceVersion(
        key: Array(key.utf8), id: isNull ? "null" : hasVersions ? "\(state.count)" : nil, fingerprint, isCurrent: false)
      let isLocked = hasVersions && !isDeletion && state.count % 3 == 0
      let version = Version(
        listed: listed, value: value, lock: VersionLock(isLocked ? .init(.compliance, untilMilliseconds: time) : nil),
        stamp: state.count)
      state.histories[key] = hasVersions ? state.histories[key, default: []] + [version] : isDeletion ? [] : [version]
    }
  }

  /// All that it has. Setting it is a restore.
  var histories: [String: [Version]] {
    get { state.withLock { $0.histories } }
    set { state.withLock { ($0.histories, $0.count) = (newValue, $0.count + 1) } }
  }

  var changeCount: Int { state.withLock { $0.count } }

  /// Gives the current value another tag, which keeps its time and its ETag.
  func relabel(_ key: String) {
    state.withLock { state in
      guard var version = state.histories[key]?.last, version.value != nil else { return }
      state.count += 1
      (version.stamp, version.label) = (state.count, state.count)
      state.histories[key] = state.histories[key, default: []].dropLast() + [version]
    }
  }

  /// Has that done once, right after the next listing of slots with keys.
  func afterNextListing(_ change: @escaping @Sendable () -> Void) { state.withLock { $0.afterListing = change } }

  func noteListing() { state.withLock { $0.afterListing.take() }?() }

  /// Removes the current version for good.
  func removeNewest(of key: String) { histories[key] = history(of: key).dropLast() }
}
