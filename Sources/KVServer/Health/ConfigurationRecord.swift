import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The result of reading the configuration again.
package enum Reload: Sendable {
  case loaded(Configuration)
  /// The configuration cannot be used. The reason is a single line.
  case refused(reason: String)
}

/// Ensures that only one task reads the configuration at a time. Otherwise the task that started first could finish
/// last and install stale contents.
struct ReloadLock {
  /// Whether a read is in progress. `readingOld` means that the files may have changed since the read began.
  private enum State { case idle, reading, readingOld }

  private var state = State.idle

  /// Records that the files may have changed. Returns whether the caller should read them now.
  mutating func requestRead() -> Bool {
    defer { state = state == .idle ? .reading : .readingOld }
    return state == .idle
  }

  /// Records that a read has finished. Returns whether the files must be read again because they may have changed in
  /// the meantime.
  mutating func finishRead() -> Bool {
    defer { state = state == .readingOld ? .reading : .idle }
    return state == .readingOld
  }
}

/// The load history of the configuration in force: when it was loaded, and whether a newer one has been refused since.
final class ConfigurationRecord: Sendable {
  /// A configuration that could not be used.
  struct Refusal: Sendable, Equatable {
    /// The time of the refusal, formatted for display.
    let time: String
    /// The first problem found in the configuration.
    let reason: String
  }

  /// How the files differ from the configuration in force.
  enum Change: Sendable {
    case needsReload, needsRestart, invalid

    var problem: Problem {
      let (remedy, figures): (String, [String: Int]) =
        switch self {
        case .needsReload: ("run systemctl reload kvnode", [:])
        case .needsRestart: ("run systemctl restart kvnode", ["restart": 1])
        case .invalid: ("correct the error that kvnode --check-config shows, then reload", ["invalid": 1])
        }
      return Problem(.configurationChanged, "the configuration's files have changed: \(remedy)", figures: figures)
    }
  }

  /// The mutable state, protected by a mutex.
  private struct State {
    var loadedAtSeconds: Double
    var generation = 0
    var change: Change?
    var refusal: Refusal?
    var refusalCount = 0
  }

  /// The length at which a reason is truncated, because it is displayed on one line together with other text.
  private static let reasonBytesMax = 300

  private let state = Mutex(State(loadedAtSeconds: now))

  private static var now: Double { Double(Instant.wallNanoseconds) / 1e9 }

  /// When the configuration in force was loaded, in seconds since 1970.
  var loadedAtSeconds: Double { state.withLock { $0.loadedAtSeconds } }

  /// The refusal of the newest configuration, if it was refused and an older one remains in force.
  var refusal: Refusal? { state.withLock { $0.refusal } }

  /// The number of configurations refused since startup.
  var refusalCount: Int { state.withLock { $0.refusalCount } }

  /// Records that a new configuration is in force.
  func recordLoad() {
    state.withLock {
      ($0.loadedAtSeconds, $0.refusal, $0.change, $0.generation) = (Self.now, nil, nil, $0.generation + 1)
    }
  }

  /// How many reloads have succeeded since the start.
  var generation: Int { state.withLock { $0.generation } }

  /// Nil if the files agree with the configuration in force, or if `refusal` already reports that they do not.
  var change: Change? { state.withLock { $0.refusal == nil ? $0.change : nil } }

  /// Records the result of a comparison, unless a reload has succeeded since it began.
  func recordChange(_ change: Change?, since generation: Int) {
    state.withLock { if $0.generation == generation { $0.change = change } }
  }

  /// Records that a configuration was refused.
  func recordRefusal(_ reason: String) {
    let written = PrintableText.escape(Array(reason.utf8))
    let shown = PrintableText.truncated(written, bytesMax: Self.reasonBytesMax - 1)
    let refusal = Refusal(time: Timestamp.now, reason: shown)
    state.withLock {
      $0.refusal = refusal
      $0.refusalCount += 1
    }
  }
}
