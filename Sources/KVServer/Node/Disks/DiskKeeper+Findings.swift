import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Publishes the state of the disks to the cluster, the connections and the status.
extension DiskKeeper {
  func publish() {
    let serving = runs.compactMapValues(\.node)
    for node in serving.values { node.adopt(configuration) }
    var leaving = Set(table.entries.filter { $1.role != .storing }.keys)
    // An empty data directory receives no values, even while the disks are not yet mounted.
    if table.entries[0] == nil, !configuration.diskPatterns.isEmpty || !table.entries.isEmpty, !hasOwnValues {
      leaving.insert(0)
    }
    let reports = reports
    host.health.lacksDisks.store(
      !reports.disks.isEmpty && !reports.disks.contains { $0.status.state.serves || $0.store != nil },
      ordering: .relaxed)
    // The disks must accept requests before other hosts learn of them.
    disks.publish(DiskSet.Findings(serving: serving, runs: Array(runs.values), reports: reports))
    let entries = reportedDisks.sorted { $0.key < $1.key }.map(\.value.parts.replica.member)
    members.set(entries, leaving: leaving, overdue: disksPastGracePeriod)
  }

  private var reports: DiskReports {
    let (all, layout) = (configuredMounts, members.newestLayout)
    let spares = replacementPaths(among: all)
    var reports = DiskReports()
    for (number, entry) in table.entries.sorted(by: { $0.key < $1.key }) {
      let state = state(of: number, entry, layout)
      let isMounted = all.contains {
        $0.path == entry.path && $0.source == entry.device && unusedFileSystems[$0.device]?.complaint == nil
      }
      guard state != .removed || number > 0 && isMounted && table.number(of: entry.path, host: "") == number else {
        continue
      }
      var status = DiskStatus(
        number: number, state: state, path: Self.printableExcerpt(entry.path),
        device: Self.printableExcerpt(entry.device),
        serialNumber: Self.printableExcerpt(entry.serialNumber))
      status.errorCount = outageCounts[number] ?? 0
      let store = runs[number]?.node.map { ($0.status, $0.parts.current) }
      var disk = DiskReports.Disk(status: status, reason: outages[number]?.reason ?? "", store: store)
      let isPathFree = table.numbers(at: entry.path) == [number]
      (disk.replacementPath, disk.hasSpare) = (spares[number] ?? (isPathFree ? entry.path : nil), spares[number] != nil)
      reports.disks.append(disk)
    }
    let own = table.entries[0]?.role == .storing ? mounts.mount(holding: configuration.dataDirectory) : nil
    reports.unusedFileSystemProblems = all.filter { $0 != own && !spares.values.contains($0.path) }.compactMap {
      mount in
      let targets =
        unusedFileSystems[mount.device]?.canBeAdded == true && conflict(of: mount, among: all) == nil
        ? [mount.path] : []
      return problemDescription(about: mount, among: all).map { Problem(.diskUnused, $0, targets: targets) }
    }
    let pools = all.filter { mount in runs.values.contains { $0.device == mount.device } }.compactMap(mounts.pool)
    reports.sharedPools = Set(pools.filter { pool in pools.count { $0 == pool } > 1 }).sorted().map(
      Self.printableExcerpt)
    for pattern in configuration.diskPatterns {
      let paths = all.map(\.path) + reports.disks.map(\.status.path)
      if !paths.contains(where: { MountTable.matches($0, [pattern]) }) {
        reports.unusedFileSystemProblems.append(Problem(.diskUnused, Self.nothingMounted(at: pattern)))
      }
    }
    return reports
  }

  /// Returns the mount points of empty file systems that can replace failed disks, by disk number. Each is assigned to
  /// the disk that was at its path, or else to a disk that is out of service: adding it alongside that disk would start
  /// a layout change that cannot finish.
  private func replacementPaths(among all: [Mount]) -> [Int: String] {
    let empty = all.filter { unusedFileSystems[$0.device]?.isEmpty == true && conflict(of: $0, among: all) == nil }.map(
      \.path)
    var spares: [Int: String] = [:]
    for path in empty {
      if let number = table.numbers(at: path).first { spares[number] = path }
    }
    let waiting = outages.keys.filter { spares[$0] == nil && reportedDisks[$0] == nil }.sorted()
    for (number, path) in zip(waiting, empty.filter { table.numbers(at: $0).isEmpty }) { spares[number] = path }
    return spares
  }

  static func nothingMounted(at path: String) -> String {
    "\(printableExcerpt(path)) is not the mount point of a file system of its own"
  }

  func problemDescription(about mount: Mount, among all: [Mount]) -> String? {
    (conflict(of: mount, among: all) ?? unusedFileSystems[mount.device]?.complaint).map {
      "\(Self.printableExcerpt(mount.path)) \($0)"
    }
  }

  /// Escapes and truncates a text for the status, which has a limited size.
  static func printableExcerpt(_ text: String) -> String {
    PrintableText.escape(Array(text.utf8)).prefix(bytesMax: 160)
  }

  private func state(of number: Int, _ entry: DiskTable.Entry, _ layout: Layout?) -> DiskStatus.State {
    if entry.role == .removed { return entry.isGivenUp ? .givenUp : runs[number] == nil ? .removed : .draining }
    if let outage = outages[number] { return outage.state }
    guard let disk = (number == 0 ? host : runs[number]?.node?.parts)?.store.disk else { return .starting }
    if entry.role == .leaving { return .draining }
    let isStoring = layout?.current.members.contains { $0.disk == disk && $0.storesValues } ?? true
    return isStoring || configuration.isRelayOnlyHost(configuration.nodeName) ? .ok : .filling
  }
}
