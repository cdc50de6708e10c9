import KVCluster
import KVCore
import KVLinux
import KVStore
import Synchronization

/// The owner's side of caching: answers other hosts whether to cache a version, and from which host to read it
/// (`FanOut`).
final class TransferTracker: Sendable {
  private static let keysMax = 16 << 10

  private let layouts: LayoutStore
  private let current: CurrentCluster
  private let store: Store
  /// For each key, the version that was requested last.
  private let versions = Mutex(RecentlyUsed<(upload: BlobID, fanOut: FanOut)>(countMax: keysMax))

  init(layouts: LayoutStore, current: CurrentCluster, store: Store) {
    (self.layouts, self.current, self.store) = (layouts, current, store)
  }

  /// Handles a host's notification about a transfer. Returns nil if this host does not have the version; the sender
  /// then asks the next owner.
  func handle(_ note: TransferNote) async -> PeerResponse? {
    let topology = current.value.topology
    if note.event == .damaged { store.cache.requireVerification(note.key) }
    guard topology.peer(named: note.host) != nil, let layout = topology.layout else { return .acknowledged }
    guard note.event == .wanted else {
      versions.withLock { versions in
        guard var version = versions.find(note.key), version.upload == note.blob else { return }
        version.fanOut.note(note.event, at: note.host, owner: topology.nodeName)
        _ = versions.insert(version, note.key)
      }
      return .acknowledged
    }
    guard let head = await store.blobs.head(of: note.blob, note.key) else { return nil }
    guard head.fields.mayBeCached else { return .acknowledged }
    let others = layout.coordinators(of: note.key.slot).filter {
      $0.name != topology.nodeName && !layouts.isSilent($0.member)
    }
    return versions.withLock { versions in
      var fanOut = versions.find(note.key).flatMap { $0.upload == note.blob ? $0.fanOut : nil } ?? FanOut()
      let source = fanOut.source(
        for: note.host, owners: [topology.nodeName] + others.map(\.name), valueBytes: head.byteCount, at: .now)
      _ = versions.insert((note.blob, fanOut), note.key)
      return source.map { .source($0) } ?? .acknowledged
    }
  }
}
