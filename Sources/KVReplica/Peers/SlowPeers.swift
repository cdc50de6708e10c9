import KVCluster
import KVCore
import KVLinux
import KVWire
import Synchronization

/// Tracks which hosts are slow, including this one. Requests ask slow hosts last, and wait for them only briefly.
package final class SlowPeers: Sendable {
  /// The minimum time to wait for a healthy host once a majority has finished.
  package static let stragglerWaitMin = Duration.seconds(2)
  /// The minimum time to wait for a slow host once a majority has finished.
  private static let slowHostWaitMin = Duration.milliseconds(2)
  /// The wait for the remaining owners, as a multiple of the time that the majority took. `backpressureWaitFactor`
  /// applies to a slow host whose backlog keeps growing.
  private static let stragglerWaitFactor = 0.25
  private static let backpressureWaitFactor = 9.0
  /// The maximum number of concurrent uploads to a slow host; more would only queue. After it was left out of an
  /// upload, it gets none for `uploadBackoff`.
  private static let concurrentUploadsMax = 2
  private static let uploadBackoff = Duration.seconds(1)
  /// The maximum number of bytes of small values that may be in flight to one disk of a slow host.
  private static let acceptBytesMax = 64 << 10
  private static let stallMin = Duration.milliseconds(250)

  /// The speed measurements of all hosts, and the transfers in flight to them.
  struct State {
    var speeds = PeerSpeeds()
    var own = OwnSlowness()
    /// The backlog trends of the hosts that are slow or were recently.
    var trends: [String: BacklogTrend] = [:]
    /// The names of the slow hosts and disks, as of the last evaluation.
    var names: Set<String> = []
    fileprivate var offerCounts: [String: Int] = [:]
    var nextOffers: [String: Instant] = [:]
    /// When each host last delayed a small request for a long time.
    var stalls: [String: Instant] = [:]
    var unanswered = UnansweredAccepts()

    fileprivate func appliesBackpressure(_ name: String) -> Bool {
      names.contains(name) && trends[name]?.slowsWriters == true
    }
  }

  /// An upload to another owner. It counts towards that owner's limit for as long as this object lives.
  package final class UploadReservation: Sendable {
    private let peers: SlowPeers
    package let peer: Peer
    /// Extra time to wait for a slow host, granted occasionally so that it can show whether it has recovered.
    package let extraPatience: Duration

    fileprivate init(_ peers: SlowPeers, _ peer: Peer, isTrial: Bool) {
      (self.peers, self.peer, extraPatience) = (peers, peer, isTrial ? WaitMeter.waitPerSample : .zero)
    }

    deinit {
      peers.state.withLock { $0.offerCounts[peer.name] = $0.offerCounts[peer.name].flatMap { $0 > 1 ? $0 - 1 : nil } }
    }

    /// Returns how long the host may delay the upload to the other owners, which has taken `elapsed` so far. Returns
    /// nil unless the host is slow.
    package func toleratedDelay(after elapsed: Duration) -> Duration? {
      guard peers.isSlow(peer.name) else { return nil }
      return peers.stragglerTimeout(with: peer.name, after: elapsed) + extraPatience
    }

    package func noteLeftOut() {
      peers.state.withLock {
        if $0.names.contains(peer.name) { $0.nextOffers[peer.name] = .after(SlowPeers.uploadBackoff) }
      }
    }
  }

  let state = Mutex(State())

  init() {}

  package func note(_ measure: SpeedMeasure, of peer: Peer, waited: Duration, byteCount: Int = 0) {
    state.withLock { $0.speeds.note(measure, of: peer.name, waited: waited, byteCount: byteCount) }
    if byteCount == 0 { noteWait(waited, for: peer) }
  }

  /// Records a wait that the peer may not have caused. If a host has kept a small request waiting for at least
  /// `stallMin`, it is probed `SpeedWatch.probeCount` times a second, so that a single client is enough to reveal a
  /// slow host.
  func noteWait(_ waited: Duration, for peer: Peer) {
    if waited >= Self.stallMin { state.withLock { $0.stalls[peer.host] = .now } }
  }

  package func meter(_ measure: SpeedMeasure, of peer: Peer) -> WaitMeter {
    WaitMeter { [self] in note(measure, of: peer, waited: $0.waited, byteCount: $0.byteCount) }
  }

  func isSlow(_ name: String) -> Bool { state.withLock { $0.names.contains(name) } }

  func beginAccept(at member: Member, byteCount: Int) {
    state.withLock { $0.unanswered.begin(at: member, byteCount: byteCount) }
  }

  func endAccept(at member: Member, byteCount: Int, isAnswered: Bool) {
    state.withLock { $0.unanswered.end(at: member, byteCount: byteCount, isAnswered: isAnswered) }
  }

  /// Returns whether a slow member has reached its limit of small values in flight.
  func isBusy(_ member: Member) -> Bool {
    state.withLock { $0.unanswered.byteCount(at: member) >= Self.acceptBytesMax }
  }

  /// Returns the members on slow hosts. The result is nearly always empty.
  func members(of layout: Layout) -> [Member] {
    let names = state.withLock { $0.names }
    return names.isEmpty ? [] : layout.members.filter { names.contains($0.name) }.map(\.member)
  }

  /// Returns whether the next request of this kind should treat a slow peer as healthy, to test whether it has
  /// recovered.
  func claimRecoveryProbe(_ measure: SpeedMeasure, of peer: Peer) -> Bool {
    state.withLock { $0.speeds.claimTrial(measure, of: peer.name, at: .now) }
  }

  /// Returns how long to wait for a host after a majority has finished in `elapsed`.
  package func stragglerTimeout(with name: String, after elapsed: Duration) -> Duration {
    state.withLock { state in
      let share = state.appliesBackpressure(name) ? Self.backpressureWaitFactor : Self.stragglerWaitFactor
      return max(elapsed * share, state.names.contains(name) ? Self.slowHostWaitMin : Self.stragglerWaitMin)
    }
  }

  /// Returns the deadline for the remaining owners, given the time span in which a majority finished and each owner's
  /// extra time.
  package func deadline(for rest: [(name: String, extraPatience: Duration)], after span: ClosedRange<Instant>)
    -> Instant
  {
    let elapsed = span.upperBound.since(span.lowerBound)
    return span.upperBound.advanced(
      by: rest.map { stragglerTimeout(with: $0.name, after: elapsed) + $0.extraPatience }.max() ?? .zero)
  }

  /// Returns whether writers wait for a slow host, because its backlog keeps growing.
  func appliesBackpressure(_ name: String) -> Bool { state.withLock { $0.appliesBackpressure(name) } }

  /// Registers an upload to the peer. Returns nil if the peer is slow and busy, unless `isNeeded` says that there is no
  /// majority without it.
  package func reserveUpload(to peer: Peer, isNeeded: Bool = false) -> UploadReservation? {
    let (name, now) = (peer.name, Instant.now)
    let isTrial: Bool? = state.withLock { state in
      let isBusy = state.offerCounts[name] ?? 0 >= Self.concurrentUploadsMax || now < state.nextOffers[name] ?? now
      if isBusy, !isNeeded, state.names.contains(name), !state.appliesBackpressure(name) { return nil }
      state.offerCounts[name, default: 0] += 1
      return state.speeds.claimTrial(.upload, of: name, at: now)
    }
    return isTrial.map { UploadReservation(self, peer, isTrial: $0) }
  }

  /// Whether a transfer would be much faster with one of these owners.
  package func isMuchSlower(_ measure: SpeedMeasure, _ sample: WaitMeter.Sample, beside owners: [Peer]) -> Bool {
    state.withLock {
      $0.speeds.isTransferTooSlow(
        measure, waited: sample.waited, byteCount: sample.byteCount, beside: owners.map(\.name))
    }
  }

  /// Records that another host considers this host, or one of its disks, slow. `syncMicroseconds` is the usual sync
  /// time of the named disk.
  func record(_ note: SlownessNote, about name: String, syncMicroseconds: Int) {
    state.withLock { $0.own.record(note, about: name, syncMicroseconds: syncMicroseconds, at: .now) }
  }

  /// Returns the problems to report for one of this host's additional disks.
  package func problems(ofDisk name: String) -> [Problem] {
    state.withLock { [$0.own.problem(ofDisk: name, at: .now)].compactMap(\.self) }
  }

  /// The problems to report for this host: its own slowness, and the slow peers that delay its writes.
  package var problems: [Problem] {
    let (own, awaited) = state.withLock { state in
      (state.own, state.trends.filter { [state] in state.appliesBackpressure($0.key) }.sorted { $0.key < $1.key })
    }
    return [own.problem(at: .now)].compactMap(\.self)
      + awaited.map { Problem(.writesSlowed, $0.key, figures: ["count": $0.value.count]) }
  }
}
