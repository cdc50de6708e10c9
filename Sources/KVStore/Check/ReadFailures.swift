import KVCore
import KVLinux
import Synchronization

/// The keys whose files have returned read errors. A loose cable causes the same errors as a bad sector, so a file
/// counts as bad only after it has failed several retries in a row.
package final class ReadFailures: Sendable {
  package static let retryPause = Duration.seconds(5)
  private static let retriesMin = 3
  /// The retry interval for a bad file that no request asks for. It is long because reading a bad sector can stall the
  /// disk for seconds.
  private static let badFileRetryInterval = Geometry.period(seconds: 600)
  /// The maximum number of tracked files. Further failing files are left to the scrub.
  private static let countMax = 4096

  /// The retry state of one failing file.
  private struct Entry {
    var failedRetryCount = 0
    var due: Instant

    var isBad: Bool { failedRetryCount >= ReadFailures.retriesMin }
  }

  private let entries = Mutex<[Key: Entry]>([:])

  /// Records an error of a key's file and schedules a retry, if the error is a disk fault.
  package func note(_ error: StoreError, of key: Key?, at now: Instant = .now) {
    guard error.isDiskFault, let key else { return }
    let due = now.advanced(by: Self.retryPause)
    entries.withLock { entries in
      guard var entry = entries[key] ?? (entries.count < Self.countMax ? Entry(due: due) : nil) else { return }
      entry.due = min(entry.due, due)
      entries[key] = entry
    }
  }

  package func isPersistentlyUnreadable(_ key: Key) -> Bool { entries.withLock { $0[key]?.isBad == true } }

  /// A description of the bad files for the administrator; nil if there are none.
  package var text: String? {
    let keys = entries.withLock { $0.filter(\.value.isBad).keys }
    guard let first = keys.min(by: { $0.bytes.lexicographicallyPrecedes($1.bytes) }) else { return nil }
    return "\(Counted(keys.count, "value returns", "values return")) read errors, such as '\(first)'"
  }

  func keys(dueAt now: Instant) -> [Key] { entries.withLock { $0.filter { $0.value.due <= now }.map(\.key) } }

  /// Returns whether one more failed retry would make the file count as bad.
  func isLastRetry(of key: Key) -> Bool { entries.withLock { $0[key]?.failedRetryCount ?? 0 } + 1 >= Self.retriesMin }

  func noteFailedRetry(of key: Key, at now: Instant) {
    entries.withLock { entries in
      guard var entry = entries[key] else { return }
      entry.failedRetryCount += 1
      entry.due = now.advanced(by: entry.isBad ? Self.badFileRetryInterval : Self.retryPause)
      entries[key] = entry
    }
  }

  func forget(_ key: Key) { entries.withLock { $0[key] = nil } }
}
