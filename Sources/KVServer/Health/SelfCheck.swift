import KVCore
import KVLinux
import KVReplica
import KVStore
import Synchronization

/// The operations of the store that a self-check uses. Tests can substitute their own implementation.
protocol CheckedStore: Sendable {
  /// Writes, syncs and removes a small file. With `forValues`, there must also be free space above the reserve.
  func probe(forValues: Bool) throws(StoreError)
  /// Returns the size and free space of the file system that holds the values.
  func space() throws(SystemError) -> Directory.Space
  /// A counter of the store's operations. While it increases, the store is making progress.
  var progressCounter: Int { get }
}

extension Store: CheckedStore {
  func space() throws(SystemError) -> Directory.Space { try reserve.space() }
}

/// Checks this node at regular intervals, and reports to the service manager that it is alive.
///
/// A check passes through every lane that no disk can block, and through a disk thread. It then writes, syncs and
/// removes a file in the data directory, on a dedicated thread so that it never queues behind a request.
///
/// If a call hangs, the check does not return, no `WATCHDOG=1` is sent and systemd restarts the node, unless the store
/// is still making progress. A call that returns an error, such as a full disk, is no reason to restart: the node can
/// still read, delete and report the problem.
final class SelfCheck: Sendable {
  /// The interval between checks if the service manager has no watchdog, and the maximum interval otherwise.
  private static let intervalDefault = Duration.seconds(10)

  /// The interval between two checks: at most a third of the watchdog timeout, so that one check may be late.
  static var interval: Duration {
    ServiceManager.watchdogTimeout().map { min($0 / 3, intervalDefault) } ?? intervalDefault
  }

  private let store: any CheckedStore
  private let health: Health
  private let metrics: Metrics
  /// The threads that serve requests.
  private let lanes: [IOExecutor]
  private let disk: IOExecutor
  private let probe: IOExecutor
  /// Reports to the service manager that the node is alive, together with its health.
  private let notifyServiceManager: @Sendable (Health.Verdict) -> Void
  /// Returns the number of values whose copy is missing on this host for lack of free space.
  private let copiesLackingSpaceCount: @Sendable () -> Int
  private let acceptsValues: @Sendable () -> Bool
  /// Called at each beat while a check is overdue.
  private let noteHang: @Sendable () -> Void
  private let liveness = Mutex(Liveness())

  init(
    store: any CheckedStore, health: Health, metrics: Metrics, lanes: [IOExecutor], disk: IOExecutor,
    probe: IOExecutor, copiesLackingSpaceCount: @escaping @Sendable () -> Int = { 0 },
    acceptsValues: @escaping @Sendable () -> Bool = { true }, noteHang: @escaping @Sendable () -> Void = {},
    notifyServiceManager: @escaping @Sendable (Health.Verdict) -> Void
  ) {
    self.store = store
    self.health = health
    self.metrics = metrics
    self.lanes = lanes
    self.disk = disk
    self.probe = probe
    self.copiesLackingSpaceCount = copiesLackingSpaceCount
    self.acceptsValues = acceptsValues
    self.noteHang = noteHang
    self.notifyServiceManager = notifyServiceManager
  }

  /// Runs one check, before the node reports that it is ready.
  func begin() async {
    if beat().sendsCheck { await check() }
  }

  /// Runs checks at the given interval until the task is cancelled.
  func run(_ pace: Duration, _ clock: UpkeepClock) async {
    await withDiscardingTaskGroup { checks in
      var due = clock.now().advanced(by: pace)
      while await clock.sleep(due) {
        let beat = beat()
        if beat.sendsCheck { checks.addTask { await self.check() } }
        if beat.isBusy { report(verdictOfWritableDisk, health.space) }
        if !beat.sendsCheck, health.isOverdue { noteHang() }
        due = clock.now().advanced(by: pace)
      }
    }
  }

  private func beat() -> Liveness.Beat { liveness.withLock { $0.beat(progress: store.progressCounter) } }

  private func check() async {
    var longest = Duration.zero
    for lane in lanes { longest = max(longest, await lag(of: lane)) }
    metrics.recordLag(seconds: longest.inSeconds, executor: "network")
    metrics.recordLag(seconds: await lag(of: disk).inSeconds, executor: "disk")
    let (verdict, space) = await withTaskExecutorPreference(probe) { () -> (Health.Verdict, Directory.Space) in
      let verdict: Health.Verdict
      do throws(StoreError) {
        try store.probe(forValues: acceptsValues())
        verdict = verdictOfWritableDisk
      } catch {
        switch error {
        case .full: verdict = .unhealthy(error.reason, .diskFull)
        case .readOnly: verdict = .unhealthy(error.reason, .diskFailed)
        default: verdict = .unhealthy(error.reason)
        }
      }
      return (verdict, (try? store.space()) ?? Directory.Space(freeBytes: 0, totalBytes: 0))
    }
    liveness.withLock { $0.checkReturned() }
    report(verdict, space)
  }

  /// The verdict after a successful probe. The disk still counts as full if copies are missing for lack of space,
  /// because the probe's few bytes may fit on a disk that refuses every value.
  private var verdictOfWritableDisk: Health.Verdict {
    let count = copiesLackingSpaceCount()
    return count > 0 ? .unhealthy("no space: \(Problem.missingCopiesText(count))", .diskFull) : .healthy
  }

  /// Measures how long a task waits for one of the executor's threads.
  private func lag(of executor: IOExecutor) async -> Duration {
    let started = Instant.now
    return await withTaskExecutorPreference(executor) { Instant.now.since(started) }
  }

  private func report(_ verdict: Health.Verdict, _ space: Directory.Space) {
    health.record(verdict, space)
    notifyServiceManager(verdict)
  }
}

/// The node's health, as found by its last self-check.
final class Health: Sendable {
  /// The result of a self-check.
  enum Verdict: Equatable, Sendable {
    case healthy
    /// The node is unhealthy, with a readable reason and the problem's code.
    case unhealthy(String, Problem.Code = .unhealthy)

    /// The reason why the node is unhealthy, or nil if it is healthy.
    var reason: String? { if case .unhealthy(let reason, _) = self { reason } else { nil } }

    /// Like `reason`, but nil if the only problem is a full disk.
    var error: String? { if case .unhealthy(_, .diskFull) = self { nil } else { reason } }
  }

  /// The result and time of the last check.
  private struct State {
    var verdict = Verdict.unhealthy("starting", .starting)
    var checkedAt = Instant.now
    var space = Directory.Space(freeBytes: 0, totalBytes: 0)
  }

  /// Whether the host is configured with `Disks=` and none of its disks is in service.
  let lacksDisks = Atomic(false)
  /// Whether the node has received a stop signal.
  let isStopping = Atomic(false)
  private let ageMax: Duration
  private let state = Mutex(State())

  /// Creates a record whose verdict remains valid for `ageMax` after each check.
  init(ageMax: Duration) { self.ageMax = ageMax }

  /// The size and free space of the values' file system at the last check, or zero if they could not be read.
  ///
  /// Status requests use this cached value, so they succeed even if the disk hangs.
  var space: Directory.Space { state.withLock { $0.space } }

  /// Records the result of a check.
  func record(_ verdict: Verdict, _ space: Directory.Space) {
    state.withLock { $0 = State(verdict: verdict, checkedAt: .now, space: space) }
  }

  /// The reason why health probes fail during a stop. The node still serves, but proxies must send new transfers to
  /// other hosts.
  var stopReason: String? { isStopping.load(ordering: .relaxed) ? "the node is stopping" : nil }

  var isOverdue: Bool { Instant.now.since(state.withLock { $0.checkedAt }) > ageMax }

  /// The last verdict. An overdue check also makes the node unhealthy, because it is waiting for a disk or a thread.
  var verdict: Verdict {
    let state = state.withLock { $0 }
    let age = Instant.now.since(state.checkedAt)
    if lacksDisks.load(ordering: .relaxed) { return .unhealthy("none of its disks is in service") }
    return age <= ageMax
      ? state.verdict : .unhealthy("the self-check has not come back for \(age.components.seconds) s")
  }
}

/// Decides whether this node is alive, from the checks that were started and have returned.
///
/// Each check passes through the disk threads and writes to the disk on its own thread. A check that has not returned
/// may be stuck, or merely queued on a busy disk. The node counts as alive as long as the store makes progress.
struct Liveness: Equatable, Sendable {
  /// The actions to take at one tick of the check interval.
  struct Beat: Equatable, Sendable {
    /// Whether to start a check, because none is in flight.
    let sendsCheck: Bool
    /// Whether the store has made progress since the last beat, although the check has not returned.
    let isBusy: Bool
  }

  private var isCheckInFlight = false
  private var progress = 0

  /// Returns the actions for the next tick. `progress` is the store's counter of operations.
  mutating func beat(progress: Int) -> Beat {
    defer {
      self.progress = progress
      isCheckInFlight = true
    }
    return Beat(sendsCheck: !isCheckInFlight, isBusy: isCheckInFlight && progress != self.progress)
  }

  /// Records that the check has returned, whatever its result.
  mutating func checkReturned() { isCheckInFlight = false }
}
