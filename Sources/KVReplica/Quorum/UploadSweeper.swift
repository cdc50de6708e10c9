import KVCluster
import KVCore
import KVLinux
import KVStore

/// The worker that removes staged bytes on which no round will decide: their write was superseded or abandoned, its key
/// has moved, or the node that sent them is gone.
///
/// Age alone is not enough to identify them, since a large value may be copied to new owners for hours before its
/// round. The worker therefore asks the node that received the upload.
struct UploadSweeper: Worker {
  /// A fraction of the lease, so that several consecutive requests must go unanswered before a lease expires.
  let pace = WaitingUploads.lease / 6

  let store: Store
  let peers: PeerClient
  let current: CurrentCluster
  let network: IOExecutor
  var waiting = WaitingUploads()

  /// Renews the leases of uploads in progress, and removes the expired ones. Runs on the disk's threads.
  mutating func step() async {
    let now = Instant.now
    // The next step retries. A failing disk is reported by the store's health check.
    guard (try? store.staging.scan(for: &waiting, at: now)) != nil else { return }
    let inProgress = await inProgress(waiting.uploads(seenBefore: now))
    waiting.renew(inProgress, at: now)
    _ = store.staging.removeExpired(waiting, at: now)
  }

  private func inProgress(_ uploads: Set<BlobID>) async -> Set<BlobID> {
    if uploads.isEmpty { return [] }
    let cluster = current.value
    let others = Dictionary(grouping: uploads.filter { $0.member != cluster.topology.ownMember }, by: \.member)
    let requests = others.sorted { $0.key < $1.key }.flatMap { member, uploads in
      // The ID does not show which of the hosts outside the layout coordinates an upload.
      let topology = cluster.topology
      let coordinators = member == Member(0) ? topology.otherPeers : [topology.peer(of: member)].compactMap(\.self)
      return coordinators.map { (peer: $0, uploads: uploads) }
    }
    let named = await requests.concurrentMap(on: network) { await peers.inProgress($0.uploads, at: $0.peer, cluster) }
    return Set(named.joined()).union(store.staging.inProgress(of: Array(uploads)))
  }
}
