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
    /// Whether the source permanently refuses to deliver the value, as it does for an archived one.
    var isRefused = false

    /// As `Kvnode-S3` has it.
    var tagsText: String { label.map { "&*label=\($0)" } ?? "" }
  }

  private struct State {
    /// Oldest first.
    var histories: [String: [Version]] = [:]
    var count = 0
    var hidesKeys = false
    var hasVersioning = true
    var omittedKeys: Set<String> = []
    var failingValue: Int?
    var cluster = "first"
    var restoredAtMilliseconds: Int64?
    var afterListing: (@Sendable () -> Void)?
    var afterIdentityCheck: (@Sendable () -> Void)?

    var nowMilliseconds: Int64 { ModelSource.firstMilliseconds + 417 * Int64(count) }
  }

  /// In 2001, long before any clock of the simulation.
  private static let firstMilliseconds: Int64 = 1_000_000_000_000

  private let state = Mutex(State())

  /// Whether listings lack all keys.
  var hidesKeys: Bool {
    get { state.withLock { $0.hidesKeys } }
    set { state.withLock { $0.hidesKeys = newValue } }
  }

  /// The keys that only the plain listing shows, and the listing of versions does not.
  var omittedKeys: Set<String> {
    get { state.withLock { $0.omittedKeys } }
    set { state.withLock { $0.omittedKeys = newValue } }
  }

  /// The value whose downloads time out.
  var failingValue: Int? {
    get { state.withLock { $0.failingValue } }
    set { state.withLock { $0.failingValue = newValue } }
  }

  var identity: SiteIdentity {
    state.withLock {
      SiteIdentity(
        cluster: $0.cluster, seenAtMilliseconds: $0.nowMilliseconds, restoredAtMilliseconds: $0.restoredAtMilliseconds)
    }
  }

  func history(of key: String) -> [Version] { state.withLock { $0.histories[key] ?? [] } }

  /// Stores a new value, or deletes the key. Every third value has a retention that is over.
  func write(_ key: String, isDeletion: Bool = false, isNull: Bool = false, isRefused: Bool = false) {
    state.withLock { state in
      state.count += 1
      let (value, hasVersions) = (isDeletion ? nil : state.count, state.hasVersioning && Self.isInVersionedBucket(key))
      let (bytes, time) = (value.map(Values.bytes), state.nowMilliseconds)
      let fingerprint = Fingerprint(
        storedAtMilliseconds: time, byteCount: bytes?.count ?? 0, entityTag: value.map { "tag-\($0)" })
      let listed = SourceVersion(
        key: Array(key.utf8), id: isNull ? "null" : hasVersions ? "\(state.count)" : nil, fingerprint, isCurrent: false)
      let isLocked = hasVersions && !isDeletion && state.count % 3 == 0
      let version = Version(
        listed: listed, value: value, lock: VersionLock(isLocked ? .init(.compliance, untilMilliseconds: time) : nil),
        stamp: state.count, isRefused: isRefused && !isDeletion)
      state.histories[key] = hasVersions ? state.histories[key, default: []] + [version] : isDeletion ? [] : [version]
    }
  }

  static func isInVersionedBucket(_ key: String) -> Bool { key.hasPrefix("\(VersionedKey.bucket)/") }

  /// Deletes the buckets with all their versions, and creates them again without versioning.
  func recreateWithoutVersioning() {
    histories = [:]
    state.withLock { $0.hasVersioning = false }
  }

  /// Restores a backup, so that the identity shows it. With `cluster`, a new cluster of that name gets the contents.
  func restore(_ backup: [String: [Version]], as cluster: String? = nil) {
    histories = backup
    state.withLock { state in
      state.cluster = cluster ?? state.cluster
      state.restoredAtMilliseconds = cluster == nil ? state.nowMilliseconds : nil
    }
  }

  /// All that it has. Setting it is a restore that the identity does not show.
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

  /// Has that done once, right after the next listing of slots with keys, or of a key's versions.
  func afterNextListing(_ change: @escaping @Sendable () -> Void) { state.withLock { $0.afterListing = change } }

  func noteListing() { state.withLock { $0.afterListing.take() }?() }

  /// Runs `change` once, right after a follower has next checked the identity.
  func afterNextIdentityCheck(_ change: @escaping @Sendable () -> Void) {
    state.withLock { $0.afterIdentityCheck = change }
  }

  func noteIdentityCheck() { state.withLock { $0.afterIdentityCheck.take() }?() }

  /// Removes the current version for good.
  func removeNewest(of key: String) { histories[key] = history(of: key).dropLast() }
}
