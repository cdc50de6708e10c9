import KVCluster
import KVCore
import KVLinux

/// The result of determining a key's chosen value.
package enum Decision: Sendable {
  /// The chosen value, or nil if there is none, and the owners that may have its bytes.
  case chosen(AcceptedValue?, holders: [Member])
  /// Too few owners answer.
  case unavailable
  /// The owners that respond did not reach a decision.
  case unsettled
}

/// Determines the chosen values of keys. This is a protocol so that tests can replace it.
package protocol KeyDecisions: Sendable {
  /// Whether this node's disk may vote, so that its contents can be trusted.
  var mayVote: Bool { get }
  /// Returns a key's chosen value. Runs a round if the owners disagree.
  func decision(_ key: Key, _ cluster: Cluster) async throws(StaleLayout) -> Decision
}

extension Coordinator: KeyDecisions {
  package var mayVote: Bool { layouts.mayVote }

  package func decision(_ key: Key, _ cluster: Cluster) async throws(StaleLayout) -> Decision {
    guard let layout = cluster.topology.layout else { throw StaleLayout() }
    let request = ReadCoalescer.ReadKey(key: key, layoutVersion: layout.version)
    return try await readCoalescer.decision(about: request) { () async throws(StaleLayout) in
      for _ in 0..<Self.quorumReadsMax {
        switch try await read(key, layout, cluster) {
        case .chosen(let held, let holders, _): return .chosen(held, holders: holders)
        case .unavailable: return .unavailable
        case .unsettled: continue
        }
      }
      if let decision = try await readFromReadOnlySource(key, layout) { return decision }
      return try await settle(key, cluster)
    }
  }

  /// Reads a key whose only copy is moving off a read-only disk, when no round can succeed. Returns nil for any other
  /// key.
  ///
  /// The read is safe because nothing can be chosen without that disk, and the next owner gets at least what the disk
  /// holds. The next owner must also respond, since it might already have taken over.
  private func readFromReadOnlySource(_ key: Key, _ layout: Layout) async throws(StaleLayout) -> Decision? {
    let view = layout.view(of: key.slot)
    guard view.owners.count == 1, view.nextOwners?.count == 1, view.voters.count == 2,
      layouts.plan.readOnlyDisks(of: layout).contains(view.owners[0])
    else { return nil }
    let reading = try OwnersReading(view, await answers(to: .read, key, of: view.voters, layout))
    guard reading.silent.isEmpty else { return .unavailable }
    let held = reading.held(by: view.owners[0])
    return .chosen(held, holders: held.map { reading.holders(of: $0.ballot) } ?? [])
  }

  /// The number of quorum reads before a round is run. Owners usually disagree because a write is in flight, which
  /// finishes shortly and whose round a reader's round would outbid.
  private static let quorumReadsMax = 5

  /// Runs a round to determine a key's chosen value.
  package func settle(_ key: Key, _ cluster: Cluster) async throws(StaleLayout) -> Decision {
    guard let layout = cluster.topology.layout else { throw StaleLayout() }
    // Only a member may run a round, because no two disks may ever use the same ballot.
    guard current.value.topology.ownMember != nil else { return .unavailable }
    let result = await runForReader(key, layout)
    let view = layout.view(of: key.slot)
    switch result.outcome {
    case .chosen(let held):
      return .chosen(held, holders: view.voters.filter { !result.withoutBytes.contains($0) })
    case .moved: throw StaleLayout()
    // A new owner has no free space, so the group's move is about to be reverted.
    case .notWritten where !result.unsupplied.keys.allSatisfy(view.owners.contains): throw StaleLayout()
    case .refused, .notWritten, .unknown: return .unsettled
    }
  }

  private static let readerRoundsMax = 6
  private static let readerRetryTimeout = Duration.seconds(5)
  private static let readerPauseMax = Duration.seconds(1)

  /// Runs a reader's round, and retries it if it is outbid. Readers on several hosts outbid each other, and on a busy
  /// disk an attempt takes longer than a round's own backoff. A reader that has lost therefore backs off for up to as
  /// long as it has been trying.
  private func runForReader(_ key: Key, _ layout: Layout) async -> Result {
    let began = Instant.now
    var result = await run(.reading, key, layout)
    for _ in 1..<Self.readerRoundsMax {
      let elapsed = Instant.now.since(began)
      guard result.outcome == .notWritten, result.wasOutbid, elapsed < Self.readerRetryTimeout else { break }
      let pause = min(elapsed, Self.readerPauseMax) * Double.random(in: 0...1)
      guard await IOExecutor.current.wait(until: .after(pause), interruptible: true) == .timedOut else { break }
      result = await run(.reading, key, layout)
    }
    return result
  }
}
