import KVCluster
import KVCore
import KVLinux
import KVStore

/// How this host serves before there is a layout.
///
/// A host that has stored values on its own goes on serving them until a layout has its disk. Any other host that lists others
/// answers for no key.
extension Founding {
  /// Whether this host has stored values on its own. It then goes on doing so until a layout has its disk, whether or not
  /// the other listed hosts answer: no other host can know of its keys. A disk without values may be a new one of a host
  /// that had many, so it proves nothing.
  var servesAlone: Bool {
    guard current.value.topology.isAlone else { return false }
    return layouts.foundingState.withLock { $0.isMarkedAlone } || !layouts.isFresh || store.usage.total.count.values > 0
  }

  /// Whether there is something to settle about it.
  var isStandingOpen: Bool {
    let topology = current.value.topology
    guard topology.layout == nil else { return false }
    guard topology.isAlone else { return isLone }
    return servesAlone && layouts.foundingState.withLock { !$0.isMarkedAlone }
  }

  /// Takes note of how this host serves.
  func settleStanding() async {
    await store.changingLayout { takeStanding() }
    layouts.changes.signal()
  }

  /// The same within a change of the layout, or before any.
  func takeStanding() {
    guard known == nil else { return }
    if isLone { current.standAlone() }
    guard servesAlone, layouts.foundingState.withLock({ !$0.isMarkedAlone }) else { return }
    // Tried again if it fails.
    do throws(SystemError) { try store.joining.markAlone() } catch { return }
    layouts.foundingState.withLock { $0.isMarkedAlone = true }
  }

  /// The host has a layout from now on. Called while the layout is changed.
  func endStandingAlone() {
    guard layouts.foundingState.withLock({ $0.isMarkedAlone }) else { return }
    // The file `layout` counts where both are there.
    do throws(SystemError) { try store.joining.unmarkAlone() } catch { return }
    layouts.foundingState.withLock { $0.isMarkedAlone = false }
  }

  /// Whether the list names no other host, and the data directory is the place for values.
  var isLone: Bool {
    let configuration = current.value.configuration
    return configuration.peers.count <= 1 && !layouts.isFurtherDisk
      && (configuration.diskPatterns.isEmpty || !layouts.isFresh)
  }

  /// Whether a host with disks and without `[Peers]` holds its first layout back. Until it is used it can still join others, which
  /// it cannot once it is a cluster of its own.
  var defersFounding: Bool {
    current.value.configuration.isListImplied && store.usage.total.count.values == 0
      && layouts.foundingState.withLock { !$0.isLayoutWanted } && layouts.record.layout == nil && known == nil
  }

  /// Ends that, and waits a moment for the layout. Returns the cluster as it is then.
  package func foundAlone() async -> Cluster {
    store.usage.total.count.values == 0 ? await awaitOwnLayout() : current.value
  }

  /// Versions are changed by rounds, which need a layout. So a host without `[Peers]` becomes a cluster of its own. False if there is
  /// no layout yet.
  package func prepareForVersions() async -> Bool {
    guard known == nil else { return true }
    if current.value.configuration.peers.isEmpty {
      // The format tells the next start to list this host again.
      guard await store.changingLayout({ (try? store.features.allowVersions()) != nil }) else { return false }
      _ = current.replace(by: current.value.configuration.listingItself)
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
