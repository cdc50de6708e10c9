import KVCore

/// What a host tells another one, each second, while it finds that one slow.
package struct SlownessNote: Hashable, Sendable {
  /// Whether the administrator should know.
  package let isLasting: Bool
  /// How long a sync takes on the sender's disk.
  package let syncMicroseconds: UInt32

  package init(isLasting: Bool, syncMicroseconds: UInt32) {
    (self.isLasting, self.syncMicroseconds) = (isLasting, syncMicroseconds)
  }
}

/// Whether other hosts find this one slow, and why it is. They see only that it is; the cause can be measured only here.
package struct OwnSlowness: Sendable {
  /// For how long a note counts. Those to a host that stalls come late.
  private static let memory = Duration.seconds(5)
  /// A host stalls if it oversleeps for this share of the time.
  private static let stallShareMin = 0.3
  /// Its disk is to blame if a sync takes so many times as long as elsewhere, and at least so long.
  private static let syncFactor = 3
  private static let syncMicrosecondsMin = 2000

  private var notedAt: Instant?
  private var lasting: (note: SlownessNote, at: Instant)?
  private var (lateSeconds, watchedSeconds) = (0.0, 0.0)

  package init() {}

  package func isSlow(at now: Instant) -> Bool { notedAt.map { now.since($0) < Self.memory } ?? false }

  package mutating func take(_ note: SlownessNote, at now: Instant) {
    if !isSlow(at: now) { (lateSeconds, watchedSeconds) = (0, 0) }
    notedAt = now
    if note.isLasting { lasting = (note, now) }
  }

  /// Takes note of a pause that should have taken less long. About the last five seconds count.
  package mutating func slept(_ duration: Duration, inPlaceOf wanted: Duration) {
    let kept = max(1 - duration.inSeconds / Self.memory.inSeconds, 0)
    lateSeconds = lateSeconds * kept + max((duration - wanted).inSeconds, 0)
    watchedSeconds = watchedSeconds * kept + duration.inSeconds
  }

  /// What to report, if a sync takes so long here. A process that stalls finds its syncs slow too, so that is looked at first.
  /// `isDisk` is for one of the disks of a host that is not slow itself, so that neither its link nor its processors are to blame.
  package func problem(syncMicroseconds: Int, isDisk: Bool = false, at now: Instant) -> Problem? {
    guard let lasting, now.since(lasting.at) < Self.memory else { return nil }
    if lateSeconds > Self.stallShareMin * watchedSeconds {
      return Problem(.slowHost, figures: ["percent": Int(100 * lateSeconds / watchedSeconds)])
    }
    let usual = Int(lasting.note.syncMicroseconds)
    guard syncMicroseconds >= max(Self.syncFactor * usual, Self.syncMicrosecondsMin) else {
      return isDisk
        ? Problem(.slowDisk, "requests wait for it, although most of its syncs are fast") : Problem(.slowLink)
    }
    return Problem(.slowDisk, figures: ["sync_us": syncMicroseconds, "usual_us": usual])
  }
}
