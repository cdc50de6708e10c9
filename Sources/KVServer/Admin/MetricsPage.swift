import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Builds the response to `/metrics`: the accumulated counters and the current gauges.
struct MetricsPage: Sendable {
  let version: String
  let startedAt: Instant
  /// The start time by the wall clock, in seconds since 1970. It is read once, so it changes only when the process
  /// restarts.
  let startedAtSeconds = Double(Instant.wallNanoseconds) / 1e9
  let openFilesMax: Int
  let current: CurrentCluster
  let configuration: ConfigurationRecord
  let metrics: Metrics
  let admission: Admission
  let pipes: PipePool
  let store: Store
  let health: Health
  let lastCheck: LastCheck
  let notices: Notices
  let status: OwnStatus
  /// Returns the number of log lines that were dropped because their reader was too slow.
  let droppedLogLines: @Sendable () -> Int
  let certificate: ServerCertificate

  /// The page in Prometheus' text format.
  func text() -> String {
    var text = PrometheusText()
    text.begin("kvnode_build_info", .gauge, "The version that is running.")
    text.sample("kvnode_build_info", [("version", version)], 1)
    let cluster = current.value
    metrics.write(to: &text, peers: Set(cluster.configuration.peers.map(\.name)))
    writeConfiguration(cluster, to: &text)
    let (now, stores) = (status.currentStatus(cluster), [status] + status.disks().openStoreStatuses)
    writeProblems(now, to: &text)
    writeSettings(now, to: &text)
    writeConnections(to: &text)
    writeStores(now, stores, to: &text)
    now.disks.write(to: &text)
    writeCache(to: &text)
    writeLastCheck(to: &text)
    if let seconds = now.backupAgeSeconds {
      text.writeSingleSample(
        "kvnode_last_backup_age_seconds", .gauge, "Age of this host's last complete kvctl backup.", Double(seconds))
    }
    writeSecondSites(to: &text)
    writeSizes(to: &text)
    stores.map(\.repair).write(to: &text)
    writeProcess(to: &text)
    return text.text
  }

  private func writeSecondSites(to text: inout PrometheusText) {
    guard let sites = notices.rules?.secondSites, !sites.isEmpty else { return }
    let name = "kvnode_follow_complete_timestamp_seconds"
    text.begin(name, .gauge, "Up to when a followed prefix is complete; 0 if it is not yet.")
    for site in sites {
      text.sample(name, Self.labels(of: site.prefix), Double((site.report.completeUpToMilliseconds ?? 0) / 1000))
    }
  }

  private func writeSizes(to text: inout PrometheusText) {
    guard let uses = notices.rules?.quotaUsages, !uses.isEmpty else { return }
    for (name, help, bytes) in [
      ("kvnode_prefix_size_bytes", "The quota of a prefix.", \QuotaUsage.quota.bytes),
      ("kvnode_prefix_used_bytes", "How much of its quota a prefix uses in the whole cluster.", \QuotaUsage.usedBytes),
    ] {
      text.begin(name, .gauge, help)
      for use in uses { text.sample(name, Self.labels(of: use.quota.prefix), Double(use[keyPath: bytes])) }
    }
  }

  private static func labels(of prefix: [UInt8]) -> [(String, String)] {
    [("prefix", String(decoding: PercentCoding.encode(prefix), as: UTF8.self))]
  }

  private func writeProblems(_ now: NodeStatus, to text: inout PrometheusText) {
    text.begin("kvnode_problem", .gauge, "1 for each kind of problem that this node reports in its status.")
    var written: Set<[String]> = []
    for problem in now.problems
    where written.insert([problem.name, problem.severity.rawValue]).inserted {
      text.sample("kvnode_problem", [("code", problem.name), ("severity", problem.severity.rawValue)], 1)
    }
  }

  private func writeSettings(_ now: NodeStatus, to text: inout PrometheusText) {
    guard let settings = now.settings else { return }
    let fingerprint = { (text: String) in Hexadecimal.digits(Array(SHA256.digest(Array(text.utf8)).prefix(4))) }
    text.begin("kvnode_settings_info", .gauge, "Fingerprints of the settings that should be the same on all hosts.")
    text.sample(
      "kvnode_settings_info",
      [
        ("security", fingerprint("\(now.access?.rawValue ?? "") \(settings.securitySettingsOnly)")),
        ("all", fingerprint("\(settings)")),
      ], 1)
  }

  private func writeConfiguration(_ cluster: Cluster, to text: inout PrometheusText) {
    text.begin(
      "kvnode_peer_list_info", .gauge,
      "The fingerprint of the peer list; it should be the same on all nodes of a cluster.")
    text.sample("kvnode_peer_list_info", [("fingerprint", cluster.topology.fingerprint)], 1)
    writeLayout(cluster, to: &text)
    let ends = certificate.expiryTimes
    for case (let name, let end?) in [("certificate", ends.certificate), ("authority", ends.authority)] {
      text.writeSingleSample(
        "kvnode_\(name)_expiry_seconds", .gauge, "When the \(name) ends, in seconds since 1970.", Double(end))
    }
    text.writeSingleSample(
      "kvnode_configuration_load_time_seconds", .gauge,
      "When the configuration in force was loaded, in seconds since 1970.",
      configuration.loadedAtSeconds)
    text.writeSingleSample(
      "kvnode_configuration_refused", .gauge, "1 if the newest configuration was refused and an older one is in force.",
      configuration.refusal == nil ? 0 : 1)
    text.writeSingleSample(
      "kvnode_configuration_refusals_total", .counter, "Configurations that were refused since the start.",
      Double(configuration.refusalCount))
  }

  private func writeLayout(_ cluster: Cluster, to text: inout PrometheusText) {
    let layout = cluster.topology.layout
    text.writeSingleSample(
      "kvnode_layout_version", .gauge, "The version of the layout in force; 0 without one.",
      Double(layout?.version ?? 0))
    if let layout, layout.next != nil {
      text.writeSingleSample(
        "kvnode_layout_moved_ratio", .gauge, "Which part of the groups of values has arrived, while values move.",
        Double(layout.movedGroupCount) / Double(layout.groups.count))
    }
    let progress = notices.progress()
    if let seconds = progress?.secondsLeft {
      text.writeSingleSample(
        "kvnode_layout_left_seconds", .gauge, "How long values will still be moving, as it has gone so far.",
        Double(seconds))
    }
    text.writeSingleSample(
      "kvnode_layout_waiting", .gauge,
      "1 if the layout cannot become what [Peers] says before somebody does something.",
      progress?.isWaiting == true ? 1 : 0)
  }

  private func writeConnections(to text: inout PrometheusText) {
    let counts = admission.counts
    text.writeSingleSample("kvnode_connections", .gauge, "Client connections being served.", Double(counts.clients))
    text.writeSingleSample(
      "kvnode_peer_connections", .gauge, "Connections of other nodes being served.", Double(counts.peers))
    text.writeSingleSample(
      "kvnode_client_memory_bytes", .gauge,
      "Memory held by clients' large documents and unread answers; more are refused at 64 MiB.",
      Double(admission.memory.heldBytes))
    text.writeSingleSample(
      "kvnode_copied_for_want_of_pipe_total", .counter, "Times that bytes were copied because no pipe was available.",
      Double(pipes.unavailableCount))
    text.writeSingleSample(
      "kvnode_log_lines_dropped_total", .counter, "Log lines that were dropped because nobody read them in time.",
      Double(droppedLogLines()))
  }

  private func writeCache(to text: inout PrometheusText) {
    let cache = store.cache.counts
    text.writeSingleSample("kvnode_cache_bytes", .gauge, "Bytes of the values in the cache.", Double(cache.bytes))
    text.writeSingleSample(
      "kvnode_cache_hits_total", .counter, "GETs that the cache has spared a transfer.", Double(cache.hits))
    text.writeSingleSample("kvnode_cache_saved_bytes_total", .counter, "Bytes of these GETs.", Double(cache.savedBytes))
    text.writeSingleSample(
      "kvnode_cache_damaged_values_total", .counter, "Values that the cache has thrown away for a wrong checksum.",
      Double(cache.damaged))
  }

  private func writeStores(_ now: NodeStatus, _ stores: [OwnStatus], to text: inout PrometheusText) {
    // Omitted while the values are being counted, because a partial count would look like a loss.
    if !now.isCountingValues {
      text.writeSingleSample("kvnode_store_values", .gauge, "Values stored on this node.", Double(now.values))
      text.writeSingleSample(
        "kvnode_store_bytes", .gauge, "Bytes of the values stored on this node.", Double(now.bytes))
      text.writeSingleSample(
        "kvnode_store_saved_bytes", .gauge, "Bytes of disk space that compression saves.", Double(now.savedBytes))
      text.writeSingleSample(
        "kvnode_store_old_versions", .gauge, "Old versions among the values stored on this node.",
        Double(now.oldVersions))
      text.writeSingleSample(
        "kvnode_store_old_version_bytes", .gauge, "Bytes of old versions and their parts on this node.",
        Double(now.oldVersionBytes))
    }
    text.writeSingleSample(
      "kvnode_store_free_bytes", .gauge, "Bytes free on the file system with the values.", Double(now.freeBytes))
    text.writeSingleSample(
      "kvnode_store_size_bytes", .gauge, "Size of the file system with the values.", Double(now.totalBytes))
    text.writeSingleSample(
      "kvnode_store_read_only", .gauge, "1 if a failed sync has made the store read-only.",
      stores.allSatisfy { $0.store.syncs.failedReason == nil } ? 0 : 1)
    text.writeSingleSample(
      "kvnode_damaged_values_total", .counter, "Times that a stored value was found damaged.",
      Double(stores.reduce(0) { $0 + $1.store.files.damagedCount }))
    text.writeSingleSample(
      "kvnode_quarantined_files", .gauge, "Damaged values in quarantine/.",
      Double(now.quarantined))
    text.writeSingleSample(
      "kvnode_incomplete_values", .gauge, "Values in parts whose list is here, and that are known to lack a part.",
      Double(stores.reduce(0) { $0 + $1.notices.incomplete.count }))
    let stranded = stores.compactMap(\.notices.stranded.last?.countsByOwner)
    if !stranded.isEmpty {
      text.begin(
        "kvnode_stranded_values", .gauge, "Stranded values: stored here, while another node answers for their keys.")
      for (owner, count) in stranded.reduce([String: Int](), { $0.merging($1, uniquingKeysWith: +) }).sorted(by: {
        $0.key < $1.key
      }) {
        text.sample("kvnode_stranded_values", [("owner", owner)], Double(count))
      }
    }
    text.writeSingleSample(
      "kvnode_joining_values", .gauge,
      "Values that the host stored before it joined, and that are still being taken into the cluster.",
      Double(notices.joining.waitingCount))
    text.begin(
      "kvnode_refused_values", .gauge, "Values in refused/: stored before the host joined, and not in the cluster.")
    for (reason, count) in notices.joining.refusedCounts.sorted(by: { $0.key < $1.key }) {
      text.sample("kvnode_refused_values", [("reason", reason)], Double(count))
    }
    text.writeSingleSample(
      "kvnode_healthy", .gauge, "1 if the last self-check found nothing wrong.",
      health.verdict == .healthy ? 1 : 0)
  }

  private func writeLastCheck(to text: inout PrometheusText) {
    if let seconds = lastCheck.storeCreatedAtSeconds {
      text.writeSingleSample(
        "kvnode_store_created_time_seconds", .gauge, "When the store was created, in seconds since 1970.", seconds)
    }
    guard let outcome = lastCheck.outcome else { return }
    text.writeSingleSample(
      "kvnode_last_check_time_seconds", .gauge,
      "When kvnode-scrub.service last checked all values, in seconds since 1970.",
      outcome.endedAtSeconds)
    text.writeSingleSample(
      "kvnode_last_check_exit_status", .gauge,
      "Exit status of the last check: 0 no damage, 3 damage, others a failure.",
      Double(outcome.status))
  }

  private func writeProcess(to text: inout PrometheusText) {
    let statistics = ProcessStatistics()
    text.writeSingleSample(
      "process_cpu_seconds_total", .counter, "User and system time in seconds.", statistics.processorSeconds)
    text.writeSingleSample(
      "process_resident_memory_bytes", .gauge, "Resident memory in bytes.", Double(statistics.residentBytes))
    text.writeSingleSample("process_open_fds", .gauge, "Open file descriptors.", Double(statistics.openDescriptorCount))
    text.writeSingleSample("process_max_fds", .gauge, "The most descriptors that may be open.", Double(openFilesMax))
    text.writeSingleSample(
      "process_start_time_seconds", .gauge, "When the process started, in seconds since 1970.", startedAtSeconds)
    text.writeSingleSample(
      "kvnode_uptime_seconds", .gauge, "Seconds since the start.", Instant.now.seconds(since: startedAt))
  }
}
