import KVCore
import KVLinux
import KVReplica
import KVServer
import KVWire
import Logging
import SimulationSupport
import Synchronization

/// A host with its disk, and the node that runs there if one does.
final class SimulatedHost: Sendable {
  /// What runs on the host.
  private struct Process: Sendable {
    let node: Node
    let threads: IOExecutor
    let crew: Int
  }

  private struct State {
    var process: Process?
    var configuration: Configuration
    /// How often the disk was taken over by another process.
    var turn = 0
    var isInstalled = false
  }

  let index: Int
  private let driver: Driver
  private let network: SimulatedNetwork
  private let directory: String
  private let closer: FileCloser
  private let skewNanoseconds: Int64
  private let logger: Logger
  private let state: Mutex<State>

  init(
    _ index: Int, _ configuration: Configuration, in directory: String, _ driver: Driver, _ network: SimulatedNetwork,
    _ closer: FileCloser, _ logger: Logger
  ) {
    (self.index, self.driver, self.network, self.closer) = (index, driver, network, closer)
    (self.directory, self.logger) = ("\(directory)/node\(index + 1)", logger)
    skewNanoseconds = driver.draw { random in Int64(random.ticks(-0.5...0.5) * 1e9) }
    state = Mutex(State(configuration: configuration))
  }

  var name: String { "node\(index + 1)" }
  var isUp: Bool { state.withLock { $0.process != nil } }
  /// Whether a node has ever run here.
  var isInstalled: Bool { state.withLock { $0.isInstalled } }
  private var dataPath: String { state.withLock { "\(directory)-\($0.turn)" } }

  /// Starts a node on the disk.
  func start() throws {
    let network = try IOExecutor(name: "network", threadCount: 0)
    let disk = try IOExecutor(name: "disk", threadCount: 0)
    var configuration = state.withLock { $0.configuration }
    configuration.dataDirectory = dataPath
    let node = try Node(
      configuration, version: "simulated", openFilesMax: 4096, logger: logger,
      executors: Executors(network: network, disk: disk, closer: closer)
    ) { [index, self] addresses, timeout, idleTimeout throws(StreamError) in
      try await self.network.connect(
        .host(index), to: Self.index(of: addresses[0]), within: timeout, idleTimeout: idleTimeout)
    }
    let crew = driver.add(Driver.Crew(executors: [network, disk], skewNanoseconds: skewNanoseconds))
    Task(executorPreference: network) { await node.work() }
    state.withLock { ($0.process, $0.isInstalled) = (Process(node: node, threads: network, crew: crew), true) }
  }

  /// Kills the node: nothing of what it was about to do is done, and what it has done is on the disk.
  func kill() throws {
    guard let process = state.withLock({ $0.process.take() }) else { return }
    driver.dismiss(process.crew)
    network.cutConnections(of: index)
    try moveData()
  }

  /// Puts an empty disk in, while no node runs.
  func replaceDisk() { state.withLock { $0.turn += 1 } }

  /// Goes by other settings, at once if the node runs.
  func take(_ change: @Sendable (inout Configuration) -> Void) {
    let (process, configuration) = state.withLock { state in
      change(&state.configuration)
      return (state.process, state.configuration)
    }
    guard let process else { return }
    Task(executorPreference: process.threads) { await process.node.take(configuration) }
  }

  /// The names of the files with parts. Those of deletions have no bytes.
  var partFiles: [String] {
    let values = "\(dataPath)/values"
    return ((try? Directory(path: values).names()) ?? []).flatMap { group in
      ((try? Directory(path: "\(values)/\(group)").names()) ?? []).filter { name in
        name.hasPrefix("%00kvnode%2Fpart%2F")
          && (try? File.status(ofPath: "\(values)/\(group)/\(name)"))?.byteCount != 0
      }
    }
  }

  /// Serves a connection.
  func accept(_ socket: Handoff<Socket>) {
    guard let process = state.withLock({ $0.process }) else { return }
    Task(executorPreference: process.threads) { await process.node.serve(socket.take()) }
  }

  /// The process still has the directory open and locked, and the next one is not to wait for that. The index is made anew
  /// after a crash anyway.
  private func moveData() throws {
    let before = dataPath
    state.withLock { $0.turn += 1 }
    let names = try Directory(path: before).names()
    _ = try Directory(path: dataPath, making: true)
    for name in names where name != "index" {
      try KVLinux.Process.rename("\(before)/\(name)", to: "\(dataPath)/\(name)")
    }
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
