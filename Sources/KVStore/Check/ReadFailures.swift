import KVCore
import KVLinux
import Synchronization

/// The keys whose files have returned read errors. A loose cable returns the same errors as a bad sector, so a file counts as bad only
/// after it has failed several retries in a row.
package final class ReadFailures: Sendable {
  package static let retryPause = Duration.seconds(5)
  private static let retriesMin = 3
  /// A bad sector can hold up its disk for seconds, so a bad file that no request wants is seldom read.
  private static let badPause = Geometry.period(seconds: 600)
  /// Further files are left to the check.
  private static let countMax = 4096

  private struct Entry {
    var failedRetryCount = 0
    var due: Instant

    var isBad: Bool { failedRetryCount >= ReadFailures.retriesMin }
  }

  private let entries = Mutex<[Key: Entry]>([:])

  /// Records an error of a key's file, if it is the disk's fault.
  package func note(_ error: StoreError, of key: Key?, at now: Instant = .now) {
    guard error.isDiskFault, let key else { return }
    let due = now.advanced(by: Self.retryPause)
    entries.withLock { entries in
      guard var entry = entries[key] ?? (entries.count < Self.countMax ? Entry(due: due) : nil) else { return }
      entry.due = min(entry.due, due)
      entries[key] = entry
    }
  }

  package func isBad(_ key: Key) -> Bool { entries.withLock { $0[key]?.isBad == true } }

  /// The bad files in words; nil if there is none.
  package var text: String? {
    let keys = entries.withLock { $0.filter(\.value.isBad).keys }
    guard let first = keys.min(by: { $0.bytes.lexicographicallyPrecedes($1.bytes) }) else { return nil }
    return "\(Counted(keys.count, "value returns", "values return")) read errors, such as '\(first)'"
  }

  func keys(dueAt now: Instant) -> [Key] { entries.withLock { $0.filter { $0.value.due <= now }.map(\.key) } }

  /// Whether the file is bad if it fails once more.
  func isLastRetry(of key: Key) -> Bool { entries.withLock { $0[key]?.failedRetryCount ?? 0 } + 1 >= Self.retriesMin }

  func noteFailedRetry(of key: Key, at now: Instant) {
    entries.withLock { entries in
      guard var entry = entries[key] else { return }
      entry.failedRetryCount += 1
      entry.due = now.advanced(by: entry.isBad ? Self.badPause : Self.retryPause)
      entries[key] = entry
    }
  }

  func forget(_ key: Key) { entries.withLock { $0[key] = nil } }
}
