import KVCore
import KVLinux
import KVStore

/// The thread pools of a node. Each kind of work that may block has its own pool, so that it cannot delay the other
/// kinds.
///
/// A slow or hung disk blocks only `disk`, `arrivals`, `digests`, `sync`, `closer` and `probe`. The other threads make
/// only the following calls on the store, each of which is served from memory or gives up:
///
/// - `connections`: fstat(2) and preadv2(2) of a small value that is kept open. Its inode is in memory, and its bytes
///   are read only if the page cache has all of them (cachestat(2), `RWF_NOWAIT`).
/// - `connections` and `network`, for values and votes: openat2(2) and fstat(2). The kernel must have the whole path
///   cached (`RESOLVE_CACHED`), and this process must have read the file's attributes before (`ValueFileCache`), because
///   fgetxattr(2) may read a block. The absence of a name is known without the disk only if the kernel has looked it up
///   before.
/// - `connections` and `network`: fstatvfs(2). File systems count their free space in memory.
/// - `transfers`: sendfile(2) of data in the page cache. Each 2 MiB is checked just before it is sent; the call blocks
///   if a page is evicted in between.
///
/// Files are opened with `O_NOATIME`, since updating the access time may need the disk. Before Linux 6.5 there is no
/// cachestat(2). A request for uncached bytes then starts reading them, which blocks if the disk's queue is full.
package struct Executors: Sendable {
  /// Serves connections: request heads, error responses, small values that are in the page cache or on another node,
  /// and queries to other nodes about their keys.
  package let connections: Lanes
  /// Sends large values from the page cache, so that small requests do not wait behind them.
  package let transfers: Lanes
  /// Relays large values to and from other nodes. No call here blocks on a disk, whereas a call in `transfers` may if a
  /// page has been evicted.
  package let relays: Lanes
  /// Runs the requests that the node itself initiates, and other background work that needs no disk.
  package let network: IOExecutor
  /// Runs the store's calls that may block on a disk.
  package private(set) var disk: IOExecutor
  /// Receives large values, which may also block on the disk.
  private var arrivals: Lanes
  /// Hashes large values while they are received.
  package private(set) var digests: DigestThreads
  /// Runs syncs, which can take long on a busy disk.
  private var sync: IOExecutor
  /// Frees the space of replaced and deleted files.
  package private(set) var closer: FileCloser
  /// Runs the self-check.
  package private(set) var probe: IOExecutor
  /// Runs calls that external systems can block indefinitely: name resolution and reading the configuration files.
  package let externalCalls: IOExecutor

  /// The maximum number of lanes in a pool. This many processors saturate a fast network, and each lane costs
  /// descriptors and memory.
  package static let lanesMax = 16
  /// The maximum number of large values that can be received without waiting for each other's disk calls. A disk
  /// handles only a few at a time.
  package static let receiveLanesMax = 32

  /// Starts all threads.
  package init() throws(SystemError) {
    let processors = Process.processorCount
    let laneCount = min(max(2, processors), Self.lanesMax)
    connections = try Lanes(name: "connection", count: laneCount)
    transfers = try Lanes(name: "transfer", count: laneCount)
    relays = try Lanes(name: "relay", count: laneCount)
    network = try IOExecutor(name: "network", threadCount: max(2, processors))
    // Enough that a few slow disk calls leave threads for others; a thread costs little while it waits.
    disk = try IOExecutor(name: "disk", threadCount: max(8, 4 * processors))
    arrivals = try Lanes(name: "arrival", count: min(max(4, 2 * processors), Self.receiveLanesMax))
    digests = try DigestThreads(processorCount: laneCount)
    // The file system can commit many syncs together if they are issued concurrently.
    sync = try IOExecutor(name: "sync", threadCount: max(16, 4 * processors))
    closer = try FileCloser()
    probe = try IOExecutor(name: "probe", threadCount: 1)
    externalCalls = try IOExecutor(name: "outside", threadCount: 4)
  }

  /// Maps all pools onto three executors, for a simulated node whose executors the simulation drives.
  package init(network: IOExecutor, disk: IOExecutor, sync: IOExecutor, closer: FileCloser) {
    let lanes = Lanes([network])
    (connections, transfers, relays, self.network) = (lanes, lanes, lanes, network)
    (self.disk, arrivals, self.sync, self.closer) = (disk, Lanes([disk]), sync, closer)
    // Digests of bytes in memory must not wait for a disk that hangs.
    (probe, externalCalls, digests) = (disk, disk, DigestThreads(on: network))
  }

  /// Returns the executors for an additional disk, with separate threads for all work that this disk can block. Its
  /// pools are smaller, because a host may have many disks.
  package func forDisk() throws(SystemError) -> Executors {
    let (group, processors) = (ThreadGroup(), min(max(2, Process.processorCount), 4))
    var executors = self
    executors.disk = try IOExecutor(name: "disk", threadCount: 6, in: group)
    executors.arrivals = try Lanes(name: "arrival", count: processors, in: group)
    executors.digests = try DigestThreads(processorCount: processors / 2, in: group)
    executors.sync = try IOExecutor(name: "sync", threadCount: 8, in: group)
    executors.closer = try FileCloser()
    executors.probe = try IOExecutor(name: "probe", threadCount: 1, in: group)
    return executors
  }

  /// The pools that the store uses.
  package var storeThreads: StoreThreads { StoreThreads(disk: disk, receiveLanes: arrivals, sync: sync) }

  /// The lanes that serve connections and transfers, which a disk does not block.
  package var lanes: [IOExecutor] { connections.executors + transfers.executors + relays.executors }

  /// Interrupts the waits for requests that have not arrived yet. Called when the node stops.
  package func interruptWaits() {
    for executor in lanes + arrivals.executors + [network, disk] { executor.interruptWaits() }
  }
}
