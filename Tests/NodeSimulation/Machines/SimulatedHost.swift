import KVCore
import KVLinux
import KVReplica
import KVServer
import KVWire
import Logging
import SimulatedSystem
import SimulationSupport
import Synchronization

/// A host with its disks, and the node that runs there if one does.
final class SimulatedHost: Sendable {
  private struct State {
    /// The driver's number for what runs on the host.
    var process: Int?
    /// Nil while it starts.
    var node: Node?
    var diskThreads: IOExecutor?
    var configuration: Configuration
    var level: ProtocolLevel
    var changeCount = 0
    var isInstalled = false
    var startFailure: String?
    var slowSeconds = 0.0
    var syncSecondsMin = 0.0
    var clockErrorSeconds: Int64 = 0
    var stalledUntilSeconds = 0.0
    var dataDiskHangsUntilSeconds = 0.0
  }

  let index: Int
  let fuse = Fuse()
  let dataDisk: SimulatedDisk
  let bay: DiskBay
  let systemDisk: SimulatedDisk
  private let driver: Driver
  private let network: SimulatedNetwork
  private let closer: FileCloser
  private let skewNanoseconds: Int64
  private let isAmongDisks: Bool
  /// Several slow disks whose syncs take no time would look like a slow link.
  private let timesSyncs: Bool
  private let state: Mutex<State>

  init(_ index: Int, _ setting: Setting, _ driver: Driver, _ network: SimulatedNetwork, _ closer: FileCloser) {
    (self.index, self.driver, self.network, self.closer) = (index, driver, network, closer)
    (isAmongDisks, timesSyncs) = (setting.has(.disks), setting.has(.sickHost))
    let order: DiskJournal.Order = setting.has(.journal) ? .journal : .eachFile
    dataDisk = SimulatedDisk(path: "data\(index + 1)", order, driver, fuse, hasIndex: setting.has(.kills))
    systemDisk = SimulatedDisk(path: "state\(index + 1)", order, driver, fuse)
    bay = DiskBay(prefix: "disk\(index + 1)-", count: setting.diskCounts[index]) { [fuse] in
      SimulatedDisk(path: $0, order, driver, fuse, hasIndex: setting.has(.kills))
    }
    skewNanoseconds = driver.draw { random in Int64(random.ticks(-0.5...0.5) * 1e9) }
    var configuration = setting.configuration(ofHost: index)
    (configuration.dataDirectory, configuration.diskPatterns, configuration.diskGrace) = (
      dataDisk.path, bay.patterns, nil
    )
    state = Mutex(State(configuration: configuration, level: setting.story?.level ?? .current))
  }

  var name: String { "node\(index + 1)" }
  var isUp: Bool { state.withLock { $0.node != nil } }
  /// Whether a node has ever run here.
  var isInstalled: Bool { state.withLock { $0.isInstalled } }

  /// How long a sync takes at most beyond the usual.
  var slowSeconds: Double {
    get { state.withLock { $0.slowSeconds } }
    set { state.withLock { $0.slowSeconds = newValue } }
  }

  /// How long a sync of the data directory takes at least.
  var syncSecondsMin: Double {
    get { state.withLock { $0.syncSecondsMin } }
    set { state.withLock { $0.syncSecondsMin = newValue } }
  }

  /// By how much its wall clock is ahead, beside its usual skew.
  var clockErrorSeconds: Int64 {
    get { state.withLock { $0.clockErrorSeconds } }
    set { state.withLock { $0.clockErrorSeconds = newValue } }
  }

  private var stallSeconds: Double { max(state.withLock { $0.stalledUntilSeconds } - driver.seconds, 0) }

  /// Has the node stand still for so long, as between SIGSTOP and SIGCONT.
  func stall(for seconds: Double) async {
    driver.note("stalls", "\(name) stands still for \(seconds) s")
    state.withLock { $0.stalledUntilSeconds = driver.seconds + seconds }
    await pause(seconds)
  }

  /// How long the threads of the data directory remain blocked.
  private var dataDiskWaitSeconds: Double {
    max(state.withLock { $0.dataDiskHangsUntilSeconds } - driver.seconds, stallSeconds)
  }

  /// Blocks the threads of all disks that store values for that long.
  func hangStoringDisks(for seconds: Double) async {
    startHangingStoringDisks(for: seconds)
    await pause(seconds)
  }

  /// Like `hangStoringDisks(for:)`, but returns at once. A disk thread that is running finishes its job first.
  func startHangingStoringDisks(for seconds: Double) {
    driver.note("disks hanging", "the disks of \(name) hang for \(seconds) s")
    let endSeconds = driver.seconds + seconds
    if bay.disks.isEmpty { state.withLock { $0.dataDiskHangsUntilSeconds = endSeconds } }
    for lane in 0..<DiskBay.laneCount { bay[hangingUntilSecondsOf: lane] = endSeconds }
  }

  /// Starts a node unless one runs, and returns when it serves or was killed.
  func start() async throws {
    guard state.withLock({ $0.process == nil }) else { return }
    for disk in [dataDisk, systemDisk] + bay.disks { try disk.mount() }
    var lanes = try
      (["network", "disk", "sync"] + repeatElement("further", count: bay.disks.isEmpty ? 0 : DiskBay.laneCount)).map {
        Driver.Lane(
          executor: try IOExecutor(name: $0, threadCount: 0), fuse: fuse,
          skewNanoseconds: { [self] in skewNanoseconds + clockErrorSeconds * 1_000_000_000 })
      }
    lanes[0].delaySeconds = { [self] _ in stallSeconds }
    lanes[1].delaySeconds = { [self] in dataDiskWaitSeconds + $0.ticks(0...slowSeconds / 10) }
    lanes[2].delaySeconds = { [self] in dataDiskWaitSeconds + syncSecondsMin + $0.ticks(0...0.004 + slowSeconds) }
    for place in lanes.indices.dropFirst(3) {
      lanes[place].delaySeconds = { [self] in
        max(stallSeconds, bay[hangingUntilSecondsOf: place - 3] - driver.seconds)
          + $0.ticks(0...0.0005 + slowSeconds / 10)
      }
    }
    let system = bay.system(lanes.dropFirst(3).map(\.executor), syncLane: timesSyncs ? lanes[1].executor : nil)
    let executors = Executors(
      network: lanes[0].executor, disk: lanes[1].executor, sync: lanes[2].executor, closer: closer)
    let process = driver.add(lanes)
    state.withLock { ($0.process, $0.isInstalled, $0.startFailure) = (process, true, nil) }
    driver.start(in: process) { await self.runNode(on: executors, system) }
    while state.withLock({ $0.process == process && $0.node == nil && $0.startFailure == nil }) { await pause(0.005) }
    if let failure = state.withLock({ $0.startFailure }) { throw Violation("\(name) does not start: \(failure)") }
  }

  /// Restarts the node as a release of that level. It states the level, but otherwise behaves like this release.
  func install(_ level: ProtocolLevel) async throws {
    kill()
    state.withLock { $0.level = level }
    try await start()
  }

  private func runNode(on executors: Executors, _ system: DiskSystem) async {
    let changeCount = state.withLock { $0.changeCount }
    do {
      let node = try Node(
        state.withLock { $0.configuration }, version: "simulated", level: state.withLock { $0.level },
        openFilesMax: 4096,
        logger: Logger(label: name) { StoryLog(host: $0, driver: driver) }, stateDirectory: systemDisk.path,
        executors: executors, diskSystem: system
      ) { [index, network] addresses, timeout, idleTimeout throws(StreamError) in
        try await network.connect(
          .host(index), to: Self.index(of: addresses[0]), within: timeout, idleTimeout: idleTimeout)
      }
      await node.prepare()
      state.withLock { ($0.node, $0.diskThreads) = (node, executors.disk) }
      // A reload may have come meanwhile.
      if state.withLock({ $0.changeCount }) != changeCount { take { _ in } }
      await node.work()
    } catch {
      if !fuse.isBlown { state.withLock { $0.startFailure = "\(error)" } }
    }
  }

  /// Kills the node. What it has written stays visible, and may still be lost with the power.
  func kill() {
    guard let process = state.withLock({ $0.process.take() }) else { return }
    driver.note("kills", "\(name) is killed\(fuse.isBlown ? " in a system call" : "")")
    driver.dismiss(process)
    state.withLock { $0.node = nil }
    network.cutConnections(of: index, deliveringSent: !fuse.isBlown)
    for disk in [dataDisk, systemDisk] + bay.disks { disk.unmount() }
  }

  func losePower() {
    kill()
    driver.note("power cuts", "\(name) loses power")
    for disk in [dataDisk, systemDisk] + bay.disks { disk.losePower() }
  }

  /// The worst power cut.
  func loseAllUnsynced() {
    kill()
    for disk in [dataDisk, systemDisk] + bay.disks { disk.replace(by: disk.journal.afterPowerCut { false }) }
    losePower()
  }

  /// Kills the node, puts in a disk with that content, and confirms the change as docs/disks.md says.
  func replaceDisk(_ disk: SimulatedDisk? = nil, by image: DiskImage) {
    kill()
    simulated_system_mount_again()
    (disk ?? dataDisk).replace(by: image)
    (disk ?? dataDisk).forgetBadFiles()
    systemDisk.replace(by: DiskImage())
  }

  /// Changes the settings, at once if the node runs.
  func take(_ change: @Sendable (inout Configuration) -> Void) {
    state.withLock { state in
      change(&state.configuration)
      state.changeCount += 1
    }
    run { node in await node.apply(self.state.withLock { $0.configuration }) }
  }

  /// As `kvctl disk`. False if the node refuses, or dies.
  @discardableResult
  func order(_ order: AdminDiskCommand) async -> Bool { await refusal(of: .disk(order)) == nil }

  /// Gives an order, and returns what kvctl would print if it fails.
  func refusal(of order: AdminCommand) async -> String? {
    final class Refusal: Sendable { let text = Mutex<String?>("the node is down") }
    let refusal = Refusal()
    await runTool { [driver, node = state.withLock({ $0.node })] _ in
      do throws(Failure) {
        guard let text = try await node?.apply(order) else { return }
        driver.note("changes of disks", text)
        refusal.text.withLock { $0 = nil }
      } catch {
        refusal.text.withLock { $0 = error.message }
        throw error
      }
    }
    return refusal.text.withLock { $0 }
  }

  /// A layout with disks outgrows one block, and a simulated disk that is full does not even give back the blocks that it frees.
  func setFull(_ isFull: Bool) {
    for disk in [dataDisk] + bay.disks {
      if isAmongDisks { disk.defects.isAtReserve = isFull } else { disk.defects.isFull = isFull }
    }
  }

  /// Those that have values.
  var storingDisks: [SimulatedDisk] { bay.disks.isEmpty ? [dataDisk] : bay.disks }

  /// The data directory's disk, or a further one.
  func drawDisk() -> SimulatedDisk { driver.draw { $0.pick([dataDisk] + bay.disks) } }

  var storePaths: [String] { [dataDisk.path] + bay.storePaths }

  /// Serves a connection.
  func accept(_ socket: Handoff<Socket>) { run { await $0.serve(socket.take()) } }

  /// Runs a program such as `kvctl check` on one of the stores, beside the node. Returns when it has ended or died with the node.
  func runTool(on store: String? = nil, _ tool: @escaping @Sendable (String) async throws -> Void) async {
    final class End: Sendable { let isReached = Atomic(false) }
    let (end, process) = (End(), state.withLock { $0.process })
    let path = store ?? driver.draw { [storePaths] in $0.pick(storePaths) }
    run { [self] _ in
      do { try await tool(path) } catch { driver.tell("a tool on \(name) fails: \(error)") }
      end.isReached.store(true, ordering: .relaxed)
    }
    while isUp, state.withLock({ $0.process }) == process, !end.isReached.load(ordering: .relaxed) { await pause(0.05) }
  }

  /// How the node's index differs from its files; nil if it does not, or the node has died.
  func indexDifference() async -> String? {
    final class Finding: Sendable { let text = Mutex<String?>(nil) }
    guard case (let node?, let threads?) = state.withLock({ ($0.node, $0.diskThreads) }) else { return nil }
    let finding = Finding()
    await runTool { _ in
      // On these threads the store answers without a wait, in which the node could change a file.
      let text = try await withTaskExecutorPreference(threads) { try await IndexCheck(store: node.store).difference() }
      finding.text.withLock { $0 = text }
    }
    return finding.text.withLock { $0 }
  }

  private func run(_ work: @escaping @Sendable (Node) async -> Void) {
    guard case (let process?, let node?) = state.withLock({ ($0.process, $0.node) }) else { return }
    driver.start(in: process) { await work(node) }
  }

  /// Where the hosts are found.
  static func peer(_ index: Int) -> Peer {
    Peer(
      name: "node\(index + 1)", address: PeerAddress(host: .address(.v4(firstAddress + UInt32(index))), port: 7776))
  }

  private static let firstAddress: UInt32 = 0x0a00_0001

  private static func index(of address: SocketAddress) -> Int {
    guard case .v4(let bits)? = address.address else { preconditionFailure("hosts have IPv4 addresses") }
    return Int(bits - firstAddress)
  }
}
