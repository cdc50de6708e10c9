import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The in-memory table of the values in `cache/`, which are copies of values that other hosts own, with at most one
/// version of each key. The table does no disk I/O and does not know whether a version is still current. `CacheFiles`
/// manages the files.
///
/// The least recently used value is evicted first. A single scan over many values evicts nothing, because a value is
/// only cached when it is requested a second time.
package final class ValueCache: Sendable {
  /// The smallest value worth caching. Fetching a smaller value costs little more than asking whether the cached copy
  /// is current.
  package static let valueBytesMin = 64 << 10
  static let countMax = 16 << 10
  /// The maximum number of values that are fetched or verified at the same time.
  private static let fillsMax = 16
  /// How long a file is trusted after its verification. This equals the interval between two scrubs of a stored value.
  private static let reverificationInterval = Duration.seconds(7 * 86_400)

  /// The figures for status and metrics.
  package struct Counts: Sendable {
    /// The disk space that the cache files use.
    package var bytes = 0
    /// The number of GETs that were served without a transfer from an owner, and the bytes that this saved.
    package var hits = 0
    package var savedBytes = 0
    /// The number of values that were discarded because of a checksum mismatch.
    package var damaged = 0
  }

  /// The work that the caller of `claim` must do for a value, after which it must call `finish`.
  package enum RequiredWork: Sendable {
    case fetch
    case verify
  }

  /// The table's record of one key's cached value.
  private struct Entry {
    let value: CachedValue
    var usedAt: Instant
    /// The time after which the file must be verified again; nil while the value is being fetched or verified.
    var trustedUntil: Instant?
    var hasFile = false
  }

  private struct State {
    var entries: [Key: Entry] = [:]
    /// Values that were replaced or deleted, and whose files have not been removed yet.
    var outdated: [CachedValue] = []
    var counts = Counts()
    var fillCount = 0
    var isLoaded = false

    mutating func outdate(_ key: Key) {
      if let entry = entries.removeValue(forKey: key), entry.hasFile { outdated.append(entry.value) }
    }
  }

  private let state = Mutex(State())
  /// Held while cache files are created, removed or loaded.
  let fileChangeLock = Mutex(())
  /// The names of files that are no longer in the table but could not be removed; at most `countMax`.
  let unremovedFileNames = Mutex<[String]>([])

  package var counts: Counts { state.withLock { $0.counts } }

  /// The total size of the files that are being fetched or verified. These are not evicted for other cached values.
  var fillingBytes: Int {
    state.withLock { state in
      state.entries.values.reduce(0) {
        $0 + ($1.hasFile && $1.trustedUntil == nil ? $1.value.registerValue.valueBytes : 0)
      }
    }
  }

  /// Whether the files left by an earlier process have been loaded.
  package var isLoaded: Bool { state.withLock { $0.isLoaded } }

  /// Returns the version of a key that is cached or being fetched, if any.
  package func registerValue(of key: Key) -> RegisterValue? { state.withLock { $0.entries[key]?.value.registerValue } }

  /// Drops a key's cached value unless it is the given version. Reads in progress are not affected.
  package func keepOnly(_ registerValue: RegisterValue?, of key: Key) {
    state.withLock { if $0.entries[key]?.value.registerValue != registerValue { $0.outdate(key) } }
  }

  /// Forces a key's cached value to be verified before its next use.
  package func requireVerification(_ key: Key) { state.withLock { $0.entries[key]?.trustedUntil? = .now } }

  /// Returns the cached value for the given version, with a duty if this caller must fetch or verify it. Returns nil if
  /// the version is absent and `mayFetch` is false, or if the duty would exceed `fillsMax`.
  package func claim(_ registerValue: RegisterValue, of key: Key, mayFetch: Bool) -> (
    value: CachedValue, duty: RequiredWork?
  )? {
    let now = Instant.now
    return state.withLock { state in
      let present = state.entries[key].flatMap { $0.value.registerValue == registerValue ? $0 : nil }
      if let present, present.trustedUntil.map({ $0 > now }) ?? true {
        state.entries[key]?.usedAt = now
        return (present.value, nil)
      }
      guard state.fillCount < Self.fillsMax, present != nil || mayFetch else { return nil }
      if present == nil { state.outdate(key) }
      let value = CachedValue(key, registerValue, name: present?.value.name)
      state.entries[key] = Entry(value: value, usedAt: now, hasFile: present != nil)
      state.fillCount += 1
      return (value, present == nil ? .fetch : .verify)
    }
  }

  /// Ends the duty that `claim` assigned. The value stays in the cache only if `phase` is `complete`.
  package func finish(_ value: CachedValue, as phase: CachedValue.Phase) {
    state.withLock { state in
      state.fillCount -= 1
      if phase == .damaged { state.counts.damaged += 1 }
      guard state.entries[value.key]?.value === value else { return }
      if phase == .complete {
        state.entries[value.key]?.trustedUntil = .after(Self.reverificationInterval)
      } else {
        state.outdate(value.key)
      }
    }
    value.end(as: phase)
  }

  package func countHit(savedBytes: Int) {
    state.withLock { state in
      state.counts.hits += 1
      state.counts.savedBytes += savedBytes
    }
  }

  /// Adds the values left by an earlier process, which must be ordered oldest first. Each is verified before its first
  /// use.
  func load(_ values: [CachedValue]) {
    let now = Instant.now
    state.withLock { state in
      for (index, value) in values.enumerated() {
        state.outdate(value.key)
        state.entries[value.key] = Entry(
          value: value, usedAt: Instant(nanoseconds: Int64(index)), trustedUntil: now, hasFile: true)
        state.counts.bytes += value.registerValue.valueBytes
      }
      state.isLoaded = true
    }
  }

  /// Accounts for the file that is about to be created for a value. Returns false if the value is already outdated.
  func addFile(of value: CachedValue) -> Bool {
    state.withLock { state in
      guard state.entries[value.key]?.value === value else { return false }
      state.entries[value.key]?.hasFile = true
      state.counts.bytes += value.registerValue.valueBytes
      return true
    }
  }

  /// Removes and returns the next value whose file must be deleted: an outdated value, or else the least recently used
  /// one while the cache exceeds `bytesMax` or `countMax`. Returns nil if no value needs to be, or can be, evicted.
  func evict(toBytes bytesMax: Int, sparingFills: Bool) -> CachedValue? {
    state.withLock { state in
      if state.outdated.isEmpty, state.counts.bytes > bytesMax || state.entries.count > Self.countMax {
        let candidates = state.entries.values.lazy.filter { $0.hasFile && !(sparingFills && $0.trustedUntil == nil) }
        if let oldest = candidates.min(by: { $0.usedAt < $1.usedAt }) { state.outdate(oldest.value.key) }
      }
      guard let value = state.outdated.popLast() else { return nil }
      state.counts.bytes -= value.registerValue.valueBytes
      return value
    }
  }
}
