import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The table of the values in `cache/`: copies of what other hosts own, at most one version of a key. It takes no disk, and cannot
/// tell whether a version still counts. `CacheFiles.swift` has the files.
///
/// The least recently used value goes first. A single pass over many values displaces nothing, as only what is wanted twice comes in.
package final class ValueCache: Sendable {
  /// Smaller values cost little more than the question whether they are current.
  package static let valueBytesMin = 64 << 10
  static let countMax = 16 << 10
  /// How many values are fetched or verified at a time.
  private static let fillsMax = 16
  /// How long a file is trusted after it was verified: as long as a stored value between two checks.
  private static let trust = Duration.seconds(7 * 86_400)

  /// The figures for status and metrics.
  package struct Counts: Sendable {
    /// The space that the files take.
    package var bytes = 0
    /// GETs that caused no transfer, and their bytes.
    package var hits = 0
    package var savedBytes = 0
    /// Values that were thrown away because of their checksum.
    package var damaged = 0
  }

  /// What the caller of `claim` has to do for a value, until it calls `finish`.
  package enum Duty: Sendable {
    case fetch
    case verify
  }

  private struct Entry {
    let value: CachedValue
    var usedAt: Instant
    /// Nil while the value is filled.
    var trustedUntil: Instant?
    var hasFile = false
  }

  private struct State {
    var entries: [Key: Entry] = [:]
    /// Values that were replaced or deleted, and whose files are still there.
    var outdated: [CachedValue] = []
    var counts = Counts()
    var fillCount = 0
    var isLoaded = false

    mutating func outdate(_ key: Key) {
      if let entry = entries.removeValue(forKey: key), entry.hasFile { outdated.append(entry.value) }
    }
  }

  private let state = Mutex(State())
  /// Held while files are made, removed or taken in.
  let changing = Mutex(())
  /// The names of files that have left the table and could not be removed; at most `countMax`.
  let unremoved = Mutex<[String]>([])

  package var counts: Counts { state.withLock { $0.counts } }

  /// The space of the files that are being fetched or verified, which no other value displaces.
  var fillingBytes: Int {
    state.withLock { state in
      state.entries.values.reduce(0) {
        $0 + ($1.hasFile && $1.trustedUntil == nil ? $1.value.descriptor.valueBytes : 0)
      }
    }
  }

  /// Whether the files of an earlier process have been taken in.
  package var isLoaded: Bool { state.withLock { $0.isLoaded } }

  /// The version that is here of a key.
  package func descriptor(of key: Key) -> ValueVersion? { state.withLock { $0.entries[key]?.value.descriptor } }

  /// Drops a key's value unless it is that version. Readers under way go on.
  package func keepOnly(_ descriptor: ValueVersion?, of key: Key) {
    state.withLock { if $0.entries[key]?.value.descriptor != descriptor { $0.outdate(key) } }
  }

  /// Has a key's value verified before it is used again.
  package func distrust(_ key: Key) { state.withLock { $0.entries[key]?.trustedUntil? = .now } }

  /// That version, and what the caller has to do for it if it is the first to ask. Nil if it is not here and cannot come now.
  package func claim(_ descriptor: ValueVersion, of key: Key, mayFetch: Bool) -> (value: CachedValue, duty: Duty?)? {
    let now = Instant.now
    return state.withLock { state in
      let present = state.entries[key].flatMap { $0.value.descriptor == descriptor ? $0 : nil }
      if let present, present.trustedUntil.map({ $0 > now }) ?? true {
        state.entries[key]?.usedAt = now
        return (present.value, nil)
      }
      guard state.fillCount < Self.fillsMax, present != nil || mayFetch else { return nil }
      if present == nil { state.outdate(key) }
      let value = CachedValue(key, descriptor, name: present?.value.name)
      state.entries[key] = Entry(value: value, usedAt: now, hasFile: present != nil)
      state.fillCount += 1
      return (value, present == nil ? .fetch : .verify)
    }
  }

  /// Ends a duty. Only a complete value stays.
  package func finish(_ value: CachedValue, as phase: CachedValue.Phase) {
    state.withLock { state in
      state.fillCount -= 1
      if phase == .damaged { state.counts.damaged += 1 }
      guard state.entries[value.key]?.value === value else { return }
      if phase == .complete {
        state.entries[value.key]?.trustedUntil = .after(Self.trust)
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

  /// Takes in the files of an earlier process, the oldest first. None is trusted.
  func load(_ values: [CachedValue]) {
    let now = Instant.now
    state.withLock { state in
      for (index, value) in values.enumerated() {
        state.outdate(value.key)
        state.entries[value.key] = Entry(
          value: value, usedAt: Instant(nanoseconds: Int64(index)), trustedUntil: now, hasFile: true)
        state.counts.bytes += value.descriptor.valueBytes
      }
      state.isLoaded = true
    }
  }

  /// Counts the file that a value is about to get. False if the value is outdated already.
  func addFile(of value: CachedValue) -> Bool {
    state.withLock { state in
      guard state.entries[value.key]?.value === value else { return false }
      state.entries[value.key]?.hasFile = true
      state.counts.bytes += value.descriptor.valueBytes
      return true
    }
  }

  /// Takes out the next value whose file has to go so that the rest has at most so many bytes; nil if none has to, or can.
  func evict(toBytes bytesMax: Int, sparingFills: Bool) -> CachedValue? {
    state.withLock { state in
      if state.outdated.isEmpty, state.counts.bytes > bytesMax || state.entries.count > Self.countMax {
        let candidates = state.entries.values.lazy.filter { $0.hasFile && !(sparingFills && $0.trustedUntil == nil) }
        if let oldest = candidates.min(by: { $0.usedAt < $1.usedAt }) { state.outdate(oldest.value.key) }
      }
      guard let value = state.outdated.popLast() else { return nil }
      state.counts.bytes -= value.descriptor.valueBytes
      return value
    }
  }
}
