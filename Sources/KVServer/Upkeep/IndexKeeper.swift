import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// Makes the index of the values anew where it may not be whole, and from time to time in any case: files may be put in
/// or taken out by hand.
struct IndexKeeper: Worker {
  /// How long after one the next index is made in any case.
  private static let ageMax = Duration.seconds(7 * 24 * 3600)
  /// How long after a failure, or after one that was mended, it is tried again.
  private static let retryPause = Geometry.period(seconds: 60)

  let store: Store
  let logger: Logger
  let pace: Duration
  private var due = Instant.after(Self.ageMax)
  private var notBefore = Instant.now
  /// When what could not be read is tried again.
  private var nextTry = Instant.after(Self.retryPause)
  private var unreadable = RepeatedError()

  init(store: Store, logger: Logger, pace: Duration) {
    self.store = store
    self.logger = logger
    self.pace = pace
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    let now = Instant.now
    if now >= nextTry {
      if store.hasReadable(store.index.unreadable) { store.index.markStale() }
      nextTry = .after(Self.retryPause)
    }
    guard now >= due || store.index.needsBuilding, now >= notBefore else { return }
    let failure = store.index.failure
    do throws(SystemError) {
      if let failure { logger.warning("the index has failed, and is being rebuilt: \(failure)") }
      try await store.buildIndex()
      due = .after(Self.ageMax)
      if failure != nil { notBefore = .after(Self.retryPause) }
      let text = store.index.unreadable.text
      if unreadable.note(text, at: .now), let text { logger.error("\(text)") }
    } catch {
      notBefore = .after(Self.retryPause)
      logger.warning("the index cannot be made, so listings fail; the next try is in \(Self.retryPause): \(error)")
    }
  }
}
