import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// A running disk of `Disks=`. It is a complete node without a port: it has a store, votes, moves and repairs values,
/// and serves requests from hosts and other disks. Clients are served by the host, which calls the disk.
final class DiskNode: Sendable {
  let parts: NodeParts
  let requests: RequestHandler
  let status: OwnStatus
  fileprivate let selfCheck: SelfCheck

  /// Opens the store, on one of the disk's threads.
  init(_ configuration: Configuration, id: String, of host: NodeParts, _ info: NodeInfo, _ executors: Executors) throws
  {
    parts = try NodeParts(configuration, diskID: id, of: host, executors)
    let files = parts.makeValueService()
    requests = RequestHandler(
      current: parts.current,
      values: LargeValues(singleFiles: files, hosts: info.clusterStatus, quotaLedger: parts.ruleNotices.quotaLedger),
      node: info,
      peerRequests: files.peerRequests)
    status = parts.makeStatus(parts.makeDiskNotices())
    selfCheck = parts.makeSelfCheck(lanes: [], metrics: Metrics()) { _ in }
  }

  /// Whether the disk is a member of its own layout, is serving a request, or has values that it has not handed over.
  var isBusy: Bool {
    if parts.current.value.topology.ownMember != nil || requests.files.visitCount.load(ordering: .relaxed) > 0 {
      return true
    }
    // A read-only disk cannot remove the values that it has handed over.
    if parts.store.isOpenedReadOnly { return false }
    return !parts.replica.layouts.sweeps.isEmpty || !parts.store.usage.isCounted
      || parts.store.usage.total.count.values > 0
  }

  func adopt(_ host: Configuration) {
    let own = parts.current.value.configuration
    let configuration = host.forDisk(MemberName.disk(of: own.nodeName), in: own.dataDirectory)
    guard configuration != own else { return }
    _ = parts.current.replace(by: configuration)
    _ = parts.replica.coordinator.backgroundTasks.submit(about: nil) { [layouts = parts.replica.layouts] in
      await layouts.applyReloadedConfiguration()
    }
  }
}

/// The lifecycle of a `DiskNode`, from opening its store to closing it. It runs in an unstructured task, because a
/// parent task would have to wait for it if the disk hangs.
final class DiskRun: Sendable {
  /// The stages of the lifecycle.
  enum Phase: Sendable {
    case opening
    case open(DiskNode)
    case stopping
    /// The run has ended. Carries the reason if the store could not be opened.
    case ended(String?)
  }

  /// The state in which the store is left when the run stops.
  enum Ending {
    /// The store is left as after a kill, because requests may still be using it.
    case abrupt
    /// The files in `staging/` are discarded, because no later start will remove them.
    case emptied
    /// The store is marked as cleanly closed. No request may still be in flight.
    case closed
  }

  /// The mutable state, protected by a mutex.
  private struct State {
    var phase = Phase.opening
    var task: Task<Void, Never>?
    var ending = Ending.abrupt
    var failedSync: String?
  }

  let device: String
  let began = Instant.now
  private let group: ThreadGroup?
  private let state = Mutex(State())

  init(device: String, _ threads: DiskThreads.Loan, open: @escaping @Sendable () throws -> DiskNode) {
    (self.device, group) = (device, threads.executors.disk.group)
    let task = Task(executorPreference: threads.executors.disk) {
      var reason: String?
      do { await self.work(try open()) } catch { reason = "\(error)" }
      self.state.withLock { $0.phase = .ended(reason) }
      withExtendedLifetime(threads) {}
    }
    state.withLock { $0.task = task }
  }

  var phase: Phase { state.withLock { $0.phase } }
  var node: DiskNode? { if case .open(let node) = phase { node } else { nil } }
  var isOpening: Bool { if case .opening = phase { true } else { false } }
  var hasEnded: Bool { if case .ended = phase { true } else { false } }

  var isHanging: Bool { node?.parts.health.isOverdue == true }
  var hasBusError: Bool { group?.hasBusError == true }
  /// The reason for a failed sync, after which the store refuses changes. It remains available after the run has ended.
  var failedSync: String? { node?.parts.store.syncs.failedReason ?? state.withLock { $0.failedSync } }

  func stop(_ ending: Ending = .abrupt) {
    if ending == .abrupt { node?.parts.store.takeOutOfService() }
    let task = state.withLock { state in
      if case .ended = state.phase {} else if state.task != nil { (state.phase, state.ending) = (.stopping, ending) }
      return state.task.take()
    }
    task?.cancel()
  }

  private func work(_ node: DiskNode) async {
    await node.parts.replica.layouts.catchUpWithHost()
    await node.selfCheck.begin()
    state.withLock { if case .opening = $0.phase { $0.phase = .open(node) } }
    await node.parts.work(node.requests.values, node.selfCheck, and: [])
    state.withLock { $0.failedSync = node.parts.store.syncs.failedReason }
    defer { node.parts.store.discardTemporaryIndex() }
    switch state.withLock({ $0.ending }) {
    case .abrupt: break
    case .emptied: node.parts.store.staging.discardAll()
    case .closed: await node.parts.close()
    }
  }
}
