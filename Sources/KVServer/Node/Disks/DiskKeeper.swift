import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// The worker that finds the disks of `Disks=`, opens them, takes those out of service that fail, and tells the cluster and the
/// status. It never touches a disk on its own threads.
struct DiskKeeper: Worker {
  /// Why a disk is out of service.
  struct Outage: Sendable {
    let state: DiskStatus.State
    let reason: String
    var since = Instant.now
  }

  /// A file system that was looked at, and is not in use.
  struct Idle: Sendable {
    /// Nil if the disk that it is says enough.
    var complaint: String?
    /// Nil if it is left alone until the administrator asks, or it is mounted anew.
    var retryAt: Instant?
    var isEmpty = false
    /// Whether `kvctl disk add` would take it.
    var canBeAdded = false
  }

  /// The threads of many disks leave much freed memory behind.
  private static let trimPause = Duration.seconds(30)
  static let retryPause = Geometry.period(seconds: 60)

  let host: NodeParts
  let info: NodeInfo
  let system: DiskSystem
  let threads: DiskThreads
  let disks: DiskSet

  var table: DiskTable
  /// What the data directory has of it.
  private var saved: DiskTable
  var mounts = MountTable([])
  /// By number.
  var runs: [Int: DiskRun] = [:]
  var outages: [Int: Outage] = [:]
  var outageCounts: [Int: Int] = [:]
  var errorsSince: [Int: Instant] = [:]
  /// By device.
  var idle: [String: Idle] = [:]
  private var nextTrim = Instant.now
  private var trouble = RepeatedError()

  init(host: NodeParts, _ info: NodeInfo, _ system: DiskSystem, _ disks: DiskSet) throws {
    let table: DiskTable
    do throws(SystemError) { table = try DiskFiles.table(in: host.store.dataDirectory.root) } catch {
      throw StoreRefusal(
        description: "data directory \(host.dataPath): \(error); remove that file to have the disks found anew")
    }
    if !table.entries.isEmpty { _ = host.current.replace(by: host.current.value.configuration.listingItself) }
    (self.host, self.table, saved, self.info, self.system, self.disks) = (host, table, table, info, system, disks)
    threads = DiskThreads { [executors = host.executors] in try system.threads(executors) }
  }

  var configuration: Configuration { host.current.value.configuration }
  var members: HostMembers { host.replica.peerRequests.host }
  private var isNeeded: Bool {
    !configuration.diskPatterns.isEmpty || !table.entries.isEmpty || members.newest?.current.hasDisks == true
  }

  var pace: Duration { isNeeded ? .seconds(2) : Self.idlePace }
  var events: [Event] { [disks.news] }

  func name(_ number: Int) -> String { MemberName.of(configuration.nodeName, disk: number) }

  /// Opens the disks, before anything is served.
  mutating func prepare() async {
    guard isNeeded else { return }
    await scan { _ in .none }
    // A host that has only lost its table does not know which numbers are taken.
    if table.entries.isEmpty { await rescan { _ in .takeIfEmpty } }
    await settle()
    await host.replica.peerRequests.catchUp(with: configuration.nodeName, host.current.value)
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    let (isReloaded, requests) = (disks.takeReload(), disks.takeRequests())
    guard isNeeded || isReloaded || !requests.isEmpty else { return }
    if isReloaded {
      // No first layout is to give values to the data directory while the disks are opened.
      publish()
      // An empty disk in the place of a failed one is a replacement, which needs the checks of an administrator's order.
      await rescan { [table] in table.numbers(at: $0.path).isEmpty ? .takeIfEmpty : .retry }
    } else {
      await reopen(remountedDevices)
    }
    await settle()
    if isReloaded { members.exchange() }
    if !runs.isEmpty, Instant.now >= nextTrim {
      Process.trimHeap()
      nextTrim = .after(Self.trimPause)
    }
    for (order, reply) in requests {
      let result = await Result(of: { () async throws(Failure) in try await carryOut(order) })
      await settle()
      reply.put(result)
    }
  }

  /// Writes the table if it has changed, and otherwise goes back to what the disk has.
  mutating func save() async throws(Failure) {
    guard table != saved else { return }
    do throws(SystemError) { try await host.store.save(table) } catch {
      table = saved
      throw Failure(.storeFailed, "DISK: the data directory's file 'disks' cannot be written: \(error)")
    }
    saved = table
  }

  mutating func complain(_ text: String) { if trouble.note(text, at: .now) { host.logger.error("\(text)") } }

  /// The disks that the host reports to the cluster. One that can only be read is still a source.
  var working: [Int: DiskNode] {
    runs.compactMapValues(\.node).filter { outages[$0] == nil || $1.parts.store.isOpenedReadOnly }
  }

  /// The disks for which no change waits: they have been out of service for `DiskGrace=`, or an administrator has removed them while
  /// a running change still counts on them.
  var overdue: Set<Int> {
    let awaited = members.newest?.next?.members.map(\.name) ?? []
    let found = outages.filter { number, outage in
      let isRemoved =
        table.entries[number]?.role == .leaving && working[number] == nil && awaited.contains(name(number))
      return isRemoved || configuration.diskGrace.map { Instant.now.since(outage.since) >= $0 } ?? false
    }
    return Set(found.keys)
  }

  private mutating func settle() async {
    judge()
    if let layout = members.newest, !runs.contains(where: { $1.isOpening && outages[$0] == nil }) {
      let before = table
      if configuration.storesOnDisksOnly, table.entries[0]?.role == .storing,
        (try? checkOthersSuffice(without: 0)) != nil
      {
        table.entries[0]?.role = .leaving
      }
      table.follow(
        layout, host: configuration.nodeName, working: working.mapValues(\.parts.store.disk),
        busy: Set(working.filter(\.value.isBusy).keys), overdue: overdue)
      for (number, entry) in table.entries where entry.isGivenUp && before.entries[number]?.isGivenUp != true {
        host.logger.warning("\(name(number)) is given up: replace or remove it; kvctl status shows the commands")
      }
      do throws(Failure) { try await save() } catch { complain(error.message) }
    }
    for (number, entry) in table.entries where entry.role == .removed {
      runs[number]?.stop(.emptied)
      outages[number] = nil
    }
    publish()
  }
}
