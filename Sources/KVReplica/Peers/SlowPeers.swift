import KVCluster
import KVCore
import KVLinux
import KVWire
import Synchronization

/// Which hosts are slow, this one included, and what requests do about it: they ask these last, and hardly wait for them.
package final class SlowPeers: Sendable {
  /// How long a healthy host is waited for at least, once a majority is done.
  package static let patienceMin = Duration.seconds(2)
  /// The same for a slow one.
  private static let slowPatienceMin = Duration.milliseconds(2)
  /// Beyond that the rest get this share of the time so far; or, if their backlog keeps growing, so many times that time.
  private static let patienceShare = 0.25
  private static let awaitedShare = 9.0
  /// A slow host is sent so many values at a time, and none for a while after it was left out. More would only queue.
  private static let offersMax = 2
  private static let offerPause = Duration.seconds(1)
  /// How many bytes of small values one of its disks is sent at a time.
  private static let acceptBytesMax = 64 << 10
  private static let stallMin = Duration.milliseconds(250)

  struct State {
    var speeds = PeerSpeeds()
    var own = OwnSlowness()
    /// Of the hosts that are slow, or were lately.
    var trends: [String: BacklogTrend] = [:]
    /// The slow hosts, by the last judgement.
    var names: Set<String> = []
    fileprivate var offerCounts: [String: Int] = [:]
    var nextOffers: [String: Instant] = [:]
    /// When each host last kept a small request waiting for long.
    var stalls: [String: Instant] = [:]
    var unanswered = UnansweredAccepts()

    fileprivate func isAwaited(_ name: String) -> Bool { names.contains(name) && trends[name]?.slowsWriters == true }
  }

  /// A value on its way to another owner. It counts for as long as this object lives.
  package final class Offer: Sendable {
    private let peers: SlowPeers
    package let peer: Peer
    /// How much longer than usual a slow host is waited for. Now and then it must be able to show how fast it is.
    package let extraPatience: Duration

    fileprivate init(_ peers: SlowPeers, _ peer: Peer, isTrial: Bool) {
      (self.peers, self.peer, extraPatience) = (peers, peer, isTrial ? WaitMeter.pieceWait : .zero)
    }

    deinit {
      peers.state.withLock { $0.offerCounts[peer.name] = $0.offerCounts[peer.name].flatMap { $0 > 1 ? $0 - 1 : nil } }
    }

    /// For how long the host may hold up the bytes of the others, which have needed so long; nil unless it is slow.
    package func holdMax(after elapsed: Duration) -> Duration? {
      guard peers.isSlow(peer.name) else { return nil }
      return peers.patience(with: peer.name, after: elapsed) + extraPatience
    }

    package func noteLeftOut() {
      peers.state.withLock {
        if $0.names.contains(peer.name) { $0.nextOffers[peer.name] = .after(SlowPeers.offerPause) }
      }
    }
  }

  let state = Mutex(State())

  init() {}

  package func note(_ measure: SpeedMeasure, of peer: Peer, waited: Duration, byteCount: Int = 0) {
    state.withLock { $0.speeds.note(measure, of: peer.name, waited: waited, byteCount: byteCount) }
    if byteCount == 0 { noteWait(waited, for: peer) }
  }

  /// Records a wait for which the peer may not be to blame. After a long one, `SpeedWatch` probes its host.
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

  /// Whether a slow member has enough small values to accept.
  func isBusy(_ member: Member) -> Bool {
    state.withLock { $0.unanswered.byteCount(at: member) >= Self.acceptBytesMax }
  }

  /// The members on slow hosts. Nearly always there is none.
  func members(of layout: Layout) -> [Member] {
    let names = state.withLock { $0.names }
    return names.isEmpty ? [] : layout.members.filter { names.contains($0.name) }.map(\.member)
  }

  /// Whether the next such request to a slow peer is to be made as if it were healthy.
  func takeTrial(_ measure: SpeedMeasure, of peer: Peer) -> Bool {
    state.withLock { $0.speeds.takeTrial(measure, of: peer.name, at: .now) }
  }

  /// How long a host is waited for once a majority is done, which took so long.
  package func patience(with name: String, after elapsed: Duration) -> Duration {
    state.withLock { state in
      let share = state.isAwaited(name) ? Self.awaitedShare : Self.patienceShare
      return max(elapsed * share, state.names.contains(name) ? Self.slowPatienceMin : Self.patienceMin)
    }
  }

  /// Until when the rest are waited for, if a majority was done at the end of that span. Some have extra time.
  package func deadline(for rest: [(name: String, extraPatience: Duration)], after span: ClosedRange<Instant>)
    -> Instant
  {
    let elapsed = span.upperBound.since(span.lowerBound)
    return span.upperBound.advanced(
      by: rest.map { patience(with: $0.name, after: elapsed) + $0.extraPatience }.max() ?? .zero)
  }

  /// Whether writers wait for a slow host, because its backlog keeps growing.
  func isAwaited(_ name: String) -> Bool { state.withLock { $0.isAwaited(name) } }

  /// Nil if a slow host has enough to do, unless no majority can do without it.
  package func offer(to peer: Peer, isNeeded: Bool = false) -> Offer? {
    let (name, now) = (peer.name, Instant.now)
    let isTrial: Bool? = state.withLock { state in
      let isBusy = state.offerCounts[name] ?? 0 >= Self.offersMax || now < state.nextOffers[name] ?? now
      if isBusy, !isNeeded, state.names.contains(name), !state.isAwaited(name) { return nil }
      state.offerCounts[name, default: 0] += 1
      return state.speeds.takeTrial(.upload, of: name, at: now)
    }
    return isTrial.map { Offer(self, peer, isTrial: $0) }
  }

  /// Whether a transfer would be much faster with one of these owners.
  package func isCrawling(_ measure: SpeedMeasure, _ sample: WaitMeter.Sample, beside owners: [Peer]) -> Bool {
    state.withLock {
      $0.speeds.isCrawling(measure, waited: sample.waited, byteCount: sample.byteCount, beside: owners.map(\.name))
    }
  }

  /// Takes note that another host finds this one slow, or one of its disks. A sync takes so long there.
  func take(_ note: SlownessNote, about name: String, syncMicroseconds: Int) {
    state.withLock { $0.own.take(note, about: name, syncMicroseconds: syncMicroseconds, at: .now) }
  }

  /// What the status says of one of this host's further disks.
  package func problems(ofDisk name: String) -> [Problem] {
    state.withLock { [$0.own.problem(ofDisk: name, at: .now)].compactMap(\.self) }
  }

  /// What the status says of this host.
  package var problems: [Problem] {
    let (own, awaited) = state.withLock { state in
      (state.own, state.trends.filter { [state] in state.isAwaited($0.key) }.sorted { $0.key < $1.key })
    }
    return [own.problem(at: .now)].compactMap(\.self)
      + awaited.map { Problem(.writesSlowed, $0.key, figures: ["count": $0.value.count]) }
  }
}
