import KVCluster
import KVCore
import KVReplica
import KVStore

/// The state of the disks of a host with `Disks=`, for its status and its metrics.
struct DiskReports: Sendable {
  /// The state of one disk.
  struct Disk: Sendable {
    /// The disk's status, without usage figures and without the states that are derived from them.
    let status: DiskStatus
    /// The reason why the disk is out of service.
    var reason = ""
    /// Nil unless the disk's store is open.
    var store: (status: OwnStatus, cluster: CurrentCluster)?
    /// The path at which a replacement disk is mounted, or could be mounted. Nil if another disk has this disk's path.
    var replacementPath: String?
    /// Whether an empty file system is mounted at `replacementPath`.
    var hasSpare = false

    /// Returns a problem whose remedy is to replace this disk.
    fileprivate func needingReplacement(_ code: Problem.Code, _ reason: String) -> Problem {
      if store?.status.store.isOpenedReadOnly == true { return Problem(code, reason, figures: ["readable": 1]) }
      return Problem(code, reason, figures: hasSpare ? ["spare": 1] : [:], targets: replacementPath.map { [$0] } ?? [])
    }
  }

  /// Limits the reported problems, so that the status stays below `NodeStatus.bytesMax`.
  private static let problemsMax = 16

  /// The disks, ordered by number. The data directory is included if it stores values.
  var disks: [Disk] = []
  /// A problem for each file system of `Disks=` that is not used as a disk, with the reason.
  var unusedFileSystemProblems: [Problem] = []
  /// The ZFS pools that hold more than one of the disks.
  var sharedPools: [String] = []

  var openStoreStatuses: [OwnStatus] { disks.compactMap(\.store?.status) }

  /// Whether the figures of the data directory's file system are part of the host's.
  var countsDataDirectory: Bool { disks.first?.status.number ?? 0 == 0 }

  /// Adds the disks to the data directory's status, which makes it the status of the whole host. Returns the problems
  /// of the disks.
  func add(to host: inout NodeStatus, _ own: OwnStatus, _ ownProblems: [Problem]) -> [Problem] {
    var problems: [Problem] = []
    if !countsDataDirectory {
      (host.freeBytes, host.totalBytes, host.remainingCapacityBytes, host.fullInDays) = (0, 0, nil, nil)
    }
    for disk in disks {
      var (status, found) = (disk.status, [Problem]())
      if status.number == 0 { status.update(host, ownProblems, own.store) }
      if let (source, cluster) = disk.store {
        let figures = source.currentStatus(cluster.value)
        host.add(figures)
        status.update(figures, figures.problems, source.store)
        found = figures.problems.filter { $0.code != .copiesMissing }
      }
      let reason = [status.locationText, disk.reason].filter { !$0.isEmpty }.joined(separator: ": ")
      if [.missing, .failed, .hanging].contains(status.state), status.number > 0 {
        found = [disk.needingReplacement(.diskDown, reason)] + found.filter { $0.code == .stalled }
      }
      if status.state == .givenUp { found = [disk.needingReplacement(.diskGivenUp, status.locationText)] }
      problems += found.map { $0.about(disk: status.number) }
      host.disks.append(status)
    }
    problems += sharedPools.map {
      Problem(.fileSystemUnfit, "several disks are datasets of the pool \($0), and fail together")
    }
    problems += unusedFileSystemProblems
    return Array(
      Problem.Severity.allCases.flatMap { severity in problems.filter { $0.severity == severity } }.prefix(
        Self.problemsMax))
  }
}

extension DiskStatus {
  fileprivate mutating func update(_ status: NodeStatus, _ problems: [Problem], _ store: Store) {
    (values, bytes, freeBytes, totalBytes) = (status.values, status.bytes, status.freeBytes, status.totalBytes)
    unlistedValues = status.oldVersions + status.internalRecords
    syncMicroseconds = store.syncs.usualMicroseconds
    errorCount += store.files.damagedCount
    state = state.adjustedForProblems(problems.map(\.code))
  }
}

extension [DiskStatus] {
  func write(to text: inout PrometheusText) {
    guard !isEmpty else { return }
    text.begin("kvnode_disk_info", .gauge, "Each disk of a host with Disks=: its state, and which drive it is.")
    for disk in self {
      let labels = [
        ("disk", "\(disk.number)"), ("state", disk.state.rawValue), ("path", disk.path), ("device", disk.device),
        ("serial", disk.serialNumber),
      ]
      text.sample("kvnode_disk_info", labels, 1)
    }
    func write(_ name: String, _ kind: PrometheusText.Kind, _ help: String, _ value: (DiskStatus) -> Double) {
      text.begin(name, kind, help)
      for disk in self where disk.state.serves || kind == .counter {
        text.sample(name, [("disk", "\(disk.number)")], value(disk))
      }
    }
    write("kvnode_disk_values", .gauge, "Values stored on a disk.") { Double($0.values) }
    write("kvnode_disk_free_bytes", .gauge, "Bytes free on a disk.") { Double($0.freeBytes) }
    write("kvnode_disk_size_bytes", .gauge, "Size of a disk's file system.") { Double($0.totalBytes) }
    write("kvnode_disk_sync_seconds", .gauge, "How long a sync usually takes on a disk.") {
      Double($0.syncMicroseconds) / 1e6
    }
    write("kvnode_disk_errors_total", .counter, "Times that a disk went out of service or had a damaged value.") {
      Double($0.errorCount)
    }
  }
}
