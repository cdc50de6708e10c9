import KVCore
import KVLinux
import KVReplica
import Logging
import Synchronization

/// The rest of the node's view of the disks of `Disks=`, and its channel to the `DiskKeeper`, which alone changes them.
final class DiskSet: Sendable {
  /// The state of this host's disks, as `DiskKeeper` last published it.
  struct Findings: Sendable {
    /// The disks that accept requests, by number.
    var serving: [Int: DiskNode] = [:]
    var runs: [DiskRun] = []
    var reports = DiskReports()
  }

  typealias Request = (order: AdminDiskCommand, reply: Mailbox<Result<String, Failure>>)

  /// A weak reference to the data directory's handler, which itself holds this set.
  private struct Host { weak var requests: RequestHandler? }

  private static let requestsMax = 32
  /// How long to wait for a command's result. This is shorter than kvctl's timeout.
  private static let commandTimeout = Duration.seconds(50)

  /// Signalled when a command arrives or the configuration is reloaded.
  let wakeup = Event()
  private let findings = Mutex(Findings())
  private let requests = Mutex<[Request]>([])
  private let host = Mutex(Host())
  private let isReloaded = Atomic(false)

  var reports: DiskReports { findings.withLock { $0.reports } }
  var servingDisks: [DiskNode] { findings.withLock { $0.serving }.sorted { $0.key < $1.key }.map(\.value) }

  /// Returns the handler of a disk that accepts requests. The data directory has the number 0.
  subscript(number: Int) -> RequestHandler? {
    number == 0 ? host.withLock { $0.requests } : findings.withLock { $0.serving[number]?.requests }
  }

  func setDataDirectory(_ requests: RequestHandler) { host.withLock { $0.requests = requests } }

  /// Replaces the findings. The old ones are released outside the lock, because releasing a store closes its files.
  func publish(_ new: Findings) { _ = findings.withLock { exchange(&$0, with: new) } }

  func noteReload() {
    isReloaded.store(true, ordering: .relaxed)
    wakeup.signal()
  }

  func takeReload() -> Bool { isReloaded.exchange(false, ordering: .relaxed) }

  /// Submits a command to the keeper, and returns the text of its result.
  func submit(_ order: AdminDiskCommand) async throws(Failure) -> String {
    let reply = Mailbox<Result<String, Failure>>()
    let isTaken = requests.withLock { requests in
      guard requests.count < Self.requestsMax else { return false }
      requests.append((order, reply))
      return true
    }
    wakeup.signal()
    guard isTaken, case .message(let result) = await reply.next(until: .after(Self.commandTimeout)) else {
      throw Failure(.unavailable, "DISK: the node is still busy with its disks; kvctl disk list shows what comes of it")
    }
    return try result.get()
  }

  func takeRequests() -> [Request] { requests.withLock { exchange(&$0, with: []) } }

  /// Closes the stores cleanly, except for those that hang. Call this only after serving has stopped.
  func close() async {
    let runs = findings.withLock { $0.runs }.filter { $0.node != nil }
    for run in runs { run.stop(.closed) }
    await Self.wait { runs.allSatisfy(\.hasEnded) }
  }

  /// Forces the process to exit if it has not stopped after a timeout. A task that waits for a disk cannot be
  /// cancelled, and would keep the node from stopping.
  func exitIfShutdownHangs(on threads: IOExecutor, _ logger: Logger, _ forceExit: @escaping @Sendable () -> Void) {
    guard !reports.disks.isEmpty else { return }
    Task(executorPreference: threads) {
      _ = await threads.wait(until: .after(DiskThreads.operationTimeout))
      logger.warning("a disk holds up the stop, so the node ends at once")
      forceExit()
    }
  }

  /// Polls until `isDone` returns true, for at most the time that a disk operation may take.
  static func wait(until isDone: () -> Bool) async {
    let deadline = Instant.after(DiskThreads.operationTimeout)
    while !isDone(), Instant.now < deadline,
      await IOExecutor.current.wait(until: .after(.milliseconds(10))) == .timedOut
    {}
  }
}
