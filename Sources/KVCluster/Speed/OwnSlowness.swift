import KVCore

/// A notice that a host sends each second to a peer that it finds slow.
package struct SlownessNote: Hashable, Sendable {
  /// Whether the peer has been slow for long enough to report it to the administrator.
  package let isPersistent: Bool
  /// The duration of a sync on the sender's disks.
  package let syncMicroseconds: UInt32

  package init(isPersistent: Bool, syncMicroseconds: UInt32) {
    (self.isPersistent, self.syncMicroseconds) = (isPersistent, syncMicroseconds)
  }
}

/// Tracks whether peers find this host or its disks slow, and diagnoses the cause. Peers see only the symptom; the
/// cause can be measured only locally.
package struct OwnSlowness: Sendable {
  /// The time for which a notice counts. Notices to a stalling host arrive late.
  private static let complaintLifetime = Duration.seconds(5)
  /// The host counts as stalling if its timers are late for more than this fraction of the time.
  private static let stallShareMin = 0.3
  /// The disk is considered the cause if a sync takes this many times as long as at the peer, and at least
  /// `syncMicrosecondsMin`.
  private static let syncFactor = 3
  private static let syncMicrosecondsMin = 2000

  /// A summary of the notices about the host or about one disk.
  private struct Complaint {
    var notedAt: Instant?
    var lastingAt: Instant?
    /// The problem to report for slow syncs; nil if syncs were fast at the last notice.
    var slowSyncs: Problem?

    func isCurrent(at now: Instant) -> Bool { notedAt.map { now.since($0) < complaintLifetime } ?? false }

    func isPersistent(at now: Instant) -> Bool { lastingAt.map { now.since($0) < complaintLifetime } ?? false }
  }

  private var host = Complaint()
  /// The complaints about this host's disks, by `MemberName`.
  private var disks: [String: Complaint] = [:]
  private var (lateSeconds, watchedSeconds) = (0.0, 0.0)
  /// The number of working disks of this host, not counting the data directory.
  package var diskCount = 0

  package init() {}

  /// Returns whether peers find the host as a whole slow.
  package func isSlow(at now: Instant) -> Bool { host.isCurrent(at: now) }

  package func slowDiskNames(at now: Instant) -> [String] { disks.filter { $1.isCurrent(at: now) }.map(\.key) }

  /// Records a notice about this host or one of its disks. `syncMicroseconds` is the local duration of a sync on that
  /// member.
  package mutating func record(_ note: SlownessNote, about name: String, syncMicroseconds: Int, at now: Instant) {
    let usual = Int(note.syncMicroseconds)
    func enter(in complaint: inout Complaint) {
      complaint.notedAt = now
      if note.isPersistent { complaint.lastingAt = now }
      complaint.slowSyncs =
        syncMicroseconds < max(Self.syncFactor * usual, Self.syncMicrosecondsMin)
        ? nil : Problem(.slowDisk, figures: ["sync_us": syncMicroseconds, "usual_us": usual])
    }
    guard MemberName.disk(of: name) == 0 else { return enter(in: &disks[name, default: Complaint()]) }
    if !isSlow(at: now) { (lateSeconds, watchedSeconds) = (0, 0) }
    enter(in: &host)
  }

  /// Records the actual duration of a sleep that should have lasted `wanted`. Samples decay over about five seconds.
  package mutating func recordSleep(_ duration: Duration, inPlaceOf wanted: Duration) {
    let kept = max(1 - duration.inSeconds / Self.complaintLifetime.inSeconds, 0)
    lateSeconds = lateSeconds * kept + max((duration - wanted).inSeconds, 0)
    watchedSeconds = watchedSeconds * kept + duration.inSeconds
  }

  /// Returns the problem that the host reports, if any. Stalls are checked first, because a stalling process also
  /// measures slow syncs.
  package func problem(at now: Instant) -> Problem? {
    guard host.isPersistent(at: now) else {
      return disksBehindSlowLink(at: now).contains { $0.isPersistent(at: now) } ? Problem(.slowLink) : nil
    }
    if lateSeconds > Self.stallShareMin * watchedSeconds {
      return Problem(.slowHost, figures: ["percent": Int(100 * lateSeconds / watchedSeconds)])
    }
    return host.slowSyncs ?? Problem(.slowLink)
  }

  /// Returns the problem that one of the host's disks reports; nil if there is none, or the host is the cause.
  package func problem(ofDisk name: String, at now: Instant) -> Problem? {
    guard let disk = disks[name], disk.isPersistent(at: now), !isSlow(at: now) else { return nil }
    if let problem = disk.slowSyncs { return problem }
    guard disksBehindSlowLink(at: now).isEmpty else { return nil }
    return Problem(
      .slowDisk, "requests wait for it, although most of its syncs are fast: it stalls, or its host's link is slow")
  }

  /// Returns the complaints that indicate a slow link: several disks are slow at once although their syncs are fast.
  /// Heartbeats still pass a narrow link in time, so peers blame only the disks.
  private func disksBehindSlowLink(at now: Instant) -> [Complaint] {
    let waiting = disks.values.filter { $0.isCurrent(at: now) && $0.slowSyncs == nil }
    return waiting.count >= max(2, (diskCount + 1) / 2) ? waiting : []
  }
}
