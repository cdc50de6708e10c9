import KVReplica
import KVStore

/// A worker that removes outdated files from the cache, and keeps it within `Cache=`, which a reload may lower.
struct CacheKeeper: Worker {
  let store: Store
  let current: CurrentCluster
  let pace: Duration

  func begin() async { store.cacheFiles.load() }

  func step() async { store.cacheFiles.trim(to: current.value.configuration.cacheSize) }
}
