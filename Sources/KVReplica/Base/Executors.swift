import KVCore
import KVLinux
import KVStore

/// The threads of a node, each kind for what the others must not wait for.
///
/// A disk that hangs or is slow holds up `disk`, `arrivals`, `digests`, `sync`, `closer` and `probe`, and nothing else. The other threads
/// make these calls about the store, and no others; each finds what it needs in memory or gives up:
///
/// - `connections`: fstat(2) and preadv2(2) of a small value that is kept open. Its inode is in memory, and its bytes are asked for
///   only if the page cache has all of them (cachestat(2), `RWF_NOWAIT`).
/// - `connections` and `network`, for values and for votes: openat2(2) and fstat(2). The kernel must know the whole way to the file
///   (`RESOLVE_CACHED`), and this process must have read its attributes before (`KnownValues`): fgetxattr(2) may read a block. That a
///   name is absent is known without the disk only if the kernel has looked for it before.
/// - `connections` and `network`: fstatvfs(2). File systems count their free space in memory.
/// - `transfers`: sendfile(2) of what the page cache has. It was asked about each 2 MiB just before; a page that is dropped in between
///   is waited for.
///
/// Files are opened with `O_NOATIME`, since to note when one was read may take the disk. Before Linux 6.5 there is no cachestat(2): to
/// ask for bytes that are not in memory then begins to read them, which waits if the disk's queue is full.
package struct Executors: Sendable {
  /// Connections: heads, refusals, small values that the page cache holds or another node has, and what others are asked about
  /// their keys.
  package let connections: Lanes
  /// Large values that the page cache holds, on their way out. Small requests do not wait behind them.
  package let transfers: Lanes
  /// Large values that another node takes or has. Here no call blocks on a disk, as one may that sends from the page cache
  /// what is there no more.
  package let relays: Lanes
  /// What a node asks of others of its own accord, and its other upkeep that takes no disk.
  package let network: IOExecutor
  /// What the store does, where a call may block on a disk.
  package private(set) var disk: IOExecutor
  /// Large values on their way in, which may block on the disk too.
  private var arrivals: Lanes
  /// Hashes them meanwhile.
  package private(set) var digests: DigestThreads
  /// Syncs, which a busy disk holds up for long.
  private var sync: IOExecutor
  /// Frees the space of what was replaced or deleted.
  package private(set) var closer: FileCloser
  /// The self-check's own.
  package private(set) var probe: IOExecutor
  /// What others hold up for as long as they like: the resolver, and the configuration's files.
  package let outside: IOExecutor

  /// As many processors fill a fast network; a lane costs descriptors and memory.
  package static let lanesMax = 16
  /// How many large values may come in without waiting for another's disk calls; a disk takes few at a time.
  package static let arrivalsMax = 32

  /// Starts them all.
  package init() throws(SystemError) {
    let processors = Process.processorCount
    let laneCount = min(max(2, processors), Self.lanesMax)
    connections = try Lanes(name: "connection", count: laneCount)
    transfers = try Lanes(name: "transfer", count: laneCount)
    relays = try Lanes(name: "relay", count: laneCount)
    network = try IOExecutor(name: "network", threadCount: max(2, processors))
    // Enough that a few slow disk calls leave threads for others; a thread costs little while it waits.
    disk = try IOExecutor(name: "disk", threadCount: max(8, 4 * processors))
    arrivals = try Lanes(name: "arrival", count: min(max(4, 2 * processors), Self.arrivalsMax))
    digests = try DigestThreads(processorCount: laneCount)
    // The file system makes many durable in one go, if it is asked for them at once.
    sync = try IOExecutor(name: "sync", threadCount: max(16, 4 * processors))
    closer = try FileCloser()
    probe = try IOExecutor(name: "probe", threadCount: 1)
    outside = try IOExecutor(name: "outside", threadCount: 4)
  }

  /// Has three executors do everything: those of a node in a simulation, which drives them.
  package init(network: IOExecutor, disk: IOExecutor, sync: IOExecutor, closer: FileCloser) {
    let lanes = Lanes([network])
    (connections, transfers, relays, self.network) = (lanes, lanes, lanes, network)
    (self.disk, arrivals, self.sync, self.closer) = (disk, Lanes([disk]), sync, closer)
    (probe, outside, digests) = (disk, disk, DigestThreads(on: disk))
  }

  /// The same for a further disk: with threads of its own for all that the disk may hold up. They are fewer, as disks are many.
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

  /// Those that belong to the store.
  package var ofStore: StoreThreads { StoreThreads(disk: disk, arrivals: arrivals, sync: sync) }

  /// The threads that no disk holds up.
  package var lanes: [IOExecutor] { connections.executors + transfers.executors + relays.executors }

  /// Ends the waits of requests that have not come yet: the node stops.
  package func interruptWaits() {
    for executor in lanes + arrivals.executors + [network, disk] { executor.interruptWaits() }
  }
}
