import KVCore
import KVLinux
import KVReplica
import Logging
import Synchronization

/// What the rest of the node sees of the disks of `Disks=`, and its way to the `DiskKeeper`, which alone changes them.
final class DiskSet: Sendable {
  /// What the keeper has found out last.
  struct Findings: Sendable {
    /// Those that take requests, by number.
    var serving: [Int: DiskNode] = [:]
    var runs: [DiskRun] = []
    var reports = DiskReports()
  }

  typealias Request = (order: DiskOrder, reply: Mailbox<Result<String, Failure>>)

  /// The data directory's handler holds this set.
  private struct Host { weak var requests: RequestHandler? }

  private static let requestsMax = 32
  /// Less than kvctl waits.
  private static let orderTimeout = Duration.seconds(50)

  /// There is an order, or another configuration.
  let news = Event()
  private let findings = Mutex(Findings())
  private let requests = Mutex<[Request]>([])
  private let host = Mutex(Host())
  private let isReloaded = Atomic(false)

  var reports: DiskReports { findings.withLock { $0.reports } }
  var serving: [DiskNode] { findings.withLock { $0.serving }.sorted { $0.key < $1.key }.map(\.value) }

  /// The handler of a disk that takes requests. The data directory has the number 0.
  subscript(number: Int) -> RequestHandler? {
    number == 0 ? host.withLock { $0.requests } : findings.withLock { $0.serving[number]?.requests }
  }

  func setDataDirectory(_ requests: RequestHandler) { host.withLock { $0.requests = requests } }

  /// A store that is let go of closes its files, so the old findings end outside the lock.
  func publish(_ new: Findings) { _ = findings.withLock { exchange(&$0, with: new) } }

  func noteReload() {
    isReloaded.store(true, ordering: .relaxed)
    news.signal()
  }

  func takeReload() -> Bool { isReloaded.exchange(false, ordering: .relaxed) }

  /// Has the keeper carry an order out, and says what came of it.
  func take(_ order: DiskOrder) async throws(Failure) -> String {
    let reply = Mailbox<Result<String, Failure>>()
    let isTaken = requests.withLock { requests in
      guard requests.count < Self.requestsMax else { return false }
      requests.append((order, reply))
      return true
    }
    news.signal()
    guard isTaken, case .message(let result) = await reply.next(until: .after(Self.orderTimeout)) else {
      throw Failure(.unavailable, "DISK: the node is still busy with its disks; kvctl disk list shows what comes of it")
    }
    return try result.get()
  }

  func takeRequests() -> [Request] { requests.withLock { exchange(&$0, with: []) } }

  /// Leaves the stores in order, but for those that hang. Nothing is served any more.
  func close() async {
    let runs = findings.withLock { $0.runs }.filter { $0.node != nil }
    for run in runs { run.stop(.closed) }
    await Self.wait { runs.allSatisfy(\.hasEnded) }
  }

  /// Ends the process after a while. A task that waits for a disk cannot be cancelled, and would keep the node from stopping.
  func exitIfHeldUp(on threads: IOExecutor, _ logger: Logger, _ forceExit: @escaping @Sendable () -> Void) {
    guard !reports.disks.isEmpty else { return }
    Task(executorPreference: threads) {
      _ = await threads.wait(until: .after(DiskThreads.patience))
      logger.warning("a disk holds up the stop, so the node ends at once")
      forceExit()
    }
  }

  /// Waits for something that disks do, as long as they may take.
  static func wait(until isDone: () -> Bool) async {
    let deadline = Instant.after(DiskThreads.patience)
    while !isDone(), Instant.now < deadline,
      await IOExecutor.current.wait(until: .after(.milliseconds(10))) == .timedOut
    {}
  }
}
