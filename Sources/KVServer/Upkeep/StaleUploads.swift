import KVCore
import KVLinux
import KVStore

/// Throws away the bytes of uploads that no round has decided about and none will: the node that brought them is gone.
struct StaleUploads: Worker {
  /// A large value may be copied to new owners for hours before a round decides about it. The staging area is emptied at each start.
  private static let ageMax = Duration.seconds(24 * 3600)

  let store: Store
  let pace = Duration.seconds(60)
  private var waiting = WaitingUploads()

  init(store: Store) { self.store = store }

  mutating func step() async {
    // What cannot be removed now is tried again; the store's health tells of a disk that fails.
    _ = try? store.removeUploads(unchangedFor: Self.ageMax, &waiting, at: .now)
  }
}
