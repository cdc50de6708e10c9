import KVCluster
import KVCore
import KVLinux
import KVStore
import Synchronization

/// The worker that copies the groups that move to this disk from their present owners, key by key.
struct GroupMover: Worker {
  /// The number of groups that move concurrently, so that one is listed while the values of another are transferred.
  /// `concurrentValuesMax` is the number of concurrent values in each group: small values mostly wait for the disk,
  /// which can sync several at once.
  static let concurrentGroupsMax = 2
  private static let concurrentValuesMax = 4
  /// The interval at which a full disk's free space is checked.
  private static let freeSpaceCheckInterval = Duration.seconds(1)

  private let layouts: LayoutStore
  private let current: CurrentCluster
  private let store: Store
  private let moves: MoveTracker
  package let keys: KeySync
  package let peerRequests: PeerRequestHandler
  package let network: IOExecutor
  /// Shared by the copies of this worker, of which there are `concurrentGroupsMax`.
  private let claims = GroupClaims()
  private(set) var pace = Self.idlePace

  init(
    layouts: LayoutStore, current: CurrentCluster, store: Store, moves: MoveTracker, keys: KeySync,
    peerRequests: PeerRequestHandler, network: IOExecutor
  ) {
    (self.layouts, self.current, self.store, self.moves) = (layouts, current, store, moves)
    (self.keys, self.peerRequests, self.network) = (keys, peerRequests, network)
  }

  var events: [Event] { [layouts.changes] }
  /// Counters that change while moves make progress.
  var progress: [Int] { [keys.pace.totalBytes, claims.rescuedCount] }

  mutating func begin() async { await step() }

  /// Moves one group after another, reading the current layout each time, so that a large value in one group does not
  /// keep the nodes from starting further groups.
  mutating func step() async {
    var (hasNews, now) = (await recheckSpaceShortage(), Instant.now)
    while !Task.isCancelled, let layout = layouts.knownLayout, layout.next != nil,
      let member = current.value.topology.ownMember,
      let goal = claims.claim(from: groupsToMove(layout), at: now)
    {
      let attempt = await attempt(goal, member, layout)
      now = .now
      claims.finish(goal, attempt, at: now)
      hasNews = hasNews || attempt == .arrived || moves.lacksSpace
    }
    // Notify the proposer now, so that it need not wait for the next regular heartbeat.
    if hasNews, !Task.isCancelled { await peerRequests.exchangeWithProposer() }
    pace = claims.nextRetry(after: now).map { max($0.since(.now), .zero) } ?? Self.idlePace
    if moves.lacksSpace { pace = min(pace, Self.freeSpaceCheckInterval) }
  }

  private func recheckSpaceShortage() async -> Bool {
    guard moves.lacksSpace else { return false }
    // Wait for the sweep: the leftovers of a group that moves again would go to aside/, and occupy space there.
    let roomBytes =
      layouts.hellos.allSatisfy(\.hasCheckedLeftoverValues) ? await store.freeSpace.availableBytes() ?? 0 : 0
    return moves.recheckSpaceShortage(roomBytes: roomBytes)
  }

  /// Returns the groups to move, ordered so that the last copies of all groups are fetched before any other value.
  private func groupsToMove(_ layout: Layout) -> [SyncedGroup] {
    let awaited = moves.pendingGroups(layout)
    return awaited.filter { !claims.hasFetchedLastCopies($0) } + awaited.filter(claims.hasFetchedLastCopies)
  }

  private func attempt(_ goal: SyncedGroup, _ member: Member, _ layout: Layout) async -> GroupClaims.Attempt {
    if layout.mayHaveLostCopyMajority, !claims.hasFetchedLastCopies(goal) {
      return await fetchLastCopies(Int(goal.group), to: member, layout)
    }
    let (group, began, roomBytes) = (Int(goal.group), Instant.now, await store.freeSpace.availableBytes() ?? 0)
    do throws(MoveObstacle) {
      try await copyGroup(group, to: member, layout)
      moves.noteArrival(of: goal)
      moves.note(trouble: nil, group: group)
      return .arrived
    } catch {
      switch error {
      case .staleLayout: return .staleLayout
      case .noSpace(let text): moves.noteLackOfSpace(text, for: goal, roomBytes: roomBytes, began: began)
      case .blocked(let text):
        if layouts.knownLayout?.version == layout.version { moves.note(trouble: text, group: group) }
      }
      return .obstructed
    }
  }

  /// Fetches only the last copies of a group. A persistent obstacle is left to the attempt at the whole group, which
  /// reports it.
  private func fetchLastCopies(_ group: Int, to member: Member, _ layout: Layout) async -> GroupClaims.Attempt {
    do throws(MoveObstacle) { try await copyGroup(group, to: member, layout, only: \.mayBeLastCopy) } catch {
      if case .staleLayout = error { return .staleLayout }
    }
    return .rescued
  }

  /// Determines the values that the present owners have chosen in a group, and copies them to this disk.
  ///
  /// The owners' floors for purged tombstones are not copied. A new owner starts empty and under a new epoch, which
  /// excludes all earlier requests, so no ACCEPT or LEARN from before a purged deletion can reach it. Any request that
  /// can reach it was made under this epoch, to owners that still hold the tombstone or whose floor is above it.
  private func copyGroup(
    _ group: Int, to member: Member, _ layout: Layout, only isWanted: (GroupSurvey.Finding) -> Bool = { _ in true }
  ) async throws(MoveObstacle) {
    var survey = GroupSurvey(of: group, for: member, layout) { $0.slot }
    var isOutdated = false
    let answering = layouts.status.reachedMembers(of: layout).answering
    let lacksCopies =
      layout.isReplicated
      && layout.source(of: group).members.contains { $0.storesValues && !answering.contains($0.member) }
    keys.pace.makesMissingCopies.store(lacksCopies, ordering: .relaxed)
    while true {
      switch survey.next() {
      case .ask(let requests):
        for (source, answer) in await ask(requests, of: group, for: member, layout) {
          switch answer {
          case .held(let page, let isLast)?: survey.record(page, isLast: isLast, from: source)
          // A disk that has replaced a source gives this response permanently.
          case .otherLayout? where !layouts.plan.departedMembers(from: layout).contains(source):
            isOutdated = true
            survey.markUnresponsive(silent: source)
          default: survey.markUnresponsive(silent: source)
          }
        }
      case .apply(let findings): try await copyKeys(findings.filter(isWanted), layout)
      // The newer layout soon reaches both hosts.
      case .stuck where isOutdated: throw .staleLayout
      case .stuck(let silent):
        let advice = layout.forceCommand(reported: layouts.hellos.map(\.disk)).map { "; if gone for good: \($0)" }
        throw .blocked("cannot get the list of keys from \(names(silent, layout))\(advice ?? "")")
      case .finished: return
      }
    }
  }

  private func names(_ members: [Member], _ layout: Layout) -> String {
    layout.members.filter { members.contains($0.member) }.map(\.name).joined(separator: ", ")
  }

  /// Sends all listing requests concurrently, and returns each source's response.
  private func ask(
    _ requests: [GroupSurvey.Request], of group: Int, for member: Member, _ layout: Layout
  ) async -> [(source: Member, PeerResponse?)] {
    let cluster = current.value
    return await requests.concurrentMap(on: network) { request in
      let held = HeldKeysRequest(
        version: layout.version, epoch: layout.groups[group].epoch, group: UInt8(group), afterKey: request.behind,
        member: member, source: request.source)
      return (request.source, await answer(to: held, member, cluster))
    }
  }

  private func answer(to request: HeldKeysRequest, _ member: Member, _ cluster: Cluster) async -> PeerResponse? {
    if request.source == member { return await peerRequests.handle(.held(request)) }
    return await keys.acceptors.peers.ask(.held(request), of: request.source, cluster)
  }

  /// Copies the keys, a few at a time. Starts no further key after one has failed.
  private func copyKeys(_ findings: [GroupSurvey.Finding], _ layout: Layout) async throws(MoveObstacle) {
    var rest = findings[...]
    let obstacle = await withTaskGroup(of: MoveObstacle?.self) { group in
      func begin() {
        guard let finding = rest.popFirst() else { return }
        group.addTask(executorPreference: network) {
          do throws(MoveObstacle) { try await keys.copyKey(finding, layout) } catch { return error }
          return nil
        }
      }
      for _ in 0..<Self.concurrentValuesMax { begin() }
      var obstacle: MoveObstacle?
      for await failure in group {
        obstacle = obstacle ?? failure
        if obstacle == nil { begin() }
      }
      return obstacle
    }
    if let obstacle { throw obstacle }
  }
}
