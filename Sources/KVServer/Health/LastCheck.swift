import KVCore
import KVLinux
import KVReplica
import Synchronization

/// The time and result of the last full scrub by kvnode-scrub.service. The unit writes its exit status to a file.
final class LastCheck: Sendable {
  /// The result of a completed check.
  struct Outcome: Sendable, Equatable {
    /// The time at which the check ended, in seconds since 1970.
    let endedAtSeconds: Double
    /// The exit status of `kvctl check`.
    let status: Int
  }

  private static let bytesMax = 16

  /// The earliest time at which a check could have run, in seconds since 1970. Nil if the node has no way to learn of
  /// checks.
  let storeCreatedAtSeconds: Double?
  private let path: String?
  private let stored = Mutex<Outcome?>(nil)

  /// Reads the unit's status file in `stateDirectory`. Without a state directory, nothing is known about checks.
  init(stateDirectory: String?, storeCreatedAtSeconds: Double?) {
    path = stateDirectory.map { "\($0)/last-check" }
    self.storeCreatedAtSeconds = path == nil ? nil : storeCreatedAtSeconds
    // Read the file before the first metrics scrape, which would otherwise show the check of an old store as overdue.
    refresh()
  }

  /// The result that was last read from the status file.
  var outcome: Outcome? { stored.withLock { $0 } }

  /// Reads the status file, in case another check has ended.
  func refresh() {
    guard let path, let file = try? File(path: path), let status = try? file.status(),
      let text = try? file.contents(bytesMax: Self.bytesMax),
      let number = Int(String(decoding: text.prefix { $0 != 0x0a }, as: UTF8.self))
    else { return }
    let outcome = Outcome(endedAtSeconds: Double(status.modifiedAtNanoseconds / 1_000_000_000), status: number)
    stored.withLock { $0 = outcome }
  }
}
