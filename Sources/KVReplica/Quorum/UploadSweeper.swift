import KVCore
import KVLinux
import KVStore

/// The remover of staged bytes that no round will decide about: their write was overtaken or given up, its key has moved, or the
/// node that brought them is gone.
///
/// Age alone does not tell. A large value may be copied to new owners for hours before its round, so the node that took the
/// upload in is asked.
struct UploadSweeper: Sendable {
  /// Several questions in a row must go unanswered before a lease ends.
  private static let pace = WaitingUploads.lease / 6

  let store: Store
  let peers: PeerClient
  let current: CurrentCluster
  let network: IOExecutor

  /// Goes on until the task is cancelled. It runs on the disk's threads.
  func run() async {
    var waiting = WaitingUploads()
    while await IOExecutor.current.wait(until: .after(Self.pace)) == .timedOut {
      let now = Instant.now
      // It is tried again; the store's health reports a disk that fails.
      guard (try? store.look(for: &waiting, at: now)) != nil else { continue }
      waiting.renew(await inProgress(waiting.uploads(seenBefore: now)), at: now)
      _ = store.removeExpired(waiting, at: now)
    }
  }

  private func inProgress(_ uploads: Set<VersionID>) async -> Set<VersionID> {
    if uploads.isEmpty { return [] }
    let cluster = current.value
    let others = Dictionary(grouping: uploads.filter { $0.member != cluster.topology.ownMember }, by: \.member)
    let named = await others.sorted { $0.key < $1.key }.concurrentMap(on: network) { member, uploads in
      await peers.inProgress(uploads, of: member, cluster)
    }
    return Set(named.joined()).union(store.uploadUses.inProgress(of: Array(uploads)))
  }
}
