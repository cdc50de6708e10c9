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
  }

  /// One failed self-check may be the host's fault, such as a lack of descriptors. Two are the disk's.
  private static let errorPatience = SelfCheck.interval * 1.2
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
  private var errorsSince: [Int: Instant] = [:]
  /// By device.
  var idle: [String: Idle] = [:]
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
    if isReloaded { await rescan { _ in .takeIfEmpty } } else { await scan { _ in .none } }
    await settle()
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

  // MARK: Which disks work

  var working: [Int: DiskNode] { runs.filter { outages[$0.key] == nil }.compactMapValues(\.node) }

  var overdue: Set<Int> {
    guard let grace = configuration.diskGrace else { return [] }
    return Set(outages.filter { Instant.now.since($1.since) >= grace }.keys)
  }

  private mutating func settle() async {
    judge()
    if let layout = members.newest, !runs.contains(where: { $1.isOpening && outages[$0] == nil }) {
      let before = table
      table.follow(
        layout, host: configuration.nodeName, working: working.mapValues(\.parts.store.disk),
        busy: Set(working.filter(\.value.isBusy).keys), overdue: overdue)
      for (number, entry) in table.entries where entry.isGivenUp && before.entries[number]?.isGivenUp != true {
        host.logger.warning("\(name(number)) is given up: replace it (kvctl disk replace)")
      }
      do throws(Failure) { try await save() } catch { complain(error.message) }
    }
    for (number, entry) in table.entries where entry.role == .removed {
      runs[number]?.stop()
      outages[number] = nil
    }
    publish()
  }

  /// Finds out which disks have gone out of service, and which are back.
  mutating func judge() {
    for (number, entry) in table.entries.sorted(by: { $0.key < $1.key }) where number > 0 {
      guard let run = runs[number] else {
        let isSeen = outages[number] != nil && matching.contains { $0.path == entry.path && $0.source == entry.device }
        if entry.role != .removed, !isSeen { note(Outage(state: .missing, reason: Self.absence), of: number) }
        continue
      }
      switch run.phase {
      case .opening where Instant.now.since(run.began) > DiskThreads.patience * 3:
        note(Outage(state: .hanging, reason: "its store does not open"), of: number)
      case .opening, .stopping: break
      case .open(let node): judge(node, run, number)
      case .ended(let reason):
        runs[number] = nil
        guard let reason else { break }
        note(Outage(state: .failed, reason: reason), of: number)
        idle[run.device] = Idle(retryAt: .after(Self.retryPause))
      }
    }
  }

  private static let absence = "it is not mounted at a path of Disks="

  private mutating func judge(_ node: DiskNode, _ run: DiskRun, _ number: Int) {
    let (health, failedSync) = (node.parts.health, node.parts.store.readOnlyReason)
    guard mounts.has(device: run.device), !health.isOverdue else {
      note(
        mounts.has(device: run.device)
          ? Outage(state: .hanging, reason: "\(DiskThreads.Hanging())") : Outage(state: .missing, reason: Self.absence),
        of: number)
      return run.stop()
    }
    guard let reason = failedSync ?? health.verdict.error else {
      errorsSince[number] = nil
      if outages.removeValue(forKey: number) != nil { host.logger.notice("\(name(number)) is in service again") }
      return
    }
    let since = errorsSince[number] ?? .now
    errorsSince[number] = since
    guard failedSync != nil || Instant.now.since(since) >= Self.errorPatience else { return }
    note(Outage(state: .failed, reason: reason), of: number)
    // Without other copies, what it can still read is worth more than that it can be unmounted.
    guard members.newest?.current.copies != 1 else { return }
    run.stop()
    // After a failed sync, the page cache may show what the disk does not have.
    idle[run.device] = Idle(retryAt: failedSync == nil ? .after(Self.retryPause) : nil)
  }

  mutating func note(_ outage: Outage, of number: Int) {
    var outage = outage
    if let since = outages[number]?.since {
      outage.since = since
    } else {
      outageCounts[number, default: 0] += 1
      host.logger.error(
        "\(name(number)) is out of service: \(outage.reason)",
        metadata: ["path": "\(table.entries[number]?.path ?? "")"])
    }
    outages[number] = outage
  }
}
