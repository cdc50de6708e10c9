import KVCluster
import KVCore
import KVLinux

/// Sends a round's requests to the owners of its key, and turns their responses into the round's events.
///
/// The first PREPARE goes only to a quorum, and to the other owners if one of those refuses or is slow. Later PREPAREs
/// go to all owners. An ACCEPT goes to all at once, or in the order that `AcceptSequence` specifies.
struct RoundTransport {
  /// How long slow owners are waited for once a healthy one has outbid a request.
  private static let waitAfterOutbid = Duration.milliseconds(250)

  private let coordinator: Coordinator
  private let key: Key
  private let layout: Layout
  /// The value that the round is going to write. An owner without free space for it refuses the PREPARE.
  private let newValue: RegisterValue?
  /// The members on slow hosts.
  private let slow: [Member]
  private let began = Instant.now
  /// The slow owners that have not answered the write's ACCEPT.
  private var unanswered: [Member] = []
  /// The slow owners that were not sent the ACCEPT, and have not been queued for repair yet.
  private var skippedSlowOwners: [Member] = []
  /// The responses to the last ACCEPT, tracked if a quorum may be on one host or in one zone.
  private var spread: RemoteCopyWait?
  private var call = QuorumCall<News>()
  private var lastRequest: RegisterRequest?
  /// Whether nothing but the first PREPARE has been sent.
  private(set) var isAtFirstPrepare = false
  /// The last ACCEPT, if it proposes the existing value again.
  private var confirmation: RegisterRequest?
  /// The write's current ACCEPT, with its bytes and the order in which the owners get it.
  private var acceptance: (request: RegisterRequest, bytes: Coordinator.Bytes, order: AcceptSequence)?
  /// Whether an owner has abstained.
  private(set) var hasAbstention = false
  /// Whether another round has outbid this one.
  private(set) var wasOutbid = false
  /// The owners that have refused the last PREPARE because their disks are full.
  private(set) var fullOwners: [Member] = []

  /// Whether so many owners are full that the others cannot form a quorum.
  var lacksSpace: Bool { !fullOwners.isEmpty && !layout.view(of: key.slot).hasQuorum(without: fullOwners) }

  /// The event for an owner's reply, and whether the owner abstained.
  private typealias News = (event: Round.Event, isAside: Bool)

  init(_ coordinator: Coordinator, _ key: Key, _ layout: Layout, announcing newValue: RegisterValue?) {
    (self.coordinator, self.key, self.layout, self.newValue) = (coordinator, key, layout, newValue)
    slow = coordinator.acceptors.peers.slow.members(of: layout)
  }

  /// Sends a request to members, whose responses may arrive after the round has ended. `isWrite` is true if the request
  /// is for the new value rather than the existing one.
  mutating func send(
    _ request: RegisterRequest, to members: [Member], _ bytes: Coordinator.Bytes, isWrite: Bool
  ) {
    let isFirst = exchange(&lastRequest, with: request) == nil
    if case .prepare = request { fullOwners = [] }
    guard case .prepare = request, isFirst else {
      call.skipRemainingOwners()
      isAtFirstPrepare = false
      if layout.hasMajorityInOneFailureDomain, case .accept = request, request != spread?.request {
        spread = RemoteCopyWait(request, key, layout, coordinator)
      }
      confirmation = isWrite || request.registerValue == nil ? nil : request
      guard isWrite, case .accept = request else { return ask(request, members, bytes) }
      let order = AcceptSequence(members, by: layout.view(of: key.slot))
      let spared = acceptance == nil ? skippableSlowOwners(among: order.first) : []
      (acceptance, unanswered) = ((request, bytes, order), members.filter(slow.contains))
      return propose(request, to: order.first, sparing: spared, bytes)
    }
    isAtFirstPrepare = true
    let topology = coordinator.current.value.topology
    let (first, others) = layout.view(of: key.slot).initialQuorum(
      by: topology.ownMember, avoiding: coordinator.acceptors.peers.health.unhealthy(among: members, topology))
    ask(request, first, then: others, bytes)
  }

  /// Sends an ACCEPT, limiting the load on the `spared` slow owners. A small value is sent within its ACCEPT, and these
  /// would queue on a slow owner's link until its heartbeats fail. An owner that has too many in flight is therefore
  /// asked only if another owner fails or hangs, and otherwise gets the value by repair.
  private mutating func propose(
    _ request: RegisterRequest, to members: [Member], sparing spared: [Member], _ bytes: Coordinator.Bytes
  ) {
    guard !spared.isEmpty else { return ask(request, members, bytes) }
    let mayWait = bytes.content != nil && !layout.view(of: key.slot).isMoving
    skippedSlowOwners = mayWait ? spared.filter(coordinator.acceptors.peers.slow.isBusy) : []
    ask(
      request, spared.filter { !skippedSlowOwners.contains($0) }, Coordinator.Bytes(source: nil, content: bytes.content)
    )
    ask(
      request, members.filter { !spared.contains($0) }, then: skippedSlowOwners, after: SlowPeers.stragglerWaitMin,
      bytes)
  }

  /// Returns the slow owners, if a quorum of other owners responds. They are not given a source for the bytes, because
  /// a fetch for each write would overload them, while repair runs at their pace. A second attempt does give them the
  /// source.
  private func skippableSlowOwners(among members: [Member]) -> [Member] {
    guard !slow.isEmpty, spread == nil else { return [] }
    let (view, layouts) = (layout.view(of: key.slot), coordinator.layouts)
    return view.isQuorum(view.voters.filter { !slow.contains($0) && !layouts.isSilent($0) })
      ? members.filter(slow.contains) : []
  }

  /// Stops waiting for owners that do not even answer heartbeats, so that a full owner is asked without delay to vote
  /// without the bytes.
  mutating func giveUpSilentOwners() {
    guard let request = confirmation.take() else { return }
    for member in layout.view(of: key.slot).voters where coordinator.layouts.isSilent(member) {
      call.inject(Self.news(.silence, request, member))
    }
  }

  /// Waits until an owner on another host or in another zone also has the write, as long as such an owner responds.
  nonisolated(nonsending) mutating func awaitSpread(of chosen: AcceptedValue) async {
    guard layout.hasMajorityInOneFailureDomain else { return }
    let request = RegisterRequest.accept(chosen.ballot, chosen.registerValue)
    // A retry may find its value chosen, and send no ACCEPT.
    if request != spread?.request { return await RemoteCopyWait(request, key, layout, coordinator).awaitRepair() }
    while spread?.awaitsAnswer == true {
      call.end(after: RemoteCopyWait.pollPause)
      guard await next() != nil else { return }
    }
    if spread?.wasRefused == true { await spread?.awaitRepair() } else { spread?.reportMissingCopy() }
  }

  /// Slows the writer down, if a slow owner's backlog keeps growing: waits for that owner too, for a limited time.
  nonisolated(nonsending) mutating func awaitLaggards() async {
    let peers = coordinator.acceptors.peers.slow
    guard !unanswered.isEmpty,
      let laggard = layout.members.first(where: { unanswered.contains($0.member) && peers.appliesBackpressure($0.name) }
      )
    else { return }
    call.end(after: peers.stragglerTimeout(with: laggard.name, after: Instant.now.since(began)))
    while unanswered.contains(laggard.member), case .answer(let (event, _)) = await call.next() {
      if case .answer(_, acceptance?.request, let asked, _) = event { unanswered.removeAll { $0 == asked } }
    }
  }

  /// Returns the round's next event, or nil if the node is stopping.
  nonisolated(nonsending) mutating func next() async -> Round.Event? {
    switch await call.next() {
    case .answer(let (event, isAside)):
      hasAbstention = hasAbstention || isAside
      spread?.note(event, isAside: isAside)
      if case .answer(.outbid, _, _, _) = event { wasOutbid = true }
      if case .answer(.full, lastRequest, _, let member) = event {
        fullOwners.append(member)
        // The remaining responses cannot complete a quorum, so a silent owner is not waited for.
        if lacksSpace { return .timedOut }
      }
      switch event {
      case .answer(.promised, _, _, _): return event
      // Repair finds a difference only once an owner has the write.
      case .answer(.done, _, _, _):
        for member in exchange(&skippedSlowOwners, with: []) { coordinator.repairQueue.scheduleRepair(key, at: member) }
      default: call.askRemainingOwners()
      }
      if case .answer(.outbid, lastRequest, let asked, _) = event { shortenWait(afterOutbidBy: asked) }
      // An answer to an earlier ACCEPT may be late.
      if case .answer(let answer, to: let request, let asked, let member) = event, request == acceptance?.request {
        unanswered.removeAll { $0 == asked }
        continueAcceptSequence(after: answer, asked: asked, member: member)
      }
      return event
    case .timedOut: return .timedOut
    case .cancelled: return nil
    }
  }

  /// Limits the wait for the remaining owners, because a retry with a higher ballot is quicker. A waiting round blocks
  /// the key's other writes, whose senders would time out.
  private mutating func shortenWait(afterOutbidBy member: Member) {
    if !slow.contains(member), layout.view(of: key.slot).voters.contains(where: slow.contains) {
      call.end(after: Self.waitAfterOutbid)
    } else if let value = lastRequest?.registerValue, value.valueBytes <= SmallContent.bytesMax || key.isOldVersion {
      // An owner that has just begun to hang is not known to be slow yet. A small value needs no long fetch, and the
      // owners normally have an old version's bytes already.
      call.end(after: coordinator.current.value.limits.connectTimeout / 2)
    }
  }

  private mutating func continueAcceptSequence(after answer: RegisterResponse, asked: Member, member: Member) {
    guard let (request, bytes, _) = acceptance else { return }
    // No bytes are supplied to an owner that has failed to fetch them.
    switch acceptance?.order.record(answer == .lacksBytes ? .unable : answer, asked: asked, member: member) {
    case .wait?, nil: return
    case .ask(let others)?: ask(request, others, bytes)
    case .skip(let others)?:
      // A request that was not sent counts as refused.
      for other in others {
        call.inject(
          (.answer(.outbid(highest: .none, accepted: .none), to: request, asked: other, member: other), isAside: false))
      }
    }
  }

  private mutating func ask(
    _ request: RegisterRequest, _ members: [Member], then others: [Member] = [],
    after patience: Duration = QuorumCall<News>.stragglerTimeout, _ bytes: Coordinator.Bytes
  ) {
    call.ask(members, then: others, after: patience, within: timeout(of: request)) {
      [coordinator, key, layout, slow, newValue] member, tell in
      // A healthy owner may take long to fetch a large value.
      let isWatched = request.registerValue != nil && (bytes.content != nil || slow.contains(member))
      let peers = isWatched ? coordinator.acceptors.peers.slow : nil
      let byteCount = bytes.content?.bytes.count ?? 0
      peers?.beginAccept(at: member, byteCount: byteCount)
      coordinator.ask(request, key, of: member, layout, bytes, announcing: newValue) { reply in
        peers?.endAccept(at: member, byteCount: byteCount, isAnswered: !reply.isSilence)
        if case .accept = request, !reply.isDone { coordinator.repairQueue.scheduleRepair(key, at: member) }
        tell(Self.news(reply, request, member))
      }
    }
  }

  private static func news(_ reply: Acceptors.Reply, _ request: RegisterRequest, _ asked: Member) -> News {
    switch reply {
    case .answer(let answer, let member): (.answer(answer, to: request, asked: asked, member: member), false)
    case .staleLayout: (.moved, false)
    case .silence: (.answer(.unable, to: request, asked: asked, member: asked), false)
    case .abstained: (.answer(.unable, to: request, asked: asked, member: asked), true)
    }
  }

  /// Returns how long to wait for the owners' responses. An ACCEPT gets longer, because an owner may have to fetch the
  /// value.
  private func timeout(of request: RegisterRequest) -> Duration {
    let limits = coordinator.current.value.limits
    return request.registerValue == nil ? limits.connectTimeout : limits.idleTimeout
  }
}

extension Acceptors.Reply {
  /// Whether the owner accepted the proposal. An owner that did not may lack the value until it is repaired.
  fileprivate var isDone: Bool { if case .answer(.done, _) = self { true } else { false } }
}
