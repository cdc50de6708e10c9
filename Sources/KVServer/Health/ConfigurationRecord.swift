import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// What reading the configuration anew has come to.
package enum Reload: Sendable {
  case loaded(Configuration)
  /// It cannot be used, for this reason, in one line.
  case refused(reason: String)
}

/// Has the configuration read by one task at a time: of two, the one that began first could end last, with what the files said
/// before.
struct ReloadTurn {
  private enum State { case idle, reading, readingOld }

  private var state = State.idle

  /// The files may have changed. Whether they are to be read now.
  mutating func asked() -> Bool {
    defer { state = state == .idle ? .reading : .readingOld }
    return state == .idle
  }

  /// They have been read. Whether that must be done once more, since they may have changed meanwhile.
  mutating func ended() -> Bool {
    defer { state = state == .readingOld ? .reading : .idle }
    return state == .readingOld
  }
}

/// How the configuration in force came to be: when it was loaded, and whether a newer one was refused since.
final class ConfigurationRecord: Sendable {
  /// A configuration that could not be used.
  struct Refusal: Sendable, Equatable {
    /// When it was refused, for people.
    let time: String
    /// The first of its problems.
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

  private struct State {
    var loadedAtSeconds: Double
    var generation = 0
    var change: Change?
    var refusal: Refusal?
    var refusalCount = 0
  }

  /// A reason is told in a line among others: of a long one its beginning must do.
  private static let reasonBytesMax = 300

  private let state = Mutex(State(loadedAtSeconds: now))

  private static var now: Double { Double(Instant.wallNanoseconds) / 1e9 }

  /// When the configuration in force was loaded, in seconds since 1970.
  var loadedAtSeconds: Double { state.withLock { $0.loadedAtSeconds } }

  /// The newest configuration, where it was refused: another one is in force.
  var refusal: Refusal? { state.withLock { $0.refusal } }

  /// How many have been refused since the start.
  var refusalCount: Int { state.withLock { $0.refusalCount } }

  /// A configuration has come into force.
  func loaded() {
    state.withLock {
      ($0.loadedAtSeconds, $0.refusal, $0.change, $0.generation) = (Self.now, nil, nil, $0.generation + 1)
    }
  }

  /// How many reloads have succeeded since the start.
  var generation: Int { state.withLock { $0.generation } }

  /// Nil if the files agree with the configuration in force, or if `refusal` already reports that they do not.
  var change: Change? { state.withLock { $0.refusal == nil ? $0.change : nil } }

  /// Records the result of a comparison, unless a reload has succeeded since it began.
  func note(_ change: Change?, since generation: Int) {
    state.withLock { if $0.generation == generation { $0.change = change } }
  }

  /// A configuration was refused.
  func refused(_ reason: String) {
    let written = PrintableText.escape(Array(reason.utf8))
    let shown = written.utf8.count > Self.reasonBytesMax ? written.prefix(Self.reasonBytesMax - 1) + "…" : written
    let refusal = Refusal(time: Timestamp.now, reason: String(shown))
    state.withLock {
      $0.refusal = refusal
      $0.refusalCount += 1
    }
  }
}
