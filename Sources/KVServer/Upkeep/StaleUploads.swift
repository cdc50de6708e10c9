import KVCore
import KVLinux
import KVStore

/// A worker that removes staged bytes after `WaitingUploads.ageMax`, without asking any other host.
struct StaleUploads: Worker {
  let store: Store
  let pace = Duration.seconds(600)
  private var waiting = WaitingUploads()

  init(store: Store) { self.store = store }

  mutating func step() async {
    let now = Instant.now
    // It is tried again; the store's health reports a disk that fails.
    guard (try? store.look(for: &waiting, at: now)) != nil else { return }
    waiting.renew(waiting.uploads(seenBefore: now), at: now)
    _ = store.removeExpired(waiting, at: now)
  }
}
