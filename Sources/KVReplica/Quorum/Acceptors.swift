import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore
import KVWire

/// Requests votes from the owners of a key, and answers such requests for this node's own disk.
package struct Acceptors: Sendable {
  /// The result of a request to one owner.
  package enum Reply: Sendable {
    case answer(RegisterResponse, member: Member)
    /// The owner has a newer layout than the coordinator.
    case staleLayout
    /// The owner abstains: its disk is not in the layout, may have been restored, or does not have the coordinator's
    /// layout yet.
    case abstained
    /// The owner is unreachable, or did not respond in time.
    case silence

    var isSilence: Bool { if case .silence = self { true } else { false } }

    /// Interprets the response to a request that was sent to `asked` under `layout`.
    init(_ answer: ReadResponse?, of asked: Member, _ layout: Layout) {
      switch answer {
      // A replacement disk responds under its predecessor's name. Treat that as silence, so that no round waits for the
      // predecessor.
      case .register(_, let member)? where member != asked && layout.name(of: member) == layout.name(of: asked):
        self = .silence
      case .register(let answer, let member)?: self = .answer(answer, member: member)
      case .otherLayout(let other)?: self = other > layout.version ? .staleLayout : .abstained
      case .busy?, nil: self = .silence
      }
    }
  }

  let layouts: LayoutStore
  let current: CurrentCluster
  let registers: Registers
  package let store: Store
  package let peers: PeerClient
  /// The queue of keys to repair.
  package let repairQueue: RepairQueue

  /// Sends a request to one owner. If the request does not carry the value's bytes, `source` is the member that has
  /// them.
  nonisolated(nonsending) package func ask(
    _ request: RegisterRequest, _ key: Key, of member: Member, _ layout: Layout, source: Member?,
    content: SmallContent? = nil
  ) async -> Reply {
    let message = KeyRequest(request, key, layout, source: source, content: content)
    let cluster = current.value
    let answer =
      member == cluster.topology.ownMember
      ? await vote(message) : await peers.ask(.register(message), of: member, cluster)
    return Reply(ReadResponse(answer), of: member, layout)
  }

  /// Handles a request from another node. If a LEARN cannot be applied at once, the key is queued for this node's own
  /// repair, because fetching the bytes may take longer than a coordinator waits for the response.
  nonisolated(nonsending) func voteForPeer(_ request: KeyRequest) async -> PeerResponse {
    guard case .learn = request.request else { return await vote(request) }
    let answer = await vote(
      KeyRequest(
        version: request.version, epoch: request.epoch, key: request.key, request: request.request, source: nil))
    switch answer {
    case .register(.lacksBytes, _), .register(.outbid, _): repairQueue.scheduleRepair(request.key)
    default: break
    }
    return answer
  }

  /// Returns this disk's vote. The disk votes only for coordinators that have the same layout.
  nonisolated(nonsending) package func vote(_ request: KeyRequest) async -> PeerResponse {
    if let answer = voteAtOnce(request) { return answer }
    return await voteOnDisk(request)
  }

  /// Handles a batch of requests from another node. Those that need the disk run concurrently, so that the file system
  /// can share a sync.
  nonisolated(nonsending) func voteForPeer(_ requests: [KeyRequest]) async -> [ReadResponse] {
    let isStoring = requests.contains { $0.request.registerValue != nil }
    return await peers.backgroundTasks.complete(
      requests.map { ReadResponse(voteAtOnce($0)) }, about: current.value.topology.ownMember,
      within: isStoring ? Self.batchedAcceptTimeout : Self.batchedPromiseTimeout
    ) { ReadResponse(await voteForPeer(requests[$0])) }.map { $0 ?? .busy }
  }

  /// How long a slow key may delay the other votes of its batch. Its vote is then requested again on its own.
  static let batchedPromiseTimeout = Duration.milliseconds(50)
  static let batchedAcceptTimeout = Duration.milliseconds(500)

  /// Returns this disk's vote from memory. Returns nil if the vote needs the disk or would be a refusal.
  func voteAtOnce(_ request: KeyRequest) -> PeerResponse? {
    guard request.request.registerValue == nil else { return nil }
    if let value = request.announcedValue, !registers.hasSpaceWithoutIO(for: value) { return nil }
    let group = request.key.slot.group
    let isCurrent = { layouts.epoch(of: group) == request.epoch }
    guard let member = voter(about: request.key, isCurrent) else { return nil }
    return registers.respondWithoutIO(request.request, request.key, isCurrent: isCurrent).map { .register($0, member) }
  }

  nonisolated(nonsending) func voteOnDisk(_ request: KeyRequest) async -> PeerResponse {
    let group = request.key.slot.group
    let isCurrent: @Sendable () -> Bool = { layouts.epoch(of: group) == request.epoch }
    guard let member = voter(about: request.key, isCurrent) else { return await refusal(of: request) }
    if let value = request.announcedValue, await registers.lacksSpace(for: value, of: request.key) {
      return .register(.full, member)
    }
    let source = request.source == member ? nil : request.source
    let answer = await registers.answer(
      request.request, request.key, request.content, mayLackBytes: request.mayLackBytes, isCurrent: isCurrent,
      from: source
    ) { registerValue in
      guard let source else { return false }
      return await fetch(registerValue, of: request.key, from: source, current.value)
    }
    guard let answer else { return await refusal(of: request) }
    // A slow host is given no source, and fetches the missing value later by repair.
    if answer == .lacksBytes, request.source == nil, case .accept = request.request {
      repairQueue.scheduleRepair(request.key)
    }
    return .register(answer, member)
  }

  /// Returns the response to a request under a different layout. For an ACCEPT under an earlier layout, the response
  /// reports the ballot that is held instead. That proves that this disk has not accepted the value and never will, so
  /// the write can be retried.
  private func refusal(of request: KeyRequest) async -> PeerResponse {
    let group = request.key.slot.group
    if case .accept(let ballot, _) = request.request, layouts.mayVote,
      let layout = layouts.knownLayout, layout.groups[group].epoch > request.epoch,
      let member = current.value.topology.ownMember,
      let held = await registers.acceptedBallot(of: request.key),
      held < ballot
    {
      return .register(.outbid(highest: held, accepted: held), member)
    }
    return .otherLayout(layouts.knownLayout?.version ?? 0)
  }

  /// Returns this disk's state of a key, or nil if reading it needs the disk.
  package func answerAtOnce(_ request: ReadRequest) -> ReadResponse? {
    guard let member = voter(about: request.key, { isCurrent(request) }) else { return layoutMismatchResponse }
    return registers.readWithoutIO(request.key) { isCurrent(request) }.map { .register($0, member) }
  }

  /// Returns this disk's state of several keys.
  nonisolated(nonsending) package func vote(_ requests: [ReadRequest]) async -> [ReadResponse] {
    var all = requests.map(answerAtOnce)
    let left = requests.enumerated().compactMap { place, request in
      all[place] == nil ? voter(about: request.key, { isCurrent(request) }).map { (place, request, $0) } : nil
    }
    if !left.isEmpty {
      let read = await registers.readIfUncontended(left.map(\.1.key)) { index in
        // The disk may have lost its vote while the request waited for a thread.
        let (_, request, member) = left[index]
        return voter(about: request.key) { isCurrent(request) } == member
      }
      for ((place, _, member), answer) in zip(left, read) { all[place] = answer.map { .register($0, member) } }
    }
    return zip(all, requests).map { answer, request in answer ?? (isCurrent(request) ? .busy : layoutMismatchResponse) }
  }

  private func isCurrent(_ request: ReadRequest) -> Bool {
    layouts.epoch(of: request.key.slot.group) == request.epoch
  }

  private var layoutMismatchResponse: ReadResponse { .otherLayout(layouts.knownLayout?.version ?? 0) }

  /// Returns this disk's member if it may vote on the key and the coordinator has the same layout.
  private func voter(about key: Key, _ isCurrent: () -> Bool) -> Member? {
    guard layouts.mayVote, let layout = layouts.knownLayout, isCurrent(),
      let member = current.value.topology.ownMember, layout.view(of: key.slot).hasVoter(member)
    else { return nil }
    return member
  }
}

extension KeyRequest {
  /// Creates a request under the given layout. `content` is included only if the request stores a value.
  init(_ request: RegisterRequest, _ key: Key, _ layout: Layout, source: Member?, content: SmallContent?) {
    self.init(
      version: layout.version, epoch: layout.groups[key.slot.group].epoch, key: key, request: request, source: source,
      content: request.registerValue == nil ? nil : content)
  }
}

extension Layout {
  fileprivate func name(of member: Member) -> String? { members.first { $0.member == member }?.name }
}
