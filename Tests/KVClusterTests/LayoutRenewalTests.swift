import KVCore
import Testing

@testable import KVCluster

@Suite struct LayoutRenewalTests {
  private static let ballot = Ballot(counter: 100, member: Member(1))

  private func disk(_ number: UInt64) -> DiskID { DiskID(high: 0, low: number) }

  private func list(_ numbers: ClosedRange<UInt16>) -> MemberList {
    MemberList(
      numbers.map { LayoutMember(member: Member($0), name: "\($0)", disk: disk(UInt64($0))) }, copies: 1)
  }

  private func layout(_ numbers: ClosedRange<UInt16>) -> Layout { Layout(first: list(numbers), proposal: .none) }

  private func promise(_ accepted: UInt64, _ layout: Layout?, from number: UInt64) -> LayoutRound.Event {
    .answer(.promised(accepted: Ballot(counter: accepted, member: Member(9)), layout), from: disk(number))
  }

  /// The names of those who are asked.
  private func asked(_ effects: [VoteRecoveryRound.Effect]) -> [String] {
    effects.flatMap { effect in if case .prepare(let members) = effect { members.map(\.name) } else { [String]() } }
  }

  @Test func asksAllOthersAndTakesWhatWasAcceptedLast() {
    let first = layout(1...3)
    var renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [first])
    #expect(asked(renewal.start()) == ["2", "3"])
    let later = first.changing(to: list(2...3), proposal: Self.ballot)
    #expect(renewal.step(promise(7, later, from: 2)) == [])
    #expect(
      renewal.step(promise(5, first, from: 3))
        == [.renewed(accepted: Ballot(counter: 7, member: Member(9)), later)])
  }

  @Test func asksThoseTooWhomALaterLayoutNames() {
    let first = layout(1...2)
    var renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [first])
    #expect(asked(renewal.start()) == ["2"])
    let later = first.changing(to: list(1...4), proposal: Self.ballot)
    #expect(asked(renewal.step(promise(7, later, from: 2))) == ["3", "4"])
    #expect(renewal.step(promise(6, later, from: 3)) == [])
    #expect(
      renewal.step(promise(0, nil, from: 4)) == [.renewed(accepted: Ballot(counter: 7, member: Member(9)), later)])
  }

  @Test func doesWithoutThoseWhoAreGivenUp() {
    let first = layout(1...3).givingUp([Member(3)], proposal: Self.ballot)
    var renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [first])
    #expect(asked(renewal.start()) == ["2"])
    #expect(renewal.step(promise(7, first, from: 2)).count == 1)
  }

  /// With one copy the earlier disk may only be unmounted, and giving it up is for the administrator.
  @Test(arguments: [(1, ["2", "3"]), (3, ["2"])])
  func doesWithoutAReplacedDiskOnlyIfThereAreCopies(copies: Int, names: [String]) {
    let first = Layout(first: MemberList(list(1...3).members, copies: copies), proposal: .none)
    let hello = Hello(name: "3", disk: disk(9), desired: first.current.desired)
    var renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [first], heartbeats: [hello])
    #expect(asked(renewal.start()) == names)
  }

  @Test func failsWhereOneIsSilentOrHasPromisedMore() {
    let first = layout(1...3)
    let higher = Ballot(counter: 101, member: Member(2))
    for (event, above) in [
      (LayoutRound.Event.timedOut, Self.ballot), (.answer(.outbid(higher), from: disk(2)), higher),
    ] {
      var renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [first])
      _ = renewal.start()
      #expect(renewal.step(event) == [.failed(above: above)])
      #expect(renewal.step(promise(5, first, from: 3)) == [])
    }
  }

  /// A host that left the cluster after the backup was made may be switched off by now.
  @Test func doesWithoutThoseWhomOnlyAnEarlierLayoutNames() {
    let first = layout(1...3)
    var left = first.changing(to: list(1...2), proposal: Self.ballot)
    left = left.moving(Array(0..<Slot.groupCount), proposal: Self.ballot)
    left = left.switching(Array(0..<Slot.groupCount), proposal: Self.ballot).finished(proposal: Self.ballot)
    var renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [left, first])
    #expect(asked(renewal.start()) == ["2"])
    let later = left.changing(to: list(2...4), proposal: Self.ballot)
    renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [first, later])
    #expect(asked(renewal.start()) == ["2", "3", "4"])
  }

  @Test func hasItsVoteAtOnceWhereNobodyElseIsThere() {
    var renewal = VoteRecoveryRound(at: Self.ballot, of: disk(1), known: [layout(1...1)])
    #expect(renewal.start() == [.renewed(accepted: .none, nil)])
  }
}

@Suite struct DiskHistoryTests {
  private static func hello(process: UInt64, _ boots: UInt64, above: UInt64, used: UInt64) -> Hello {
    Hello(
      name: "a", disk: DiskID(high: 0, low: 1), process: process,
      progress: DiskProgress(bootCount: boots, ballotCounterAtStart: above, highestUsedCounter: used),
      desired: DesiredMembers(hosts: [], copies: 1, rule: .ranges))
  }

  /// A copy of a running disk has a horizon ahead of what was accepted since.
  @Test func aDiskThatHasAcceptedLessHasGoneBack() {
    let later = DiskProgress(
      bootCount: 2, ballotCounterAtStart: 900, highestUsedCounter: 900, acceptedLayoutCounter: 70)
    #expect(
      !later.canBeSuccessorOf(
        DiskProgress(bootCount: 1, ballotCounterAtStart: 0, highestUsedCounter: 90, acceptedLayoutCounter: 80)))
    #expect(
      later.canBeSuccessorOf(
        DiskProgress(bootCount: 1, ballotCounterAtStart: 0, highestUsedCounter: 90, acceptedLayoutCounter: 70)))
  }

  /// A node must be able to count on from any number that it reads.
  @Test(arguments: [0, 1, 2]) func refusesNumbersThatNoDiskComesTo(place: Int) {
    var numbers: [UInt64] = [1, 2, 3]
    numbers[place] = 1 << 62 + 1
    var writer = ByteWriter()
    DiskProgress(bootCount: numbers[0], ballotCounterAtStart: numbers[1], highestUsedCounter: numbers[2]).write(
      to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(throws: ByteReader.Malformed.self) { _ = try DiskProgress(reading: &reader) }
  }

  /// After a process that was the fifth on the disk, began above 100, and used 150.
  @Test(
    arguments: [
      (hello(process: 1, 5, above: 100, used: 160), true), (hello(process: 2, 6, above: 150, used: 150), true),
      (hello(process: 2, 9, above: 900, used: 901), true), (hello(process: 2, 5, above: 150, used: 150), false),
      (hello(process: 2, 6, above: 149, used: 200), false), (hello(process: 2, 2, above: 10, used: 20), false),
    ])
  func aDiskGoesOnlyOn(hello: Hello, isLater: Bool) {
    var disk = RememberedDisk(Self.hello(process: 1, 5, above: 100, used: 150))
    #expect(disk.update(hello) == isLater)
    #expect(disk.progress.highestUsedCounter == (isLater ? hello.progress.highestUsedCounter : 150))
  }
}
