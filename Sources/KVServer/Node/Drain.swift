import KVCluster
import KVCore
import KVLinux
import KVReplica
import Logging

/// The steps from a stop signal until the node may close its remaining connections. Together they take at most
/// `DrainTimeout=`.
///
/// 1. The node keeps serving, and waits for the requests that were running at the signal.
/// 2. It keeps serving, and waits for the requests that began during step 1. Further rounds might never end on a busy
///    node. This step ends after half of the time, which leaves the other half to the transfers that begin during it.
/// 3. It stops accepting connections, closes the idle ones, and waits for the remaining requests.
///
/// No step waits for a copy that the requesting node can transfer with other owners instead.
struct Drain: Sendable {
  /// The reason why a drain has ended.
  enum Outcome: Sendable {
    /// Any remaining connections only transfer copies that can be interrupted.
    case finished
    case timedOut
    case cancelled
  }

  private static let pollInterval = Duration.milliseconds(20)
  /// The time that is reserved for step 3, so that the deadline interrupts no short request.
  private static let closingTimeMin = Duration.seconds(2)
  /// How long copies may continue in step 3. Most are short, and an interrupted one has to be repeated.
  private static let copyGracePeriod = Duration.milliseconds(500)

  let parts: NodeParts
  let connections: OpenConnections
  let adminAdmission: Admission

  /// Runs the steps. The caller cancels the task if all connections end before that.
  func run() async -> Outcome {
    parts.health.isStopping.store(true, ordering: .relaxed)
    parts.logger.info("stopping", metadata: ["connections": "\(parts.admission.servedCount)"])
    return await withDiscardingTaskGroup { group in
      group.addTask { await extendStopTimeout() }
      defer { group.cancelAll() }
      return await runSteps(within: parts.current.value.limits.drainTimeout)
    }
  }

  private func runSteps(within timeout: Duration) async -> Outcome {
    let (halfway, deadline) = (Instant.after(timeout / 2), Instant.after(timeout))
    await awaitRunningRequests(until: max(halfway, .after(timeout - Self.closingTimeMin)))
    await awaitRunningRequests(until: halfway)
    parts.executors.interruptWaits()
    _ = await IOExecutor.current.wait(until: min(deadline, .after(Self.copyGracePeriod)))
    return await wait(until: deadline) {
      adminAdmission.servedCount == 0 && connections.activities.allSatisfy(mayInterrupt)
    }
  }

  /// Waits for the requests that are running now, but not for later ones.
  private func awaitRunningRequests(until deadline: Instant) async {
    let now = Instant.now
    _ = await wait(until: deadline) {
      connections.activities.allSatisfy { activity in
        guard let since = activity.busySince, since <= now else { return true }
        return mayInterrupt(activity)
      }
    }
  }

  /// Returns whether the connection transfers a copy whose requester can continue without this host. The requester must
  /// be able to return to this host later, and a majority of the key's owners must be available on other hosts.
  private func mayInterrupt(_ activity: OpenConnections.Activity) -> Bool {
    let (topology, peers) = (parts.current.value.topology, parts.peers)
    guard let copy = activity.copy, topology.peer(named: copy.requester) != nil,
      let view = topology.layout?.view(of: copy.key.slot)
    else { return false }
    return [view.owners, view.nextOwners ?? view.owners].allSatisfy { owners in
      let others = owners.filter { !view.lost.contains($0) }.compactMap(topology.peer(of:))
      return others.count { !peers.isLocal($0) && peers.health.state(of: $0) < .failing } > owners.count / 2
    }
  }

  /// Polls `isDone`, because it also depends on the health of other hosts.
  private func wait(until deadline: Instant, for isDone: () -> Bool) async -> Outcome {
    while !Task.isCancelled {
      if isDone() { return .finished }
      guard Instant.now < deadline else { return .timedOut }
      _ = await IOExecutor.current.wait(until: min(deadline, .after(Self.pollInterval)))
    }
    return .cancelled
  }

  /// Asks the service manager for more time every second, until the task is cancelled.
  private func extendStopTimeout() async {
    repeat {
      let connections = Counted(parts.admission.servedCount, "connection is", "connections are")
      ServiceManager.notify("STOPPING=1", "EXTEND_TIMEOUT_USEC=5000000", "STATUS=Stopping: \(connections) finishing")
    } while await IOExecutor.current.wait(until: .after(.seconds(1))) == .timedOut
  }
}
