import KVCluster
import KVCore
import KVReplica
import Testing

@testable import KVServer

/// Checks how a coordinator judges the responses of three owners that were asked to compose a value.
struct CompositionStateTests {
  private static let checksum = ValueChecksum(high: 1, low: 2)
  private static let staged = CopyResult.Outcome.staged(checksum, digests: "md5=:AA==:")
  private static let lacking = CopyResult.Outcome.failed(Failure(.conflict, "a source is missing"))
  private static let full = CopyResult.Outcome.failed(Failure(.diskFull, "no space"))
  private static let down = CopyResult.Outcome.failed(Failure(.unavailable, "no answer"))

  /// Returns the coordinator's verdicts after the first owners have responded.
  private func judge(_ outcomes: [CopyResult.Outcome]) throws -> (
    isSettled: Bool, outcome: Result<CompositionState.Composed, Failure>
  ) {
    let address = try PeerAddress(parsing: "127.0.0.1:1")
    let voters = (1...3).map {
      CompositionState.Voter(
        member: Member(UInt16($0)), peer: Peer(name: "node\($0)", address: address))
    }
    let state = CompositionState(view: View(epoch: 1, owners: voters.map(\.member)), voters: voters)
    let results = zip(voters, outcomes).map { CopyResult(peer: $0.peer, outcome: $1) }
    return (state.isSettled(results), state.outcome(of: results, about: "PUT key"))
  }

  @Test func waitsForAQuorumOfHealthyOwners() throws {
    for outcomes in [[Self.staged], [Self.staged, Self.down], [Self.staged, Self.full], [Self.lacking, Self.down]] {
      #expect(try !judge(outcomes).isSettled)
    }
    for outcomes in [[Self.staged, Self.staged], [Self.staged, Self.lacking], [Self.lacking, Self.lacking]] {
      #expect(try judge(outcomes).isSettled)
    }
  }

  @Test func oneStagedCopyIsEnoughForTheVote() throws {
    let composed = try judge([Self.full, Self.down, Self.staged]).outcome.get()
    #expect(composed.checksum == Self.checksum && composed.holders.map(\.name) == ["node3"])
  }

  @Test func twoFullOwnersFailTheRequestBeforeTheVote() throws {
    #expect(try judge([Self.full, Self.full]).isSettled)
    let failure = #expect(throws: Failure.self) { try judge([Self.full, Self.full, Self.staged]).outcome.get() }
    #expect(failure?.kind == .diskFull && failure?.outcome == WriteOutcome.none)
  }

  @Test func theSourcesAreStreamedIfNoOwnerHasComposedTheValue() throws {
    for outcomes in [[Self.full, Self.down, Self.down], [Self.down, Self.lacking, .failed(nil)], []] {
      let failure = try #require(throws: Failure.self) { try judge(outcomes).outcome.get() }
      #expect(ExchangeError.refused(failure).callsForStreaming && failure.outcome == WriteOutcome.none)
    }
  }
}
