import KVCluster
import KVCore
import KVLinux
import KVStore

/// The reason why a moving key or group has not arrived yet.
enum MoveObstacle: Error {
  /// A `StaleLayout`, or another transient condition.
  case staleLayout
  /// An obstacle that is reported to the administrator.
  case blocked(String)
  /// This disk is full. Moving other groups may free space.
  case noSpace(String)
}

/// The steps that bring this disk up to the chosen version of a key, for moves and for repair: `stageBytes` stages the
/// bytes, then `learn` has the disk accept them. In this order, a client that writes the key meanwhile does not wait
/// for the bytes.
struct KeySync: Sendable {
  /// The result of `stageBytes`.
  enum StagingResult {
    case fetched(from: Member)
    /// The bytes are already on this disk, or the version has none.
    case present
    /// The disk holds this version with its bytes, or a later version.
    case current
    case missing
    /// This disk cannot read its own state of the key.
    case failed(StoreError)

    var source: Member? { if case .fetched(let source) = self { source } else { nil } }

    /// Whether the disk needs no further bytes to accept the version.
    var isStaged: Bool {
      switch self {
      case .fetched, .present: true
      case .current, .missing, .failed: false
      }
    }
  }

  let layouts: LayoutStore
  let current: CurrentCluster
  let coordinator: Coordinator
  let pace: MovePace

  var acceptors: Acceptors { coordinator.acceptors }
  var store: Store { coordinator.store }

  /// Stages the bytes of a version, from the first other holder that sends them. The caller drops what was fetched.
  func stageBytes(_ held: HeldKey, from holders: [Member]) async -> StagingResult {
    let cluster = current.value
    do throws(StoreError) {
      if let own = try await store.records.acceptedValue(held.key) {
        if own.ballot > held.ballot || own.ballot == held.ballot && own.hasBytes { return .current }
        if own.registerValue.blob == held.registerValue.blob, own.hasBytes { return .present }
      }
      if try await store.blobs.stageLocalBytes(of: held.registerValue, held.key) { return .present }
    } catch { return .failed(error) }
    guard held.registerValue.kind == .value else { return .present }
    for holder in holders
    where await acceptors.fetch(held.registerValue, of: held.key, from: holder, cluster, pace: pace) {
      return .fetched(from: holder)
    }
    return .missing
  }

  /// Makes this disk accept a chosen version, under the layout in which the owners were asked (`fencesRepairs`).
  /// Returns nil if the disk has no vote in that layout. If the staged bytes are gone, they are fetched again from
  /// `source`.
  func learn(_ held: HeldKey, _ layout: Layout, source: Member? = nil, mayLackBytes: Bool = false) async
    -> RegisterResponse?
  {
    var request = KeyRequest(
      .learn(held.ballot, held.registerValue), held.key, layout, source: source, content: nil)
    request.mayLackBytes = mayLackBytes
    guard case .register(let answer, _) = await acceptors.vote(request) else { return nil }
    return answer
  }
}

/// Moving keys to this disk. Unlike `KeyRepair`, a move needs only a quorum of the owners, and does not repair the
/// others.
extension KeySync {
  private static let attemptsMax = 5
  /// The base of the random backoff, which keeps several new owners that settle one key from retrying in lockstep.
  private static let pauseMilliseconds = 20

  /// The chosen version of a key, and the owners that may have its bytes.
  private typealias Chosen = (held: HeldKey, holders: [Member])

  /// The state of one key's transfer, across the attempts to copy it.
  private struct Transfer {
    /// The staged bytes that wait for a round. They are kept so that the value is not fetched again.
    var keptBlob: BlobID?
    var hasFetched = false
  }

  /// Copies the key that a survey has found to this disk, and salvages it if that fails.
  func copyKey(_ finding: GroupSurvey.Finding, _ layout: Layout) async throws(MoveObstacle) {
    // Salvage an unreadable key first, because its rounds could take over a minute to fail.
    if case .unreadable = finding, await salvage(finding, layout) { return }
    var (transfer, obstacle) = (Transfer(), MoveObstacle?.none)
    do throws(MoveObstacle) { try await copyChosen(finding, layout, &transfer) } catch { obstacle = error }
    await dropKeptBytes(of: finding.key, &transfer)
    guard let obstacle else {
      if transfer.hasFetched { acceptors.peers.metrics.countMovedValue() }
      return
    }
    if case .noSpace = obstacle { throw obstacle }
    // A round also ends as stale if a replacement answers in the place of an owner.
    guard await salvage(finding, layout) else { throw obstacle }
  }

  private func dropKeptBytes(of key: Key, _ transfer: inout Transfer) async {
    if let blob = transfer.keptBlob.take() { await store.blobs.dropUpload(blob, of: key) }
  }

  private func copyChosen(
    _ finding: GroupSurvey.Finding, _ layout: Layout, _ transfer: inout Transfer
  ) async throws(MoveObstacle) {
    let key = finding.key
    var chosen: Chosen? =
      if case .decided(let held, let holders) = finding { (held, holders) } else { try await settle(key, layout) }
    for _ in 0..<Self.attemptsMax {
      guard let (held, holders) = chosen else { return }
      if try await copyKey(held, from: holders, layout, &transfer) { return }
      if transfer.keptBlob == nil,
        let reason = await store.freeSpace.reasonForNoSpace(for: held.registerValue.valueBytes),
        try await recordWithoutBytes(held, layout, reason)
      {
        return
      }
      chosen = try await settle(key, layout)
    }
    throw .blocked("no intact copy of '\(key)' is available")
  }

  /// Fetches and accepts a chosen version. Returns false if a round is needed, or no holder sends the bytes.
  private func copyKey(
    _ held: HeldKey, from holders: [Member], _ layout: Layout, _ transfer: inout Transfer
  ) async throws(MoveObstacle) -> Bool {
    if transfer.keptBlob != held.registerValue.blob { await dropKeptBytes(of: held.key, &transfer) }
    // Shuffle the holders, so that the first owner does not serve every fetch.
    let bytes = await stageBytes(held, from: holders.filter { !layout.lost.contains($0) }.shuffled())
    if case .current = bytes {
      // The old owners delete their copies once this disk reports the group, and a file is visible before its sync has
      // succeeded.
      guard await isDurable(held.key) else { throw .blocked("this node's store does not take '\(held.key)'") }
      // A later version may be here without its bytes.
      return (try? await store.records.acceptedValue(held.key))?.hasBytes ?? true
    }
    if case .fetched = bytes { transfer.hasFetched = true }
    let answer = await learn(held, layout, source: bytes.source)
    transfer.keptBlob = held.registerValue.blob
    // The key was written meanwhile, or the ballot is below this disk's floor, so that only a round can decide.
    if case .outbid? = answer, bytes.isStaged { return false }
    await dropKeptBytes(of: held.key, &transfer)
    switch answer {
    case .done?: return true
    case .outbid?, .lacksBytes?: return false
    case .some: throw .blocked("this node's store does not take '\(held.key)'")
    case nil: throw .staleLayout
    }
  }

  /// Records, without its bytes, a version that this owner had missed before the move and still has no space for.
  /// Otherwise a full host would block the very groups whose move frees its space. Repair fetches the bytes later.
  /// Returns false if a round is needed first.
  private func recordWithoutBytes(_ held: HeldKey, _ layout: Layout, _ reason: String) async throws(MoveObstacle)
    -> Bool
  {
    let view = layout.view(of: held.key.slot)
    guard let own = current.value.topology.ownMember, let next = view.nextOwners,
      view.mayStayWithoutBytes(own, holders: next.filter { $0 != own })
    else { throw .noSpace(reason) }
    var (holders, isAwaited) = ([Member](), false)
    for (member, reply) in await coordinator.answers(to: .read, held.key, of: next, layout) {
      if case .staleLayout = reply { throw .staleLayout }
      // An owner that does not have this layout yet will get it soon.
      if case .abstained = reply { isAwaited = true }
      guard case .answer(.holds(let state), member) = reply else { continue }
      if state.ballot >= held.ballot, state.held?.hasBytes == true {
        holders.append(member)
      } else if !view.owners.contains(member) {
        isAwaited = true
      }
    }
    // A new owner that still lacks the bytes reports it itself if it cannot fetch them.
    guard view.mayStayWithoutBytes(own, holders: holders) else { throw isAwaited ? .staleLayout : .noSpace(reason) }
    guard await learn(held, layout, mayLackBytes: true) == .done else { return false }
    acceptors.repairQueue.scheduleRepair(held.key)
    return true
  }

  /// Waits for any change of the key that is in progress. Returns false if a sync has failed.
  private func isDurable(_ key: Key) async -> Bool { await acceptors.registers.acceptedBallot(of: key) != nil }

  /// Runs a round so that the key's value is chosen, and then reads that value, because the round's quorum may not
  /// include this node. Returns nil if the key has no value.
  private func settle(_ key: Key, _ layout: Layout) async throws(MoveObstacle) -> Chosen? {
    for attempt in 1...Self.attemptsMax {
      // A disk that holds nothing of the key refuses to learn a ballot below its floor.
      let isAbsent = (try? await store.records.acceptedValue(key)) == nil
      let result = await coordinator.run(isAbsent ? .reaccepting() : .settling, key, layout)
      switch result.outcome {
      case .chosen:
        switch try? await coordinator.read(key, layout, current.value) {
        case .chosen(nil, _, _)?: return nil
        case .chosen(let held?, let holders, _)?: return (HeldKey(key, held), holders)
        // A client has written since.
        case .unsettled?, .unavailable?: break
        case nil: throw .staleLayout
        }
      case .moved: throw .staleLayout
      case .refused, .notWritten, .unknown:
        let byteCount = current.value.topology.ownMember.flatMap { result.unsupplied[$0] }
        if attempt == Self.attemptsMax, let byteCount,
          let reason = await store.freeSpace.reasonForNoSpace(for: byteCount)
        {
          throw .noSpace(reason)
        }
      }
      let most = Self.pauseMilliseconds * attempt
      guard await IOExecutor.current.wait(until: .after(.milliseconds(Int.random(in: 1...most)))) == .timedOut else {
        throw .staleLayout
      }
    }
    throw .blocked("the owners of '\(key)' do not come to a decision")
  }
}

extension HeldKey {
  init(_ key: Key, _ held: AcceptedValue) {
    self.init(key: key, ballot: held.ballot, registerValue: held.registerValue)
  }
}
