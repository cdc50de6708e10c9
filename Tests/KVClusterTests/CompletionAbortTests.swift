import KVCluster
import KVCore
import KVHTTP
import Testing

struct CompletionAbortTests {
  private static let version = BlobID(member: Member(1), counter: 1)
  private static let fence = Preconditions(holding: ValueChecksum(high: 1, low: 2), version: version)
  private static let open = CompletionAttempts().adding(7, fence: fence)

  /// Observes the record every ten seconds, and returns the index of the first observation that ends the wait.
  private func firstLapse(_ observations: [(writtenAt: Int, owners: Completion.Abort.Owners)]) -> Int? {
    var abort = Completion.Abort(lease: .seconds(20))
    return observations.indices.first { index in
      abort.hasLapsed(
        Self.open.aborting, writtenAt: HTTPDate(secondsSince1970: observations[index].writtenAt),
        observations[index].owners, at: Instant(nanoseconds: 0).advanced(by: .seconds(10 * index)))
    }
  }

  @Test func anAbortEndsTheUploadAtOnceOnlyIfNoAttemptCanWrite() {
    let (abort, newer) = (Completion.Abort(lease: .seconds(20)), BlobID(member: Member(1), counter: 2))
    #expect(abort.step(for: CompletionAttempts(), keyVersion: nil) == .end)
    #expect(abort.step(for: Self.open, keyVersion: newer) == .end)
    #expect(abort.step(for: Self.open, keyVersion: Self.version) == .mark(Self.open.aborting))
    #expect(abort.step(for: Self.open.aborting, keyVersion: newer) == .observe)
    #expect(abort.step(for: Self.open.aborting.removing(7), keyVersion: nil) == .end)
    let overAbsence = CompletionAttempts().adding(7, fence: Preconditions(holding: nil))
    #expect(abort.step(for: overAbsence, keyVersion: newer) == .mark(overAbsence.aborting))
  }

  @Test func aRenewalOrAnUnreachableOwnerRestartsTheLease() {
    let quiet = [(writtenAt: Int, owners: Completion.Abort.Owners)](repeating: (1, .unanimous), count: 4)
    #expect(firstLapse(quiet) == 3)
    #expect(firstLapse([(0, .unanimous), (0, .unanimous), (0, .unanimous)] + quiet) == 6)
    #expect(firstLapse([(1, .unanimous), (1, .unreachable)] + quiet) == 5)
  }

  @Test func dividedOwnersOnlyDelayTheEnd() {
    #expect(firstLapse([(1, .divided), (1, .divided), (1, .divided), (1, .divided), (1, .unanimous)]) == 4)
  }

  @Test func noAttemptWritesOnceAnAbortHasBegun() {
    let finding = Completion.Finding.other(fence: Self.fence, conditions: Preconditions())
    var late = Completion(attemptID: 8, after: Self.open.aborting, hasOwnConditions: true)
    late.handleFinding(finding)
    #expect(late.step == .end(.overtaken))
    var registered = Completion(attemptID: 7, after: CompletionAttempts(), hasOwnConditions: false)
    registered.handleFinding(finding)
    registered.handleSaveResult(.open(Self.open.aborting))
    #expect(registered.step == .save(Self.open.aborting.removing(7)))
  }
}
