import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Synchronization

/// Keeps the hosts' copies of the settings equal, and tracks whether this host's copy is the latest (`SettingsLease`).
/// In a small, healthy cluster the heartbeats do all of that, and this type sends nothing.
package final class SettingsExchange: Sendable {
  /// How long a request waits for a host that may have later settings, and a change for a host to store it.
  private static let timeout = Duration.seconds(3)
  /// How long a write waits for the clocks of up to `comparedHostsMax` other hosts.
  private static let clockComparisonTimeout = Duration.seconds(1)
  private static let comparedHostsMax = 4

  /// The facts about the cluster that each heartbeat needs, cached for one snapshot.
  private struct View {
    let cluster: Cluster
    let storing: StoringHosts
    let otherNames: Set<String>
    let hasExpiry: Bool

    init(_ cluster: Cluster) {
      (self.cluster, storing, hasExpiry) = (cluster, StoringHosts(cluster.topology), cluster.hasExpiry)
      otherNames = Set(cluster.topology.otherPeers.map(\.name))
    }
  }

  private struct State {
    var view: View?
    var lease = SettingsLease()
    var clocks = ClockReadings()
    /// The setting of this host's clock when it was last compared with the others.
    var comparedClock: WallClockOffset?
    /// The hosts that have reported later settings.
    var ahead: Set<String> = []
    /// The latest settings that a host without values has reported.
    var unproven = SettingsStamp.none
    /// The hosts that are being asked, and until when requests wait for each.
    var asking: [String: Instant] = [:]
    /// The latest settings for which the leases of absent hosts have been waited out.
    var waitedOut = SettingsStamp.none

    /// Returns the view of a snapshot, and forgets hosts that have left.
    mutating func follow(_ cluster: Cluster) -> View {
      if let view, view.cluster === cluster { return view }
      let view = View(cluster)
      self.view = view
      lease.retainOnly(view.otherNames)
      clocks.retainOnly(view.otherNames)
      ahead.formIntersection(view.otherNames)
      return view
    }
  }

  package let copy: SettingsCopy
  /// Signalled when a host reports later settings.
  package let newerSettingsReported = Event()
  private let answered = Event()
  private let peers: PeerClient
  private let clock: TimestampClock
  private let state = Mutex(State())
  /// Atomics, because every request reads them.
  private let leaseEndNanoseconds = Atomic<Int64>(0)
  private let hasAsked = Atomic(false)

  init(_ copy: SettingsCopy, _ peers: PeerClient, _ clock: TimestampClock) {
    (self.copy, self.peers, self.clock) = (copy, peers, clock)
  }

  // MARK: Requests

  /// Whether the other hosts have not been asked since the start.
  package var isStarting: Bool { !hasAsked.load(ordering: .relaxed) }

  package var isConfirmed: Bool { Instant.now.nanoseconds < leaseEndNanoseconds.load(ordering: .acquiring) }

  /// Asks the other hosts for later settings, and waits until enough have answered. Hosts that are known to hang are
  /// not waited for.
  package func confirm() async {
    renewLeases()
    while true {
      let subscription = Event.Subscription(to: [answered])
      guard !isConfirmed, let deadline = state.withLock({ $0.asking.values.max() }) else {
        subscription.cancel()
        break
      }
      guard await subscription.wait(until: deadline) == .ready else { break }
    }
    if copy.current.value.topology.layout != nil { hasAsked.store(true, ordering: .relaxed) }
  }

  /// Returns whether a majority of a slot's owners (or one, if `byOne`) is this host or vouches for its copy. Without a
  /// lease, a request must depend on no other owner.
  package func isConfirmedByOwners(for slot: Slot, byOne: Bool, _ topology: Topology) -> Bool {
    let (owners, now) = (topology.ownerNames(of: slot).map(MemberName.host(of:)), Instant.now)
    let count = state.withLock { state in
      owners.count { $0 == topology.hostName || state.lease.isConfirmed(by: $0, at: now) }
    }
    return count > (byOne ? 0 : owners.count / 2)
  }

  /// Whether the rules in this copy may delete values now.
  package var allowsExpiry: Bool { isConfirmed && !copy.isUnknown && !copy.isExpiryPaused }

  /// A wall-clock time that has certainly passed, or nil if no other host's clock is known.
  package var clusterTimeLowerBound: HTTPDate? {
    let isOnlyHost = storingHosts.others.isEmpty
    return state.withLock {
      $0.clocks.majorityTimeNanoseconds(own: Instant.wallNanoseconds, at: .now, isOnlyHost: isOnlyHost)
    }
    .map(HTTPDate.init(nanosecondsSince1970:))
  }

  /// Asks other hosts for their time, unless this host's clock has not jumped since the last comparison.
  nonisolated(nonsending) func compareClocks() async {
    let (own, now) = (Instant.wallNanoseconds, Instant.now)
    if state.withLock({ $0.comparedClock?.isUnchanged(own, at: now) == true }) { return }
    let (cluster, note) = (copy.current.value, note)
    let hosts = Array(
      cluster.topology.otherStoringPeers.filter { !peers.watch.isSuspect($0) }.prefix(Self.comparedHostsMax))
    _ = await peers.backgroundTasks.complete(
      [Bool?](repeating: nil, count: hosts.count), about: nil, within: Self.clockComparisonTimeout
    ) { [self] in
      await ask(note, of: hosts[$0], cluster)
    }
    state.withLock { $0.comparedClock = WallClockOffset(own, at: now) }
  }

  // MARK: Between hosts

  /// This host's settings stamp and clock, as it reports them to other hosts.
  var note: SettingsNote { SettingsNote(stamp: copy.version.stamp, clockNanoseconds: Instant.wallNanoseconds) }

  /// Records a report from a host of this cluster. `askedAt` is set if the report is a response.
  func record(_ note: SettingsNote, of host: String, askedAt: Instant?) {
    let (own, reported) = (copy.version.stamp, note.stamp)
    update { state in
      guard let view = state.view, view.otherNames.contains(host) else { return }
      state.clocks.note(note.clockNanoseconds, of: host, at: .now)
      if let askedAt {
        state.clocks.noteAnswer(
          note.clockNanoseconds, of: host, askedAt: askedAt, own: Instant.wallNanoseconds, at: .now)
      }
      if !view.storing.others.contains(host) {
        state.unproven = max(state.unproven, reported)
      } else if own < reported {
        state.ahead.insert(host)
      } else if let askedAt, view.storing.includesOwn || own == reported {
        state.lease.recordConfirmation(host, askedAt: askedAt)
      }
    }
    if own < reported { newerSettingsReported.signal() }
  }

  /// Handles a request from a host of this cluster. Returns nil if the settings that it sent cannot be stored.
  func answer(_ note: SettingsNote, of host: String) async -> SettingsNote? {
    if let version = note.version, await !copy.adopt(version) { return nil }
    record(note, of: host, askedAt: nil)
    var (answer, version) = (self.note, copy.version)
    if note.stamp < version.stamp { answer.version = version }
    return answer
  }

  /// Sends the lease requests that are due, without waiting for the responses.
  func renewLeases() {
    let cluster = copy.current.value
    let due = update { state in
      guard cluster.topology.layout != nil else { return [Peer]() }
      let names = state.ahead.union(state.lease.hostsToAsk(among: StoringHosts(cluster.topology), at: .now))
      let due = cluster.topology.otherPeers.filter { names.contains($0.name) && state.asking[$0.name] == nil }
      for peer in due { state.asking[peer.name] = peers.watch.isSuspect(peer) ? .now : .after(Self.timeout) }
      return due
    }
    for peer in due {
      let end: @Sendable () -> Void = { [self] in
        update { state in
          state.ahead.remove(peer.name)
          state.asking[peer.name] = nil
        }
        answered.signal()
      }
      let isTaken = peers.backgroundTasks.submit(about: nil) { [self] in
        _ = await ask(note, of: peer, cluster)
        end()
      }
      if !isTaken { end() }
    }
  }

  /// Whether a host has reported later settings that have not been fetched yet.
  package var hasUnfetchedSettings: Bool { state.withLock { !$0.ahead.isEmpty } }

  /// The hosts that store values.
  package var storingHosts: StoringHosts {
    let cluster = copy.current.value
    return state.withLock { $0.follow(cluster).storing }
  }

  /// The stamp of later settings that a host without values has reported. Backups omit such hosts, so only the settings
  /// record can show whether these are new or were abandoned by a restore.
  package var unverifiedNewerStamp: SettingsStamp? {
    let stamp = state.withLock { $0.unproven }
    return copy.version.stamp < stamp && storingHosts.includesOwn ? stamp : nil
  }

  /// Exchanges settings with a host. Returns whether it responded.
  private func ask(_ request: SettingsNote, of peer: Peer, _ cluster: Cluster) async -> Bool {
    let askedAt = Instant.now
    guard case .settings(let note)? = await peers.ask(.settings(request), of: peer, cluster) else { return false }
    if let version = note.version, storingHosts.others.contains(peer.name) { await copy.adopt(version) }
    record(note, of: peer.name, askedAt: askedAt)
    return true
  }

  @discardableResult
  private func update<Result: Sendable>(_ change: (inout State) -> Result) -> Result {
    let cluster = copy.current.value
    return state.withLock { state in
      let view = state.follow(cluster)
      let result = change(&state)
      // Limit the lease even if no other host must vouch, because the list of hosts may change.
      let end = state.lease.expiryTime(among: view.storing).map { min($0, .after(SettingsLease.duration)) }
      leaseEndNanoseconds.store(end?.nanoseconds ?? 0, ordering: .releasing)
      if end != nil { hasAsked.store(true, ordering: .relaxed) }
      clock.setFloor(
        offsetNanoseconds: state.clocks.floorOffsetNanoseconds(
          own: Instant.wallNanoseconds, at: .now, valuesExpire: view.hasExpiry))
      let ceiling = state.clocks.ceiling(own: Instant.wallNanoseconds, at: .now)
      clock.setCeiling(ceiling)
      if let ceiling { state.comparedClock = ceiling.setting }
      return result
    }
  }

  // MARK: All hosts

  /// Sends this host's copy to all hosts. Returns the hosts that have not stored it, once none of them can still serve
  /// with an earlier copy.
  package func publish(_ subject: String) async throws(Failure) -> [String] {
    let (cluster, version) = (copy.current.value, copy.version)
    var note = SettingsNote(stamp: version.stamp, clockNanoseconds: Instant.wallNanoseconds)
    note.version = version
    let absent = await askAll(cluster) { [self, note] in await ask(note, of: $0, cluster) ? true : nil }.absent
    guard await copy.adopt(version) else {
      throw Failure(.storeFailed, "\(subject): \(cluster.topology.hostName) cannot store the change", outcome: .unknown)
    }
    guard !StoringHosts(cluster.topology).haveMajority(among: absent) else {
      let reason = "the change is stored, but \(absent.listed) may still serve without it; repeat it once they answer"
      throw Failure(.unavailable, "\(subject): \(reason)", outcome: .unknown)
    }
    guard !absent.isEmpty, state.withLock({ $0.waitedOut < version.stamp }) else { return absent }
    guard await IOExecutor.current.wait(until: .after(SettingsLease.waitingTime)) == .timedOut else {
      throw Failure(.unavailable, "\(subject): the node stops; repeat the request", outcome: .unknown)
    }
    state.withLock { $0.waitedOut = max($0.waitedOut, version.stamp) }
    return absent
  }

  /// Asks all hosts for later settings. Returns those that do not answer.
  package func absentHosts() async -> [String] {
    let (cluster, note) = (copy.current.value, note)
    return await askAll(cluster) { [self] in await ask(note, of: $0, cluster) ? true : nil }.absent
  }

  /// Returns when each access key was last used on any host, and the hosts that did not respond.
  package func accessKeyUsesOnAllHosts() async -> (uses: TokenUses, absent: [String]) {
    let cluster = copy.current.value
    let (answers, absent) = await askAll(cluster) { [peers] peer in
      if case .tokenUses(let uses)? = await peers.ask(.tokenUses, of: peer, cluster) { uses } else { nil }
    }
    return (answers.reduce(into: copy.accessKeyUses) { $0.merge($1) }, absent)
  }

  private func askAll<Answer: Sendable>(_ cluster: Cluster, _ ask: @escaping @Sendable (Peer) async -> Answer?) async
    -> (answers: [Answer], absent: [String])
  {
    let hosts = cluster.topology.isStandalone ? [] : cluster.topology.otherPeers
    let answers = await peers.backgroundTasks.complete(
      [Answer?](repeating: nil, count: hosts.count), about: nil, within: Self.timeout
    ) { await ask(hosts[$0]) }
    return (answers.compactMap(\.self), zip(hosts, answers).filter { $1 == nil }.map(\.0.name))
  }
}
