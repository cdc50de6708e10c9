import KVCore
import KVLinux
import KVStore

/// The remover of staged bytes that no round will decide about: their write was overtaken or given up, its key has moved, or the
/// node that brought them is gone.
///
/// Age alone does not tell. A large value may be copied to new owners for hours before its round, so the node that took the
/// upload in is asked.
struct UploadSweeper: Worker {
  /// Several questions in a row must go unanswered before a lease ends.
  let pace = WaitingUploads.lease / 6

  let store: Store
  let peers: PeerClient
  let current: CurrentCluster
  let network: IOExecutor
  var waiting = WaitingUploads()

  /// It runs on the disk's threads.
  mutating func step() async {
    let now = Instant.now
    // It is tried again; the store's health reports a disk that fails.
    guard (try? store.staging.look(for: &waiting, at: now)) != nil else { return }
    let inProgress = await inProgress(waiting.uploads(seenBefore: now))
    waiting.renew(inProgress, at: now)
    _ = store.staging.removeExpired(waiting, at: now)
  }

  private func inProgress(_ uploads: Set<VersionID>) async -> Set<VersionID> {
    if uploads.isEmpty { return [] }
    let cluster = current.value
    let others = Dictionary(grouping: uploads.filter { $0.member != cluster.topology.ownMember }, by: \.member)
    let named = await others.sorted { $0.key < $1.key }.concurrentMap(on: network) { member, uploads in
      await peers.inProgress(uploads, of: member, cluster)
    }
    return Set(named.joined()).union(store.staging.inProgress(of: Array(uploads)))
  }
}
