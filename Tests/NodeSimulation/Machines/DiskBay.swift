import KVLinux
import KVReplica
import KVServer
import KVStore
import SimulationSupport
import Synchronization

/// The disks that `Disks=` names on one host. Each that is put in gets a new mount point.
final class DiskBay: Sendable {
  private struct State {
    var disks: [SimulatedDisk] = []
    var insertedCount = 0
    var returnedPaths: Set<String> = []
    /// Until when the threads of each disk hang.
    var hangingUntilSeconds = [Double](repeating: 0, count: DiskBay.laneCount)
  }

  /// Enough for four disks, and three that are still being let go of.
  static let laneCount = 7

  private let prefix: String
  private let make: @Sendable (_ path: String) -> SimulatedDisk
  private let state = Mutex(State())

  init(prefix: String, count: Int, make: @escaping @Sendable (_ path: String) -> SimulatedDisk) {
    (self.prefix, self.make) = (prefix, make)
    for _ in 0..<count { insert(DiskImage()) }
  }

  var disks: [SimulatedDisk] { state.withLock { $0.disks } }
  var patterns: [String] { disks.isEmpty ? [] : ["\(prefix)*"] }

  /// The directories of the stores on them.
  var storePaths: [String] {
    disks.map { DiskFiles.storePath(on: $0.path) }.filter { (try? File.status(ofPath: "\($0)/node")) != nil }
  }

  @discardableResult
  func insert(_ image: DiskImage) -> SimulatedDisk {
    let disk = make("\(prefix)\(state.withLock { $0.insertedCount })")
    disk.replace(by: image)
    state.withLock { ($0.disks, $0.insertedCount) = ($0.disks + [disk], $0.insertedCount + 1) }
    return disk
  }

  /// A mounted disk that no node has taken yet.
  func emptyDisk() throws -> SimulatedDisk {
    if let disk = disks.first(where: { $0.image.inode(at: [DiskFiles.storeName]) == nil }) { return disk }
    let disk = insert(DiskImage())
    try disk.mount()
    return disk
  }

  /// Puts a disk back that was pulled.
  func putBack(_ image: DiskImage) throws {
    let disk = insert(image)
    noteReturn(of: disk)
    try disk.mount()
  }

  /// Records that a disk has its content of an earlier time.
  func noteReturn(of disk: SimulatedDisk) { state.withLock { _ = $0.returnedPaths.insert(disk.path) } }

  /// Takes out a removed disk if it was away for a while. Its removal may have ended without it, and no node opens it again to empty it.
  func discardIfReturned(_ path: String) {
    guard state.withLock({ $0.returnedPaths.contains(path) }) else { return }
    for disk in disks where disk.path == path { _ = pull(disk) }
  }

  /// From now on every call about the disk fails. Returns what it has kept.
  func pull(_ disk: SimulatedDisk) -> DiskImage {
    state.withLock { $0.disks.removeAll { $0 === disk } }
    disk.defects.errorShare = 1
    return disk.imageAfterPowerCut()
  }

  subscript(hangingUntilSecondsOf lane: Int) -> Double {
    get { state.withLock { $0.hangingUntilSeconds[lane] } }
    set { state.withLock { $0.hangingUntilSeconds[lane] = newValue } }
  }

  /// What a node sees of them, if it has these executors for them. A sync takes time only if it has to go to a `syncLane`.
  func system(_ lanes: [IOExecutor], syncLane: IOExecutor?) -> DiskSystem {
    final class Rest: Sendable {
      let lanes: Mutex<ArraySlice<IOExecutor>>
      init(_ lanes: [IOExecutor]) { self.lanes = Mutex(lanes[...]) }
    }
    let rest = Rest(lanes)
    return DiskSystem {
      MountTable(
        self.disks.filter(\.isMounted).map { MountTable.Mount(path: $0.path, device: $0.path, source: $0.path) })
    } threads: { host in
      guard let lane = rest.lanes.withLock({ $0.popFirst() }) else {
        throw Violation("a node keeps the threads of disks that are gone")
      }
      return Executors(network: host.network, disk: lane, sync: syncLane ?? lane, closer: host.closer)
    }
  }
}
