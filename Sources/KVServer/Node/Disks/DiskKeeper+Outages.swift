import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging
import Synchronization

/// Decides when a disk is out of service.
extension DiskKeeper {
  /// How long self-checks must keep failing before the disk is blamed. One failure may be the host's fault, such as a
  /// lack of descriptors, but two in a row are the disk's.
  private static let errorGracePeriod = SelfCheck.interval * 1.2

  /// Determines which disks have gone out of service, and which are back in service.
  mutating func updateOutages() {
    for (number, entry) in table.entries.sorted(by: { $0.key < $1.key }) where number > 0 {
      guard let run = runs[number] else {
        let isSeen =
          outages[number] != nil && configuredMounts.contains { $0.path == entry.path && $0.source == entry.device }
        if entry.role != .removed, !isSeen { note(Outage(state: .missing, reason: Self.notMountedReason), of: number) }
        continue
      }
      switch run.phase {
      case _ where run.hasBusError:
        note(
          Outage(state: .failed, reason: "its index cannot be read; only a restart of the node lets go of it"),
          of: number)
        run.stop()
      case .opening where Instant.now.since(run.began) > DiskThreads.operationTimeout * 3:
        note(Outage(state: .hanging, reason: "its store does not open"), of: number)
      case .opening, .stopping: break
      case .open(let node): updateOutages(node, run, number)
      case .ended(let reason):
        runs[number] = nil
        guard let reason = reason ?? run.failedSync else { break }
        note(Outage(state: .failed, reason: reason), of: number)
        // After a failed sync, the page cache may hold data that is not on the disk, so the disk is not retried
        // automatically.
        unusedFileSystems[run.device] = UnusedFileSystem(retryAt: run.failedSync == nil ? .after(Self.retryPause) : nil)
      }
    }
  }

  /// The remounted devices to reopen: read-only sources that have become writable, and disks that hold the only copy of
  /// their values, which can move only if the disk is opened as a source.
  var remountedDevices: [String] {
    outages.keys.compactMap { runs[$0] }.filter { run in
      guard run.failedSync == nil, let store = run.node?.parts.store, store.isRemounted.load(ordering: .relaxed) else {
        return false
      }
      return store.isOpenedReadOnly || members.newestLayout?.current.copies == 1
    }.map(\.device)
  }

  private static let notMountedReason = "it is not mounted at a path of Disks="

  private mutating func updateOutages(_ node: DiskNode, _ run: DiskRun, _ number: Int) {
    let (health, failedSync) = (node.parts.health, node.parts.store.syncs.failedReason)
    guard mounts.has(device: run.device), !health.isOverdue else {
      note(
        mounts.has(device: run.device)
          ? Outage(state: .hanging, reason: "\(DiskThreads.DiskTimeoutError())")
          : Outage(state: .missing, reason: Self.notMountedReason),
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
    guard failedSync != nil || Instant.now.since(since) >= Self.errorGracePeriod else { return }
    note(Outage(state: .failed, reason: reason), of: number)
    // Without other copies, keeping the remaining values readable matters more than allowing the disk to be unmounted.
    guard members.newestLayout?.current.copies != 1 else { return }
    if node.parts.store.isOpenedReadOnly, host.replica.layouts.status.dependsOnDisk(named: name(number)) { return }
    run.stop()
    unusedFileSystems[run.device] = UnusedFileSystem(retryAt: .after(Self.retryPause))
  }

  mutating func note(_ outage: Outage, of number: Int) {
    var outage = outage
    if let since = outages[number]?.since {
      outage.since = since
    } else {
      outageCounts[number, default: 0] += 1
      host.logger.error(
        "\(name(number)) is out of service: \(outage.reason)",
        metadata: ["path": "\(Self.printableExcerpt(table.entries[number]?.path ?? ""))"])
    }
    outages[number] = outage
  }
}
