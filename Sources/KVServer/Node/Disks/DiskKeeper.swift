import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// The worker that finds and opens the disks of `Disks=`, takes failing disks out of service, and publishes their state
/// to the cluster and the status. It never accesses a disk on its own threads.
struct DiskKeeper: Worker {
  /// Why a disk is out of service.
  struct Outage: Sendable {
    let state: DiskStatus.State
    let reason: String
    var since = Instant.now
  }

  /// A file system that has been examined and is not in use.
  struct UnusedFileSystem: Sendable {
    /// The reason why the file system is unused. Nil if the state of its disk already explains that.
    var complaint: String?
    /// The time at which to examine the file system again. Nil if that waits for an administrator's command or a new
    /// mount.
    var retryAt: Instant?
    var isEmpty = false
    /// Whether `kvctl disk add` would accept the file system.
    var canBeAdded = false
  }

  static let retryPause = Geometry.period(seconds: 60)

  let host: NodeParts
  let info: NodeInfo
  let system: DiskSystem
  let threads: DiskThreads
  let disks: DiskSet

  var table: DiskTable
  /// The table as it is stored in the data directory.
  private var saved: DiskTable
  var mounts = MountTable([])
  /// The running disks, by disk number.
  var runs: [Int: DiskRun] = [:]
  var outages: [Int: Outage] = [:]
  var outageCounts: [Int: Int] = [:]
  var errorsSince: [Int: Instant] = [:]
  /// The unused file systems, by device.
  var unusedFileSystems: [String: UnusedFileSystem] = [:]
  private var repeatedError = ErrorLogThrottle()

  init(host: NodeParts, _ info: NodeInfo, _ system: DiskSystem, _ disks: DiskSet) throws {
    let table: DiskTable
    do throws(SystemError) { table = try DiskFiles.table(in: host.store.dataDirectory.root) } catch {
      throw StoreRefusal(
        description: "data directory \(host.dataPath): \(error); remove that file to have the disks found anew")
    }
    if !table.entries.isEmpty { _ = host.current.replace(by: host.current.value.configuration.withSelfAsDefaultPeer) }
    (self.host, self.table, saved, self.info, self.system, self.disks) = (host, table, table, info, system, disks)
    threads = DiskThreads { [executors = host.executors] in try system.threads(executors) }
  }

  var configuration: Configuration { host.current.value.configuration }
  var members: HostMembers { host.replica.peerRequests.host }
  private var isNeeded: Bool {
    !configuration.diskPatterns.isEmpty || !table.entries.isEmpty || members.newestLayout?.current.hasDisks == true
  }

  var pace: Duration { isNeeded ? .seconds(2) : Self.idlePace }
  var events: [Event] { [disks.wakeup] }

  func name(_ number: Int) -> String { MemberName.of(configuration.nodeName, disk: number) }

  /// Opens the disks, before anything is served.
  mutating func prepare() async {
    guard isNeeded else { return }
    await scan { _ in .none }
    // Scan first without claiming empty disks: a host that has merely lost its table does not know which numbers are
    // taken.
    if table.entries.isEmpty { await rescan { _ in .takeIfEmpty } }
    await settle()
    await host.replica.peerRequests.catchUp(with: configuration.nodeName, host.current.value)
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    let (isReloaded, requests) = (disks.takeReload(), disks.takeRequests())
    guard isNeeded || isReloaded || !requests.isEmpty else { return }
    if isReloaded {
      // Publish first, so that a first layout does not assign values to the data directory while the disks are being
      // opened.
      publish()
      // An empty disk in the place of a failed one is a replacement, which requires the checks of an administrator's
      // command.
      await rescan { [table] in table.numbers(at: $0.path).isEmpty ? .takeIfEmpty : .retry }
    } else {
      await reopen(remountedDevices)
    }
    await settle()
    if isReloaded { members.exchangeLocalState() }
    for (order, reply) in requests {
      let result = await Result(of: { () async throws(Failure) in try await execute(order) })
      await settle()
      reply.put(result)
    }
  }

  /// Writes the table if it has changed. If the write fails, reverts to the stored table and throws.
  mutating func save() async throws(Failure) {
    guard table != saved else { return }
    do throws(SystemError) { try await host.store.save(table) } catch {
      table = saved
      throw Failure(.storeFailed, "DISK: the data directory's file 'disks' cannot be written: \(error)")
    }
    saved = table
  }

  mutating func logError(_ text: String) { if repeatedError.note(text, at: .now) { host.logger.error("\(text)") } }

  /// The disks that the host reports to the cluster. A read-only disk is included, because values can still be copied
  /// from it.
  var reportedDisks: [Int: DiskNode] {
    runs.compactMapValues(\.node).filter { outages[$0] == nil || $1.parts.store.isOpenedReadOnly }
  }

  /// The disks that layout changes no longer wait for: they have been out of service for `DiskGrace=`, or an
  /// administrator has removed them while a running change still depends on them.
  var disksPastGracePeriod: Set<Int> {
    let awaited = members.newestLayout?.next?.members.map(\.name) ?? []
    let found = outages.filter { number, outage in
      let isRemoved =
        table.entries[number]?.role == .leaving && reportedDisks[number] == nil && awaited.contains(name(number))
      return isRemoved || configuration.diskGrace.map { Instant.now.since(outage.since) >= $0 } ?? false
    }
    return Set(found.keys)
  }

  private mutating func settle() async {
    updateOutages()
    if let layout = members.newestLayout, !runs.contains(where: { $1.isOpening && outages[$0] == nil }) {
      let before = table
      if configuration.storesOnDisksOnly, table.entries[0]?.role == .storing,
        (try? checkEnoughDisksRemain(without: 0)) != nil
      {
        table.entries[0]?.role = .leaving
      }
      table.updateRoles(
        layout, host: configuration.nodeName, working: reportedDisks.mapValues(\.parts.store.disk),
        busy: Set(reportedDisks.filter(\.value.isBusy).keys), overdue: disksPastGracePeriod)
      for (number, entry) in table.entries where entry.isGivenUp && before.entries[number]?.isGivenUp != true {
        host.logger.warning("\(name(number)) is given up: replace or remove it; kvctl status shows the commands")
      }
      do throws(Failure) { try await save() } catch { logError(error.message) }
    }
    for (number, entry) in table.entries where entry.role == .removed {
      runs[number]?.stop(.emptied)
      outages[number] = nil
    }
    publish()
  }
}
