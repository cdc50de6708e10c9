import KVCore
import KVLinux
import KVReplica
import Synchronization

/// The reason why a store cannot record a level, for the status.
final class LevelFailure: Sendable {
  private let error = Mutex(ErrorLogThrottle())

  /// Records the reason, or clears it if it is nil. Returns whether the caller should log it.
  func note(_ reason: String?) -> Bool { error.withLock { $0.note(reason, at: .now) } }

  var problem: Problem? { error.withLock { $0.text }.map { Problem(.levelUnrecorded, $0) } }
}
