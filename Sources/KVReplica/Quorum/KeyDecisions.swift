import KVCluster
import KVCore
import KVLinux

/// What is decided about a key, as far as that can be found out.
package enum Decision: Sendable {
  /// This, or nothing, and who may have it.
  case chosen(AcceptedVersion?, holders: [Member])
  /// Too few owners answer.
  case unavailable
  /// The owners that answer come to no decision.
  case unsettled
}

/// Finds out what is decided about keys. A test can stand in for it.
package protocol KeyDecisions: Sendable {
  /// Whether what lies on this node's disk counts.
  var mayVote: Bool { get }
  /// What is decided about a key; a round settles it where its owners differ.
  func decision(_ key: Key, _ cluster: Cluster) async throws(StaleLayout) -> Decision
}

extension Coordinator: KeyDecisions {
  package var mayVote: Bool { layouts.mayVote }

  package func decision(_ key: Key, _ cluster: Cluster) async throws(StaleLayout) -> Decision {
    guard let layout = cluster.topology.layout else { throw StaleLayout() }
    let question = ReadCoalescer.Question(key: key, layoutVersion: layout.version)
    return try await readings.decision(about: question) { () async throws(StaleLayout) in
      for _ in 0..<Self.readingsMax {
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

  /// No round can succeed while an only copy moves off a read-only disk. But nothing is chosen without that disk, and the next owner gets
  /// at least what it holds. The next owner must answer too, or it might have taken over already.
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

  /// How often the owners are asked before a round settles it. Mostly a write is under way, which is through in a moment, and
  /// whose own round this one would outbid.
  private static let readingsMax = 5

  /// What a round makes certain.
  package func settle(_ key: Key, _ cluster: Cluster) async throws(StaleLayout) -> Decision {
    guard let layout = cluster.topology.layout else { throw StaleLayout() }
    // No other disk may ever have run a round at the same ballot.
    guard current.value.topology.ownMember != nil else { return .unavailable }
    let result = await runForReader(key, layout)
    let view = layout.view(of: key.slot)
    switch result.outcome {
    case .chosen(let held):
      return .chosen(held, holders: view.voters.filter { !result.withoutBytes.contains($0) })
    case .moved: throw StaleLayout()
    // A new owner has no room, so the group is about to be set back.
    case .notWritten where !result.unsupplied.keys.allSatisfy(view.owners.contains): throw StaleLayout()
    case .refused, .notWritten, .unknown: return .unsettled
    }
  }

  private static let readerRoundsMax = 6
  private static let readerPatience = Duration.seconds(5)
  private static let readerPauseMax = Duration.seconds(1)

  /// Readers on several hosts outbid each other, and on a busy disk an attempt takes longer than a round pauses. So a reader that has
  /// lost stands back for about as long as it has tried.
  private func runForReader(_ key: Key, _ layout: Layout) async -> Result {
    let began = Instant.now
    var result = await run(.reading, key, layout)
    for _ in 1..<Self.readerRoundsMax {
      let elapsed = Instant.now.since(began)
      guard result.outcome == .notWritten, result.wasOutbid, elapsed < Self.readerPatience else { break }
      let pause = min(elapsed, Self.readerPauseMax) * Double.random(in: 0...1)
      guard await IOExecutor.current.wait(until: .after(pause), interruptible: true) == .timedOut else { break }
      result = await run(.reading, key, layout)
    }
    return result
  }
}
