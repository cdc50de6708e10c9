import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// A node's background work. Some workers run once per host, and others once per store.
extension NodeParts {
  /// The interval at which a store is polled for requests from other programs. It is longer for the disks of `Disks=`,
  /// of which there may be dozens.
  private var pollingPace: Duration { .seconds(MemberName.disk(of: current.value.configuration.nodeName) > 0 ? 5 : 1) }

  private func makeJoiningWorker(_ values: LargeValues) -> JoiningWorker {
    // The imported bytes are counted as moved only by the host that receives them.
    let intake = Intake(
      current: current, values: values, settingsGate: replica.settingsGate, pace: MovePace(current, metrics) { _ in },
      hasWaitingClient: { [joining] in joining.hasWaitingClient($0) })
    return JoiningWorker(
      store: store, current: current, intake: intake, record: joining, logger: logger,
      events: [replica.layouts.changes], idlePace: pollingPace * 2)
  }

  func makeSelfCheck(lanes: [IOExecutor], metrics: Metrics, tell: @escaping @Sendable (Health.Verdict) -> Void)
    -> SelfCheck
  {
    SelfCheck(
      store: store, health: health, metrics: metrics, lanes: lanes, disk: executors.disk,
      probe: executors.probe, copiesLackingSpaceCount: { [record = replica.repair.record] in record.lackingSpaceCount },
      acceptsValues: { [current] in !current.value.topology.storesOnlyOnOtherDisks },
      noteHang: { [layouts = replica.layouts] in layouts.state.withLock { $0.isFailing = true } },
      notifyServiceManager: { [health, store, layouts = replica.layouts] verdict in
        let (space, usage) = (health.space, store.usage.total.count)
        // On average, half a block of each file is empty. Until the values have been counted, all used space is
        // attributed to them.
        let usedBytes = store.usage.isCounted ? usage.bytes + usage.values * 2048 : space.totalBytes - space.freeBytes
        let reported = DiskSpace(
          mebibytes: space.totalBytes >> 20, usedBytes: usedBytes, freeBytes: store.reserve.availableBytes(in: space))
        if space.totalBytes > 0 { layouts.state.withLock { $0.space = reported } }
        layouts.state.withLock { $0.isFailing = verdict.error != nil }
        tell(verdict)
      })
  }

  /// Runs the store's workers and `others` until the task is cancelled.
  func work(_ values: LargeValues, _ selfCheck: SelfCheck, and others: [PlacedWorker]) async {
    let joiningWorker = makeJoiningWorker(values)
    joining.setImporter { await joiningWorker.importNow($0) }
    await withDiscardingTaskGroup { group in
      group.addTask(executorPreference: executors.network) { await selfCheck.run(SelfCheck.interval, .system) }
      group.addTask(executorPreference: executors.network) { await replica.coordinator.backgroundTasks.run() }
      for (threads, worker) in replica.workers + storeWorkers(joiningWorker, values) + others {
        group.addTask(executorPreference: threads) {
          var worker = worker
          await worker.run()
        }
      }
    }
    // Break the reference cycle between the worker and the record.
    joining.setImporter(nil)
  }

  /// Closes the store cleanly. Nothing may be served afterwards.
  func close() async {
    await replica.layouts.saveProgress()
    do throws(SystemError) { try store.close() } catch {
      // The next start continues from the state that was written earlier.
      logger.warning("the data directory's file 'node' cannot be written: \(error)")
    }
  }

  func hostWorkers(_ values: LargeValues) -> [PlacedWorker] {
    let (network, pace) = (executors.network, SelfCheck.interval)
    let feeds: @Sendable () -> [ChangeFeed] = { [store, disks] in
      ([store] + disks.servingDisks.map(\.parts.store)).map(\.index.feed)
    }
    return [
      (executors.disk, CacheKeeper(store: store, current: current, pace: pace)),
      (executors.externalCalls, certificate),
      (network, IdleConnections(pool: peers.pool, pace: pace)),
      (network, IdleConnections(pool: peers.local.pool, pace: pace)),
      (network, HeapTrimmer()),
      (network, PeerProbe(peers: peers, current: current, network: network)),
      (network, RecentMetricsWorker(history: history, metrics: metrics)),
      (
        network,
        SettingsKeeper(
          record: makeSettingsRecord(values.singleFiles), settingsGate: replica.settingsGate,
          layoutChanges: replica.layouts.changes)
      ),
      (
        network,
        QuotaCounter(
          values.quotaLedger, localSums: PrefixSums(store.indexer), replica.settings.copy, peers, network: network)
      ),
      (network, FollowerReports(values: values.singleFiles, notices: ruleNotices, settings: replica.settings.copy)),
      (
        network,
        ExpiryWorker(
          values: values, feeds: feeds, exchange: replica.settings, layoutStatus: replica.layouts.status,
          notices: ruleNotices, metrics: metrics, logger: logger)
      ),
    ]
  }

  private func storeWorkers(_ joiningWorker: JoiningWorker, _ values: LargeValues) -> [PlacedWorker] {
    let (disk, network, pace) = (executors.disk, executors.network, SelfCheck.interval)
    let (missed, status, layoutChanges) = (
      replica.coordinator.repairQueue, replica.layouts.status, replica.layouts.changes
    )
    return [
      (
        disk,
        QuarantineWatch(
          store: store, lastCheck: lastCheck, incomplete: incomplete, logger: logger, pace: pace,
          onValueDamaged: { missed.scheduleRepair($0) })
      ),
      (
        disk,
        // The first layout waits for the count.
        StrandedWatch(
          store: store, current: current, sweeps: replica.layouts.sweeps, stranded: stranded, logger: logger,
          events: [layoutChanges, replica.reports.reportsChanged])
      ),
      (disk, joiningWorker),
      (disk, ReadRetries(store: store, health: health)),
      (disk, HorizonKeeper(votes: store.votes, logger: logger)),
      (
        disk,
        LevelKeeper(
          store: store, level: peers.level, current: current, failure: levelFailure, logger: logger,
          events: [peers.level.changes, layoutChanges])
      ),
      (disk, SumsKeeper(sums: PrefixSums(store.indexer), settings: replica.settings.copy)),
      (disk, GrowthKeeper(store: store, record: growth)),
      (disk, BackupWatch(store: store, path: dataPath, record: backups, pace: pace)),
      // Listings wait for this worker.
      (disk, IndexKeeper(store: store, logger: logger, pace: pollingPace) { missed.scheduleRepair($0) }),
      (
        network,
        PartListCheck(
          values: values, store: store, layoutStatus: status, reports: replica.reports, peers: peers, logger: logger,
          pace: pollingPace)
      ),
      (network, LostParts(values: values.singleFiles, store: store, layoutChanges: layoutChanges, logger: logger)),
      (
        network,
        UploadCollector(
          values: values, exchange: replica.settings, layoutStatus: status, metrics: metrics, logger: logger)
      ),
    ]
  }
}
