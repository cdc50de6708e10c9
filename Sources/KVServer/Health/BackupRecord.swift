import KVCore
import KVHTTP
import KVLinux
import KVStore
import Synchronization

/// The most recently observed state of a store's last backup and of its snapshots.
final class BackupRecord: Sendable {
  private static let snapshotAgeMaxSeconds = 86_400

  /// The result of the most recent check of the store.
  private struct State {
    var path = ""
    var traces = BackupEvidence()
    /// The time at which the last check began.
    var seenAt: Instant?
    /// The time since which no check has found a finished snapshot from `kvctl snapshot`. `finishedSince` is the time
    /// since which every check has found one.
    var absentSince: Instant?
    var finishedSince: Instant?
  }

  private let state = Mutex(State())

  private static var nowSeconds: Int { Int(Instant.wallNanoseconds / 1_000_000_000) }

  var ageSeconds: Int? { state.withLock { $0.traces.lastBackupSeconds }.map { max(Self.nowSeconds - $0, 0) } }

  /// The target of the last backup, short enough for a status.
  var target: String? { state.withLock { $0.traces.lastBackupTarget }.map { PrintableText.shortened($0, to: 300) } }

  func record(_ traces: BackupEvidence, in path: String, lookedAt start: Instant) {
    let isFinished = traces.snapshotSeconds[Snapshot.name] != nil
    state.withLock {
      $0 = State(
        path: path, traces: traces, seenAt: start, absentSince: isFinished ? nil : $0.absentSince ?? .now,
        finishedSince: isFinished ? $0.finishedSince ?? .now : nil)
    }
  }

  /// Returns the problems about snapshots left behind on this host. Call this on the data directory's record, passing
  /// the records of the disks.
  func problems(disks: [BackupRecord]) -> [Problem] {
    let (own, disks) = (state.withLock { $0 }, disks.map { $0.state.withLock { $0 } })
    // A backup job that knows only the data directory renews the disks' snapshots on each run, so the age limit never
    // detects them.
    let forgotten = disks.filter { disk in
      guard let absent = own.absentSince, let finished = disk.finishedSince, let ownLook = own.seenAt,
        let diskLook = disk.seenAt
      else { return false }
      // Each store is checked separately, so require a moment at which both observations were true.
      return max(absent, finished) <= min(ownLook, diskLook)
    }
    guard forgotten.isEmpty else {
      let reason = "a backup of \(own.path)/\(Snapshot.name) alone lacks the values of the disks"
      return [Self.problem(forgotten.map { "\($0.path)/\(Snapshot.name)" }, reason, .warning)]
    }
    let old = ([own] + disks).flatMap { store in
      store.traces.snapshotSeconds.filter { Self.nowSeconds - $1 > Self.snapshotAgeMaxSeconds }.keys.sorted()
        .map { "\(store.path)/\($0)" }
    }
    return old.isEmpty ? [] : [Self.problem(old, "deleted values have kept their space for over a day", .note)]
  }

  private static func problem(_ paths: [String], _ reason: String, _ severity: Problem.Severity) -> Problem {
    let subject = paths.count > 1 ? "\(paths[0]) and \(paths.count - 1) more were" : "\(paths[0]) was"
    return Problem(
      .snapshotLeft, "\(subject) left behind: \(reason)", figures: ["count": paths.count], severity: severity)
  }
}
