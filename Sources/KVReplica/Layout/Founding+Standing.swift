import KVCluster
import KVCore
import KVLinux
import KVStore

/// How this host serves requests before there is a layout.
///
/// A host that has stored values on its own keeps serving them until a layout includes its disk. Any other host that
/// has peers in its list serves no key.
extension Founding {
  /// Whether this host has stored values on its own. If so, it keeps doing that until a layout includes its disk, even
  /// if the other listed hosts do not respond, because no other host can know of its keys. An empty disk proves
  /// nothing: it may be the replacement disk of a host that had many values.
  var servesAlone: Bool {
    guard current.value.topology.isStandalone else { return false }
    return layouts.foundingState.withLock { $0.isMarkedAlone } || !layouts.wasEmptyAtStartup
      || store.usage.total.count.values > 0
  }

  /// Whether `updateStandalone` has work to do: the host must either become standalone or record on disk that it is.
  var needsStandaloneUpdate: Bool {
    let topology = current.value.topology
    guard topology.layout == nil else { return false }
    guard topology.isStandalone else { return isOnlyListedHost }
    return servesAlone && layouts.foundingState.withLock { !$0.isMarkedAlone }
  }

  /// Calls `updateStandaloneWhileLocked` under the layout lock, and signals the change.
  func updateStandalone() async {
    await store.changingLayout { updateStandaloneWhileLocked() }
    layouts.changes.signal()
  }

  /// Makes a host without peers standalone, and records on disk that it serves alone. The caller must hold the layout
  /// lock, unless no layout change can run yet.
  func updateStandaloneWhileLocked() {
    guard knownLayout == nil else { return }
    if isOnlyListedHost { current.enterStandaloneMode() }
    guard servesAlone, layouts.foundingState.withLock({ !$0.isMarkedAlone }) else { return }
    // After a failure, `needsStandaloneUpdate` stays true, so the write is retried.
    do throws(SystemError) { try store.joining.markStandalone() } catch { return }
    layouts.foundingState.withLock { $0.isMarkedAlone = true }
  }

  /// Removes the standalone marker, because the host now has a layout. The caller must hold the layout lock.
  func endStandingAlone() {
    guard layouts.foundingState.withLock({ $0.isMarkedAlone }) else { return }
    // A failure is harmless: the file `layout` takes precedence over the marker.
    do throws(SystemError) { try store.joining.unmarkStandalone() } catch { return }
    layouts.foundingState.withLock { $0.isMarkedAlone = false }
  }

  /// Whether the peer list names no other host, and values are stored in the data directory.
  var isOnlyListedHost: Bool {
    let configuration = current.value.configuration
    return configuration.peers.count <= 1 && !layouts.isAdditionalDisk
      && (configuration.diskPatterns.isEmpty || !layouts.wasEmptyAtStartup)
  }

  /// Whether a host with disks and without `[Peers]` postpones its first layout. An unused host can still join other
  /// hosts, which is impossible once it is a cluster of its own.
  var defersFounding: Bool {
    current.value.configuration.isListImplied && store.usage.total.count.values == 0
      && layouts.foundingState.withLock { !$0.isLayoutWanted } && layouts.record.layout == nil && knownLayout == nil
  }

  /// Stops postponing the first layout, and waits briefly for it. Returns the resulting cluster snapshot.
  package func foundSingleHostCluster() async -> Cluster {
    store.usage.total.count.values == 0 ? await awaitOwnLayout() : current.value
  }

  /// Makes a host without `[Peers]` a cluster of its own, because versions are changed by rounds, which need a layout.
  /// Returns false if there is no layout yet.
  package func prepareForVersions() async -> Bool {
    guard knownLayout == nil else { return true }
    if current.value.configuration.peers.isEmpty {
      // The store's format number makes the next start list this host again.
      guard await store.changingLayout({ (try? store.features.allowVersions()) != nil }) else { return false }
      _ = current.replace(by: current.value.configuration.withSelfAsDefaultPeer)
    }
    return await awaitOwnLayout().topology.layout != nil
  }

  private func awaitOwnLayout() async -> Cluster {
    layouts.foundingState.withLock { $0.isLayoutWanted = true }
    layouts.changes.signal()
    _ = try? await current.retryingIfStale(current.value, for: .seconds(5)) { cluster throws(ExchangeError) in
      if cluster.topology.layoutVersion == nil { throw .staleLayout(about: "") }
    }
    return current.value
  }
}
