import KVCluster
import KVCore
import KVLinux

/// Makes a chosen write wait for a copy outside the host or zone that holds its quorum. The wait delays the response,
/// but never changes it.
struct RemoteCopyWait {
  /// The interval between checks whether an awaited host has become silent.
  static let pollPause = Duration.milliseconds(100)

  /// How long to wait for an owner that abstains. An owner learns a layout with the next heartbeat, so a longer
  /// abstention has another cause.
  private static let abstentionTimeout = Duration.seconds(2)

  let request: RegisterRequest
  private let key: Key
  private let layout: Layout
  private let coordinator: Coordinator
  private let layouts: LayoutStore
  private let current: CurrentCluster
  private let deadline: Instant
  private var answers: [Member: RegisterResponse] = [:]
  private var isStale = false

  /// Starts the wait. Call this when the ACCEPT is sent.
  init(_ request: RegisterRequest, _ key: Key, _ layout: Layout, _ coordinator: Coordinator) {
    (self.request, self.key, self.layout, self.coordinator) = (request, key, layout, coordinator)
    (layouts, current) = (coordinator.layouts, coordinator.current)
    let limits = current.value.limits
    // The host that delegated the write waits twice as long.
    deadline = .after(
      request.registerValue?.valueBytes ?? 0 > SmallContent.bytesMax ? limits.idleTimeout / 2 : limits.connectTimeout)
  }

  /// Records an owner's response. `isAside` is true if the owner has not learned the layout yet.
  mutating func note(_ event: Round.Event, isAside: Bool) {
    isStale = isStale || isAside || event == .moved
    if case .answer(let answer, to: request, let asked, _) = event { answers[asked] = answer }
  }

  /// Whether an owner elsewhere has yet to answer, and none has the write.
  var awaitsAnswer: Bool { !isStale && Instant.now < deadline && pendingRemoteOwners.contains { answers[$0] == nil } }

  /// Whether an owner elsewhere refused the write but may get it by repair. Either it has a different layout, or it was
  /// killed and refuses all ballots below its horizon.
  var wasRefused: Bool { pendingRemoteOwners.contains { if case .outbid? = answers[$0] { true } else { isStale } } }

  /// Asks an owner elsewhere to repair the key, and waits for that. Returns early if such an owner has the write, or
  /// none accepts writes.
  nonisolated(nonsending) func awaitRepair() async {
    var (end, isConfirmed) = (deadline, false)
    while Instant.now < end, let layout = layouts.knownLayout {
      guard let isVoting = await askForRepair(layout, &isConfirmed) else { return }
      end = isVoting ? deadline : min(end, .after(Self.abstentionTimeout))
      guard await IOExecutor.current.wait(until: .after(Self.pollPause)) == .timedOut else { return }
    }
    reportMissingCopy()
  }

  /// Reports in the status the host that responds but lacks the write, if there is one.
  func reportMissingCopy() {
    let holders = answers.isEmpty ? [current.value.topology.ownMember].compactMap(\.self) : acceptingOwners
    guard let member = responsiveRemoteOwners(beside: holders, layout).first,
      let host = layout.members.first(where: { $0.member == member })?.host
    else { return }
    layouts.status.recordMissedCopy(to: host)
  }

  /// Asks an owner elsewhere to repair the key. Returns whether that owner is voting, or nil if there is nothing to
  /// wait for.
  nonisolated(nonsending) private func askForRepair(_ layout: Layout, _ isConfirmed: inout Bool) async -> Bool? {
    guard case .accept(let ballot, _) = request else { return nil }
    let reached = layouts.status.reachedMembers(of: layout)
    let voters = layout.view(of: key.slot).voters.filter(reached.answering.contains)
    var (holders, behind, isStale) = ([Member](), [Member](), false)
    for (member, reply) in await coordinator.answers(to: .read, key, of: voters, layout) {
      switch reply {
      case .answer(.holds(let state), _) where state.ballot >= ballot && state.held?.hasBytes == true:
        holders.append(member)
      case .answer(.holds, _): behind.append(member)
      case .staleLayout, .abstained: isStale = true
      case .answer, .silence: break
      }
    }
    guard let member = responsiveRemoteOwners(beside: holders, layout).first(where: reached.writable.contains) else {
      return holders.isEmpty && isStale ? false : nil
    }
    _ = await coordinator.acceptors.peers.ask(.repair(key), of: member, current.value)
    // This disk's own repair would wait for the key's lock, which the write holds. Confirm only once, since a further
    // round would outbid the one that fetches the bytes.
    if !isConfirmed, member == current.value.topology.ownMember {
      isConfirmed = await coordinator.confirmWhileLocked(key, atLeast: ballot, layout)
    }
    return behind.contains(member)
  }

  private var acceptingOwners: [Member] { answers.filter { $0.value == .done }.map(\.key) }
  private var pendingRemoteOwners: [Member] { responsiveRemoteOwners(beside: acceptingOwners, layout) }

  private func responsiveRemoteOwners(beside holders: [Member], _ layout: Layout) -> [Member] {
    layout.owners(of: key.slot, apartFrom: holders).filter { !layouts.isSilent($0) }
  }
}
