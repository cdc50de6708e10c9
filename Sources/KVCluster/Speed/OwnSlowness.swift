import KVCore

/// What a host tells another one, each second, while it finds that one slow.
package struct SlownessNote: Hashable, Sendable {
  /// Whether the administrator should know.
  package let isLasting: Bool
  /// How long a sync takes on the sender's disks.
  package let syncMicroseconds: UInt32

  package init(isLasting: Bool, syncMicroseconds: UInt32) {
    (self.isLasting, self.syncMicroseconds) = (isLasting, syncMicroseconds)
  }
}

/// Whether other hosts find this one or its disks slow, and why they are. The others see only that; the cause can be measured only here.
package struct OwnSlowness: Sendable {
  /// For how long a note counts. Those to a host that stalls come late.
  private static let memory = Duration.seconds(5)
  /// A host stalls if it oversleeps for this share of the time.
  private static let stallShareMin = 0.3
  /// A disk is to blame if a sync takes so many times as long as elsewhere, and at least so long.
  private static let syncFactor = 3
  private static let syncMicrosecondsMin = 2000

  /// What the notes about the host, or about one disk, have said.
  private struct Complaint {
    var notedAt: Instant?
    var lastingAt: Instant?
    /// Nil if the syncs were fast at the last note.
    var slowSyncs: Problem?

    func isCurrent(at now: Instant) -> Bool { notedAt.map { now.since($0) < memory } ?? false }

    func isLasting(at now: Instant) -> Bool { lastingAt.map { now.since($0) < memory } ?? false }
  }

  private var host = Complaint()
  /// By their `MemberName`.
  private var disks: [String: Complaint] = [:]
  private var (lateSeconds, watchedSeconds) = (0.0, 0.0)
  /// How many further disks of this host work.
  package var diskCount = 0

  package init() {}

  /// Whether the whole host is.
  package func isSlow(at now: Instant) -> Bool { host.isCurrent(at: now) }

  package func slowDiskNames(at now: Instant) -> [String] { disks.filter { $1.isCurrent(at: now) }.map(\.key) }

  /// Takes a note about this host or one of its disks, where a sync takes so long.
  package mutating func take(_ note: SlownessNote, about name: String, syncMicroseconds: Int, at now: Instant) {
    let usual = Int(note.syncMicroseconds)
    func enter(in complaint: inout Complaint) {
      complaint.notedAt = now
      if note.isLasting { complaint.lastingAt = now }
      complaint.slowSyncs =
        syncMicroseconds < max(Self.syncFactor * usual, Self.syncMicrosecondsMin)
        ? nil : Problem(.slowDisk, figures: ["sync_us": syncMicroseconds, "usual_us": usual])
    }
    guard MemberName.disk(of: name) == 0 else { return enter(in: &disks[name, default: Complaint()]) }
    if !isSlow(at: now) { (lateSeconds, watchedSeconds) = (0, 0) }
    enter(in: &host)
  }

  /// Takes note of a pause that should have taken less long. About the last five seconds count.
  package mutating func slept(_ duration: Duration, inPlaceOf wanted: Duration) {
    let kept = max(1 - duration.inSeconds / Self.memory.inSeconds, 0)
    lateSeconds = lateSeconds * kept + max((duration - wanted).inSeconds, 0)
    watchedSeconds = watchedSeconds * kept + duration.inSeconds
  }

  /// What the host reports. A process that stalls finds its syncs slow too, so that is looked at first.
  package func problem(at now: Instant) -> Problem? {
    guard host.isLasting(at: now) else {
      return disksBehindSlowLink(at: now).contains { $0.isLasting(at: now) } ? Problem(.slowLink) : nil
    }
    if lateSeconds > Self.stallShareMin * watchedSeconds {
      return Problem(.slowHost, figures: ["percent": Int(100 * lateSeconds / watchedSeconds)])
    }
    return host.slowSyncs ?? Problem(.slowLink)
  }

  /// What one of its further disks reports; nothing if the cause is the host's.
  package func problem(ofDisk name: String, at now: Instant) -> Problem? {
    guard let disk = disks[name], disk.isLasting(at: now), !isSlow(at: now) else { return nil }
    if let problem = disk.slowSyncs { return problem }
    guard disksBehindSlowLink(at: now).isEmpty else { return nil }
    return Problem(
      .slowDisk, "requests wait for it, although most of its syncs are fast: it stalls, or its host's link is slow")
  }

  /// A narrow link lets the host's greetings pass in time, so only its disks are found slow. Several at once, with fast syncs, show it.
  private func disksBehindSlowLink(at now: Instant) -> [Complaint] {
    let waiting = disks.values.filter { $0.isCurrent(at: now) && $0.slowSyncs == nil }
    return waiting.count >= max(2, (diskCount + 1) / 2) ? waiting : []
  }
}
