import KVCore
import Testing

@testable import KVCluster

private let old = held(4, value(1))

/// A round among three owners, with what it was told so far.
private struct Play {
  var round: Round
  var last: [Round.Effect]
  private(set) var current = Ballot.none

  init(_ purpose: Round.Purpose, mayBeWritten: Bool = false) {
    round = Round(purpose, threeOwners, mayBeWritten: mayBeWritten)
    last = round.start()
  }

  mutating func begin(_ counter: UInt64) {
    current = ballot(counter)
    last = round.step(.begin(current))
  }

  /// What an owner holds, which it says with its promise.
  mutating func promise(_ member: UInt16, _ held: AcceptedValue?, floor: UInt64 = 0) {
    answer(member, .promised(testimony(held, floor: floor)), to: .prepare(current))
  }

  mutating func accept(_ member: UInt16, _ descriptor: RegisterValue, _ answer: RegisterResponse = .done) {
    self.answer(member, answer, to: .accept(current, descriptor))
  }

  mutating func answer(_ member: UInt16, _ answer: RegisterResponse, to request: RegisterRequest) {
    last = round.step(.answer(answer, to: request, asked: Member(member), member: Member(member)))
  }

  mutating func timeOut() { last = round.step(.timedOut) }
}

private func write(_ upload: UInt64, if condition: @escaping @Sendable (RegisterValue?) -> Bool = { _ in true })
  -> Round.Purpose
{
  Round.Purpose(write: value(upload), if: condition)
}

private func askToAccept(_ counter: UInt64, _ descriptor: RegisterValue) -> [Round.Effect] {
  [.send(.accept(ballot(counter), descriptor), to: threeOwners.owners)]
}

@Suite struct AcceptOrderTests {
  private let done = RegisterResponse.done
  private let refusal = RegisterResponse.outbid(highest: .none, accepted: .none)

  private func order(_ owners: [UInt16], next: [UInt16]?) -> AcceptSequence {
    let view = View(epoch: 1, owners: owners.map { Member($0) }, nextOwners: next?.map { Member($0) })
    return AcceptSequence(view.voters, by: view)
  }

  @Test func allAreAskedAtOnceWhereNothingMoves() {
    #expect(order([1, 2, 3], next: nil).first == [Member(1), Member(2), Member(3)])
  }

  @Test func thePresentOwnerIsAskedOnceTheNextOneHasAccepted() {
    var order = order([1], next: [2])
    #expect(order.first == [Member(2)])
    #expect(order.record(.lacksBytes, asked: Member(2), member: Member(2)) == .wait)
    #expect(order.record(done, asked: Member(2), member: Member(2)) == .ask([Member(1)]))
    #expect(order.record(done, asked: Member(1), member: Member(1)) == .wait)
  }

  @Test func thePresentOwnersAreSparedIfThereWillBeNoQuorum() {
    var order = order([1, 2, 3], next: [3, 4, 5])
    #expect(order.first == [Member(3), Member(4), Member(5)])
    #expect(order.record(refusal, asked: Member(3), member: Member(3)) == .wait)
    // Another disk than the one that was asked has no vote.
    #expect(order.record(done, asked: Member(4), member: Member(9)) == .skip([Member(1), Member(2)]))
  }
}

@Suite struct RoundTests {
  @Test func aWriteIsPreparedAcceptedAndChosen() {
    var play = Play(write(2))
    #expect(play.last == [.wantBallot(above: .none, attempt: 1)])
    play.begin(5)
    #expect(play.last == [.send(.prepare(ballot(5)), to: threeOwners.owners)])
    play.promise(1, old)
    #expect(play.last == [])
    play.promise(3, nil)
    #expect(play.last == askToAccept(5, value(2)))
    play.accept(2, value(2))
    #expect(play.last == [])
    play.accept(1, value(2))
    #expect(play.last == [.finish(.chosen(held(5, value(2))))])
  }

  @Test func whatAQuorumHoldsAtOneBallotIsCertainWithoutMoreAdo() {
    var play = Play(.settling)
    play.begin(5)
    play.promise(1, old)
    play.promise(2, old)
    #expect(play.last == [.finish(.chosen(old))])
  }

  @Test func aRenewalProposesAChosenValueAgainButNeverCreatesOne() {
    var (play, empty) = (Play(.reaccepting()), Play(.reaccepting()))
    play.begin(5)
    play.promise(1, old)
    play.promise(2, old)
    #expect(play.last == askToAccept(5, value(1)))
    empty.begin(5)
    empty.promise(1, nil)
    empty.promise(2, nil)
    #expect(empty.last == [.finish(.chosen(nil))])
  }

  // Rule 1: no answer rests on what is not chosen.
  @Test(
    arguments: [
      (Round.Purpose.settling, Round.Outcome.chosen(held(5, value(1)))),
      (write(2, if: { $0 == nil }), .refused(held(5, value(1)))),
    ] as [(Round.Purpose, Round.Outcome)])
  func whatMayBeHeldByTooFewIsProposedAgainBeforeItIsAnAnswer(purpose: Round.Purpose, outcome: Round.Outcome) {
    var play = Play(purpose)
    play.begin(5)
    play.promise(1, old)
    play.promise(2, nil)
    #expect(play.last == askToAccept(5, value(1)))
    play.accept(1, value(1))
    play.accept(2, value(1))
    #expect(play.last == [.finish(outcome)])
  }

  @Test(
    arguments: [
      (held(4, value(1)), false), (held(4, deletion(1)), true), (nil, true),
    ] as [(AcceptedValue?, Bool)])
  func aConditionSeesNothingInADeletion(held: AcceptedValue?, holds: Bool) {
    var play = Play(write(2, if: { $0 == nil }))
    play.begin(5)
    play.promise(1, held)
    play.promise(2, held)
    #expect(play.last == (holds ? askToAccept(5, value(2)) : [.finish(.refused(held))]))
  }

  // Rule 2: what may have been accepted somewhere is never applied again. Nor is anything refused then (rule 3), whatever
  // was forgotten meanwhile (rule 5).
  @Test(
    arguments: [
      (old, old, [.finish(.unknown)]),
      (nil, nil, [.finish(.unknown)]),
      (held(5, value(2)), held(5, value(2)), [.finish(.chosen(held(5, value(2))))]),
      (held(5, value(2)), old, askToAccept(9, value(2))),
      (held(5, value(2)), held(6, value(3)), [.finish(.unknown)]),
    ] as [(AcceptedValue?, AcceptedValue?, [Round.Effect])])
  func aWriteThatMayHaveBeenTakenEndsInSuccessOrDoubt(
    first: AcceptedValue?, second: AcceptedValue?, effects: [Round.Effect]
  ) {
    var play = Play(write(2, if: { $0?.blob == value(1).blob }), mayBeWritten: true)
    play.begin(9)
    play.promise(1, first)
    play.promise(2, second)
    #expect(play.last == effects)
  }

  // What a client repeats is not done again while it is in force, whichever upload it came with, nor refused for that. With
  // other bytes it is refused.
  @Test(
    arguments: [
      (held(4, value(1, bytes: 2, request: 7)), Round.Outcome.chosen),
      (held(4, value(1, bytes: 3, request: 7)), Round.Outcome.refused),
    ] as [(AcceptedValue, @Sendable (AcceptedValue?) -> Round.Outcome)])
  func whatIsRepeatedIsRecognisedWhileItIsInForce(
    present: AcceptedValue, outcome: @Sendable (AcceptedValue?) -> Round.Outcome
  ) {
    let purpose = Round.Purpose(write: value(2, request: 7)) { $0 == nil }
    var play = Play(purpose)
    play.begin(9)
    play.promise(1, present)
    play.promise(2, present)
    #expect(play.last == [.finish(outcome(present))])
    // Where too few hold it, it is proposed once more first.
    play = Play(purpose)
    play.begin(9)
    play.promise(1, present)
    play.promise(2, nil)
    #expect(play.last == askToAccept(9, present.registerValue))
    play.accept(1, present.registerValue)
    play.accept(3, present.registerValue)
    #expect(play.last == [.finish(outcome(held(9, present.registerValue)))])
    // What may yet be made itself could come after what the client does next.
    play = Play(purpose, mayBeWritten: true)
    play.begin(9)
    play.promise(1, present)
    play.promise(2, present)
    #expect(play.last == [.finish(.unknown)])
  }

  // Where those who vote for it have lost its bytes, the repeated request brings them.
  @Test func whatIsRepeatedIsTakenOnceMoreWhereNobodyHasItsBytes() {
    let present = held(4, value(1, bytes: 2, request: 7), hasBytes: false)
    var play = Play(Round.Purpose(write: value(2, request: 7)) { $0 == nil })
    play.begin(9)
    play.promise(1, present)
    play.promise(2, present)
    #expect(play.last == askToAccept(9, value(2, request: 7)))
    play.accept(1, value(2, request: 7))
    play.accept(3, value(2, request: 7))
    #expect(play.last == [.finish(.chosen(held(9, value(2, request: 7))))])
  }

  @Test(arguments: [nil, 8] as [UInt64?])
  func whatComesByAnotherNameIsDone(request: UInt64?) {
    var play = Play(Round.Purpose(write: value(2, request: request)))
    play.begin(9)
    play.promise(1, held(4, value(1, bytes: 2, request: 7)))
    play.promise(2, held(4, value(1, bytes: 2, request: 7)))
    #expect(play.last == askToAccept(9, value(2, request: request)))
  }

  // Rule 4: a refusal proves something only where all say that they hold something older.
  @Test(
    arguments: [
      (
        [
          .outbid(highest: ballot(8), accepted: ballot(4)), .outbid(highest: ballot(8), accepted: .none),
          .outbid(highest: ballot(7), accepted: ballot(4)),
        ], false
      ),
      (
        [
          .outbid(highest: ballot(8), accepted: ballot(4)), .outbid(highest: ballot(8), accepted: ballot(5)),
          .outbid(highest: ballot(8), accepted: ballot(4)),
        ], true
      ),
      (
        [.outbid(highest: ballot(8), accepted: ballot(4)), .unable, .outbid(highest: ballot(8), accepted: ballot(4))],
        true
      ),
      (
        [.outbid(highest: ballot(8), accepted: ballot(4)), .done, .outbid(highest: ballot(8), accepted: ballot(4))],
        true
      ),
    ] as [([RegisterResponse], Bool)])
  func aRefusalIsProofOnlyWithWhatIsHeld(answers: [RegisterResponse], mayBeWritten: Bool) {
    var play = Play(write(2))
    play.begin(5)
    play.promise(1, old)
    play.promise(2, old)
    for (index, answer) in answers.enumerated() { play.accept(UInt16(index + 1), value(2), answer) }
    #expect(play.last == [.wantBallot(above: ballot(8), attempt: 2)])
    #expect(play.round.mayBeWritten == mayBeWritten)
  }

  @Test func silenceIsNoProof() {
    var play = Play(write(2))
    play.begin(5)
    play.promise(1, old)
    play.promise(2, old)
    play.timeOut()
    #expect(play.last == [.wantBallot(above: ballot(5), attempt: 2)])
    #expect(play.round.mayBeWritten)
  }

  @Test(
    arguments: [
      (old, old, 0, true), (old, held(7, value(1)), 0, true), (nil, nil, 4, true),
      // Each of these may have replaced the write.
      (old, held(7, value(3)), 0, false), (nil, held(7, value(3)), 0, false), (nil, nil, 7, false),
      (old, nil, 7, false),
    ] as [(AcceptedValue?, AcceptedValue?, UInt64, Bool)])
  func aTriedWriteIsProposedAgainOnlyIfTheKeyIsAsItWas(
    before: AcceptedValue?, after: AcceptedValue?, floor: UInt64, isProposed: Bool
  ) {
    var play = Play(write(2))
    play.begin(5)
    play.promise(1, before)
    play.promise(2, before)
    play.timeOut()
    play.begin(9)
    play.promise(1, after)
    play.promise(2, after, floor: floor)
    #expect(play.last == (isProposed ? askToAccept(9, value(2)) : [.finish(.unknown)]))
  }

  @Test func aFloorIsComparedWithTheFirstProposal() {
    var play = Play(write(2))
    for (counter, floor) in [(5, 0), (9, 0), (12, 7)] as [(UInt64, UInt64)] {
      play.timeOut()
      play.begin(counter)
      play.promise(1, nil, floor: floor)
      play.promise(2, nil, floor: floor)
    }
    #expect(play.last == [.finish(.unknown)])
  }

  // Rule 6: agreement is on the ballot.
  @Test func theSameUploadAtTwoBallotsIsProposedAgain() {
    var play = Play(.settling)
    play.begin(9)
    play.promise(1, held(4, value(1)))
    play.promise(2, held(5, value(1)))
    #expect(play.last == askToAccept(9, value(1)))
  }

  @Test func onlyAnswersToTheLastRequestCount() {
    var play = Play(write(2))
    play.begin(5)
    play.promise(1, old)
    play.answer(2, .promised(testimony(old)), to: .prepare(ballot(3)))
    #expect(play.last == [])
    play.promise(2, old)
    play.answer(3, .done, to: .accept(ballot(3), value(2)))
    play.answer(1, .outbid(highest: ballot(6), accepted: ballot(4)), to: .prepare(ballot(5)))
    play.accept(1, value(2))
    #expect(play.last == [])
  }

  @Test func whoLacksTheBytesIsGivenThemAndAskedAgain() {
    var play = Play(write(2))
    play.begin(5)
    play.promise(1, nil)
    play.promise(2, nil)
    play.accept(3, value(2), .lacksBytes)
    #expect(play.last == [.supply(value(2).blob, to: Member(3))])
    play.last = play.round.step(.supplied(Member(3)))
    #expect(play.last == [.send(.accept(ballot(5), value(2)), to: members(3))])
  }

  @Test(arguments: [(false, Round.Outcome.notWritten), (true, .unknown)])
  func itGivesUpAfterSomeAttempts(reachesAccept: Bool, outcome: Round.Outcome) {
    var play = Play(write(2))
    for attempt in 1...Round.attemptsMax {
      play.begin(UInt64(10 * attempt))
      if reachesAccept, attempt == 1 {
        play.promise(1, nil)
        play.promise(2, nil)
      }
      play.timeOut()
    }
    #expect(play.last == [.finish(outcome)])
    play.timeOut()
    #expect(play.last == [])
  }

  /// Rounds that began amid a fault are still at it.
  @Test func aReadThatIsOutbidAtEachAttemptChangesNothingAndTheNextOneSucceeds() {
    var (first, second) = (Play(.settling), Play(.settling))
    for attempt in 1...UInt64(Round.attemptsMax) {
      first.begin(10 * attempt)
      for member: UInt16 in 1...3 {
        first.answer(
          member, .outbid(highest: ballot(10 * attempt + 1), accepted: old.ballot), to: .prepare(first.current))
      }
    }
    #expect(first.last == [.finish(.notWritten)])
    second.begin(100)
    second.promise(1, old)
    second.promise(2, old)
    #expect(second.last == [.finish(.chosen(old))])
  }

  /// Two owners were restored from different backups, and the third has the newest value.
  @Test func aRepairWaitsForTheOwnerOfWhatItHasSeen() {
    var play = Play(.settling(ofAtLeast: ballot(6)))
    play.begin(9)
    play.promise(1, held(4, value(1)))
    play.promise(2, held(5, value(2)))
    #expect(play.last == [])
    play.promise(3, held(6, value(3)))
    #expect(play.last == askToAccept(9, value(3)))
  }

  @Test func aRoundWhoseOwnersAreOthersEndsAndKnowsWhetherItTried() {
    var play = Play(write(2))
    play.begin(5)
    #expect(play.round.step(.moved) == [.finish(.moved)])
    #expect(!play.round.mayBeWritten)
    play = Play(write(2))
    play.begin(5)
    play.promise(1, nil)
    play.promise(2, nil)
    #expect(play.round.step(.moved) == [.finish(.moved)])
    #expect(play.round.mayBeWritten)
    #expect(play.round.step(.moved) == [])
  }
}

/// Owner 1 has a value, owner 2 is full and has an older one, and owner 3 is away.
@Suite struct FullOwnerRoundTests {
  private let found = held(6, value(2))

  /// A round that has proposed what it found, and that only owner 1 has accepted.
  private func lacking(_ purpose: Round.Purpose, mayBeWritten: Bool = false) -> Play {
    var play = Play(purpose, mayBeWritten: mayBeWritten)
    play.begin(9)
    play.promise(1, found)
    play.promise(2, old)
    play.accept(1, value(2))
    play.last = play.round.step(.unsupplied(Member(2)))
    #expect(play.last == [])
    return play
  }

  @Test(arguments: [true, false]) func aClientGetsTheValueOnceTheFullOwnerHasVotedForIt(isRead: Bool) {
    var play = lacking(isRead ? .reading : write(3) { _ in false })
    if isRead { play.accept(3, value(2), .unable) } else { play.timeOut() }
    #expect(play.last == [.sendWithoutBytes(.accept(ballot(9), value(2)), to: members(2))])
    play.accept(2, value(2))
    #expect(play.last == [.finish(isRead ? .chosen(held(9, value(2))) : .refused(held(9, value(2))))])
    #expect(play.round.withoutBytes == members(2))
  }

  @Test func anOwnerThatIsNotFullIsAskedOnlyOnce() {
    var play = lacking(.reading)
    play.accept(3, value(2), .unable)
    #expect(play.round.step(.unsupplied(Member(2))) == [.wantBallot(above: ballot(9), attempt: 2)])
  }

  @Test(arguments: [true, false]) func neitherRepairNorTheWriterDoesWithoutTheBytes(isWriter: Bool) {
    var play = lacking(isWriter ? write(2) : .settling, mayBeWritten: isWriter)
    play.accept(3, value(2), .unable)
    #expect(play.last == [.wantBallot(above: ballot(9), attempt: 2)])
  }

  @Test func aValueThatTwoOwnersLackReplacesNothing() {
    var play = lacking(.reading)
    #expect(play.round.step(.unsupplied(Member(3))) == [.wantBallot(above: ballot(9), attempt: 2)])
  }

  @Test(arguments: [true, false]) func aVoteWithoutBytesAcknowledgesNoWrite(isRepeated: Bool) {
    let first = value(2, request: 7)
    var play = Play(
      Round.Purpose(write: isRepeated ? value(3, bytes: 2, request: 7) : first), mayBeWritten: !isRepeated)
    play.begin(9)
    play.promise(1, held(6, first))
    play.promise(2, held(6, first, hasBytes: false))
    #expect(play.last == askToAccept(9, first))
  }

  @Test func theBytesAreFetchedFromAnOwnerThatHasThemAtAnEarlierBallot() {
    var play = Play(.reading)
    play.begin(9)
    play.promise(2, held(7, value(2), hasBytes: false))
    play.promise(3, found)
    #expect(play.round.holder == Member(3))
  }
}

@Suite struct RoundOverVersionsTests {
  /// The host that runs it may lack the rule that keeps versions.
  @Test(arguments: [RegisterValue.Kind.value, .deletion], [true, false])
  func anOrdinaryWriteReplacesNoVersion(kind: RegisterValue.Kind, isChosen: Bool) {
    let version = RegisterValue(
      blob: value(1).blob, kind: kind, valueBytes: 0, committedAtNanoseconds: 1, checksum: value(1).checksum,
      versionRecord: VersionRecord(number: VersionID(ballot(4)), storedAtMilliseconds: 1))
    var play = Play(write(2))
    play.begin(5)
    play.promise(1, held(4, version))
    play.promise(2, isChosen ? held(4, version) : nil)
    #expect(play.last == [.finish(.refused(held(4, version)))])
  }
}
