import KVCore
import KVHTTP
import KVLinux
import Testing

@testable import KVCluster

/// Hosts a, b, c, … with disks 1, 2, 3, …
private enum Hosts {
  static let cluster = ClusterID(high: 7, low: 8)

  static func disk(_ name: Character) -> DiskID { DiskID(high: 0, low: UInt64(name.asciiValue ?? 0) - 96) }

  static func names(_ text: String) -> [String] { text.map { String($0) } }

  static func list(_ text: String) -> MemberList {
    MemberList(
      text.map { LayoutMember(member: Member(UInt16(disk($0).low)), name: String($0), disk: disk($0)) }, copies: 1)
  }

  static func hello(
    _ name: Character, wishes: String, in layout: Layout? = nil, values: UInt64? = 0, stranded: UInt64 = 0,
    synced: [SyncedGroup] = []
  ) -> Hello {
    Hello(
      name: String(name), disk: disk(name), cluster: layout?.cluster, version: layout?.version ?? 0,
      desired: DesiredMembers(names: names(wishes)), valueCount: values, misplacedValueCount: stranded, synced: synced)
  }

  static func layout(_ text: String) -> Layout { Layout(first: list(text), of: cluster, proposal: .none) }
}

extension DesiredMembers {
  /// Of hosts in order, by ranges.
  init(names: [String]) { self.init(hosts: names.map { DesiredHost(name: $0) }, copies: 1, rule: .ranges) }
}

private let ballot = Ballot(counter: 9, member: Member(1))

@Suite struct FoundingTests {
  private func plan(_ own: Hello, _ others: [Hello]) -> LayoutPlan {
    LayoutPlan(known: nil, ownHeartbeat: own, heartbeats: others, digest: MD5.digest)
  }

  @Test func theFirstOfTheListProposesItWhenAllAreThere() {
    let hellos = "abc".map { Hosts.hello($0, wishes: "abc") }
    #expect(plan(hellos[0], Array(hellos[1...])).foundingMemberList() == Hosts.list("abc"))
    #expect(plan(hellos[1], [hellos[0], hellos[2]]).foundingMemberList() == nil)
    #expect(plan(hellos[0], Array(hellos[1...])).foundingHosts.map(\.name) == ["a", "b", "c"])
  }

  @Test(
    arguments: [
      ([], "no layout yet: no answer from b, c"),
      (
        [
          Hosts.hello("b", wishes: "abc"), Hosts.hello("c", wishes: "abc"),
          Hosts.hello("d", wishes: "abcd", in: Hosts.layout("cd")),
        ],
        "no layout yet: d, which is not listed, has hosts of this list in its cluster"
      ),
      ([Hosts.hello("b", wishes: "abc")], "no layout yet: no answer from c"),
      ([Hosts.hello("b", wishes: "abc"), Hosts.hello("c", wishes: "ab")], "no layout yet: c lists other hosts"),
      (
        [Hosts.hello("b", wishes: "abc"), Hosts.hello("c", wishes: "abc", in: Hosts.layout("cd"))],
        "no layout yet: c belongs to a cluster already"
      ),
      (
        [Hosts.hello("b", wishes: "abc"), Hosts.hello("c", wishes: "abc", values: nil)],
        "no layout yet: c still counting values"
      ),
    ])
  func whateverStandsAgainstItIsSaid(others: [Hello], expected: String) {
    let plan = plan(Hosts.hello("a", wishes: "abc"), others)
    #expect(plan.foundingMemberList() == nil)
    #expect(plan.progress?.text == expected)
    #expect(plan.progress?.problem?.blocksFirstLayout == true)
    #expect(plan.progress?.problem?.code == expectedCause(of: expected))
  }

  @Test func copiesOfOneDataDirectoryAreFoundOut() {
    var twin = Hosts.hello("c", wishes: "abc")
    twin = Hello(name: "c", disk: Hosts.disk("b"), desired: twin.desired)
    let plan = plan(Hosts.hello("a", wishes: "abc"), [Hosts.hello("b", wishes: "abc"), twin])
    #expect(plan.foundingMemberList() == nil)
    #expect(plan.progress?.text == "no layout yet: b and c have copies of one data directory")
  }

  /// What one host stored before it had others is in its charge first, and moves from there.
  @Test func aHostWithValuesBeginsAlone() {
    let plan = plan(
      Hosts.hello("a", wishes: "ab", values: 5, stranded: 3), [Hosts.hello("b", wishes: "ab", values: 0)])
    #expect(plan.foundingMemberList()?.members.map(\.name) == ["a"])
    #expect(plan.foundingHosts.map(\.name) == ["a", "b"])
  }

  @Test func hostsWhoseValuesLieWhereTheListPutsThemBeginTogether() {
    let plan = plan(Hosts.hello("a", wishes: "ab", values: 5), [Hosts.hello("b", wishes: "ab", values: 7)])
    #expect(plan.foundingMemberList() == Hosts.list("ab"))
  }
}

/// Three copies of each value are wished.
@Suite struct PlansOfCopiesTests {
  private let wish = DesiredMembers(hosts: Hosts.names("abc").map { DesiredHost(name: $0) }, copies: 3, rule: .ranges)

  private func hello(_ name: Character, disk: DiskID? = nil, in layout: Layout? = nil, values: UInt64 = 0) -> Hello {
    Hello(
      name: String(name), disk: disk ?? Hosts.disk(name), cluster: layout?.cluster, version: layout?.version ?? 0,
      desired: wish, valueCount: values)
  }

  /// Each value that is there already is there once: a majority of three would not know of it.
  @Test(arguments: [(0, 3), (5, 1)] as [(UInt64, Int)])
  func valuesThatAreThereBeginWithOneCopy(values: UInt64, copies: Int) {
    let plan = LayoutPlan(
      known: nil, ownHeartbeat: hello("a", values: values), heartbeats: [hello("b"), hello("c")], digest: MD5.digest)
    #expect(plan.foundingMemberList()?.copies == copies)
  }

  @Test func aHostThatIsBackWithAnotherDiskIsAChange() {
    let members = Hosts.list("abc").members
    let layout = Layout(first: MemberList(members, copies: 3), of: Hosts.cluster, proposal: .none)
    let disk = DiskID(high: 1, low: 1)
    let heard = [hello("b", disk: disk), hello("c", in: layout)]
    let next = LayoutPlan(known: layout, ownHeartbeat: hello("a", in: layout), heartbeats: heard, digest: MD5.digest)
      .nextLayout(layout, ballot)?.next
    #expect(next?.members.map(\.disk) == [Hosts.disk("a"), disk, Hosts.disk("c")])
    #expect(next?.members.map(\.member.number) == [1, 4, 3])
  }

  /// Host b has a new disk, of which all groups are under way.
  private func refilling() throws -> (layout: Layout, disk: DiskID) {
    let members = Hosts.list("abc").members
    let layout = Layout(first: MemberList(members, copies: 3), of: Hosts.cluster, proposal: .none)
    let disk = DiskID(high: 1, low: 1)
    let heard = [hello("b", disk: disk), hello("c", in: layout)]
    let next = LayoutPlan(known: layout, ownHeartbeat: hello("a", in: layout), heartbeats: heard, digest: MD5.digest)
      .nextLayout(layout, ballot)
    return (try #require(next).moving([0, 1], proposal: ballot), disk)
  }

  private func synced(_ hello: Hello, _ layout: Layout, _ groups: [UInt8]) -> Hello {
    var hello = hello
    hello.synced = groups.map { SyncedGroup(group: $0, epoch: layout.version) }
    return hello
  }

  /// Most owners have all of group 0, and all have all of group 1. The new disk is waited for while its host is there, and
  /// for a while afterwards.
  @Test(
    arguments: [
      (true, false, [.moving, .new]), (false, false, [.moving, .moving]), (false, true, [.new, .new]),
    ] as [(Bool, Bool, [GroupState.Phase])])
  func aGroupWaitsForAllNewOwnersThatAreThere(isThere: Bool, isGone: Bool, phases: [GroupState.Phase]) throws {
    let (layout, disk) = try refilling()
    let own = synced(hello("a", in: layout), layout, [0, 1])
    var heard = [synced(hello("c", in: layout), layout, [0, 1])]
    if isThere { heard.append(synced(hello("b", disk: disk, in: layout), layout, [1])) }
    let following = LayoutPlan(
      known: layout, ownHeartbeat: own, heartbeats: heard, longAbsentDisks: isGone ? [disk, Hosts.disk("b")] : [],
      digest: MD5.digest
    ).nextLayout(layout, ballot)
    #expect((following ?? layout).groups[0...1].map(\.phase) == phases)
  }

  @Test func aNewDiskIsToldOf() throws {
    let (layout, disk) = try refilling()
    let heard = [hello("b", disk: disk, in: layout), hello("c", in: layout)]
    let plan = LayoutPlan(
      known: layout, ownHeartbeat: hello("a", in: layout), heartbeats: heard, longAbsentDisks: [], digest: MD5.digest)
    #expect(
      plan.progress
        == LayoutProgress(text: "b has a new disk: copies are being made, 0 of 256 groups"))
  }

  /// A host that has been gone for long does not hold up the others.
  @Test(
    arguments: [([], "waiting for b", true), (["b"], "without b for now", false)] as [([String], String, Bool)])
  func aHostThatIsNotThereIsToldOf(gone: [String], words: String, isWaiting: Bool) throws {
    let (layout, disk) = try refilling()
    let plan = LayoutPlan(
      known: layout, ownHeartbeat: hello("a", in: layout), heartbeats: [hello("c", in: layout)],
      longAbsentDisks: gone.isEmpty ? [] : [disk, Hosts.disk("b")], digest: MD5.digest)
    #expect(
      plan.progress
        == LayoutProgress(
          text: "b has a new disk: copies are being made, 0 of 256 groups, \(words)",
          cause: isWaiting ? .waitingForHost : nil))
  }

  @Test func moreCopiesAreToldOf() {
    let layout = Hosts.layout("abc").changing(
      to: MemberList(Hosts.list("abc").members, copies: 3), proposal: ballot)
    let plan = LayoutPlan(
      known: layout, ownHeartbeat: hello("a", in: layout),
      heartbeats: [hello("b", in: layout), hello("c", in: layout)],
      digest: MD5.digest)
    #expect(plan.progress?.text == "going from 1 copy of each value to 3: 0 of 256 groups")
  }

  /// A disk that begins with nothing would count as one that has taken part in all that was decided.
  @Test func noDiskStandsInForAnotherWhereThereAreCopies() {
    let members = Hosts.list("abc").members
    let layout = Layout(first: MemberList(members, copies: 3), of: Hosts.cluster, proposal: .none)
      .givingUp([Member(2)], proposal: ballot)
    let heard = [hello("b", disk: DiskID(high: 1, low: 1)), hello("c", in: layout)]
    let following = LayoutPlan(
      known: layout, ownHeartbeat: hello("a", in: layout), heartbeats: heard, digest: MD5.digest
    )
    .nextLayout(layout, ballot)
    #expect(following?.current == layout.current)
    #expect(following?.next?.members.map(\.member.number) == [1, 4, 3])
  }

  @Test func nobodyIsGivenUpWhileMostCopiesAreLeft() throws {
    let layout = Layout(
      first: MemberList(Hosts.list("abc").members, copies: 3), of: Hosts.cluster, proposal: .none)
    let refusal = #expect(throws: AdministratorCommand.Refusal.self) {
      try AdministratorCommand.givingUp(["b"], of: layout, heard: [], own: hello("a", in: layout))
    }
    #expect(refusal?.isUnnecessary == true)
    #expect(refusal?.description.contains("(kvctl layout force --accept-loss b --accept-loss c)") == true)
    let order = try AdministratorCommand.givingUp(["b", "c"], of: layout, heard: [], own: hello("a", in: layout))
    let forced = try #require(order.nextLayout(layout, ballot))
    #expect(forced.view(of: Slot(number: 1)).isQuorum([Member(1)]))
    // What those who are given up have asked before is refused.
    #expect(forced.groups.allSatisfy { $0.epoch == forced.version })
  }

  /// The hosts come back empty, and get what is left.
  @Test func copiesAreMadeAnewFromTheOneThatIsLeft() throws {
    let layout = Layout(first: MemberList(Hosts.list("abc").members, copies: 3), of: Hosts.cluster, proposal: .none)
      .givingUp([Member(2), Member(3)], proposal: ballot)
    let heard = ["b", "c"].map { hello($0, disk: DiskID(high: 1, low: UInt64($0.utf8.first ?? 0))) }
    let plan = LayoutPlan(known: layout, ownHeartbeat: hello("a", in: layout), heartbeats: heard, digest: MD5.digest)
    let changing = try #require(plan.nextLayout(layout, ballot))
    #expect(changing.next?.members.map(\.member.number) == [1, 4, 5])
    #expect(!plan.isChangeImpossible(changing))
    let moving = try #require(plan.nextLayout(changing, ballot))
    #expect(moving.view(of: Slot(number: 1)).isQuorum([Member(1), Member(4)]))
    #expect(!moving.view(of: Slot(number: 1)).isQuorum([Member(4), Member(5)]))
  }

  /// Of a key whose owners are all gone nothing is left, and the next in the list take it.
  @Test func othersStandInForOwnersOfWhomNobodyIsLeft() {
    let list = MemberList(Hosts.list("abcde").members, copies: 3)
    let slot = Slot(number: 1)
    #expect(list.owners(of: slot, without: [Member(1), Member(2)]) == list.owners(of: slot))
    #expect(list.owners(of: slot, without: [Member(1), Member(2), Member(3)]) == [Member(4), Member(5)])
  }

  /// If too many of the hosts that a change leads to are given up, it cannot go on, and the operator can cancel it.
  @Test func aChangeToHostsThatAreGivenUpIsImpassable() throws {
    let layout = Layout(first: MemberList(Hosts.list("abc").members, copies: 3), of: Hosts.cluster, proposal: .none)
      .changing(to: MemberList(Hosts.list("ade").members, copies: 3), proposal: ballot)
    let lost = layout.givingUp([Member(4), Member(5)], proposal: ballot)
    let plan = LayoutPlan(known: lost, ownHeartbeat: hello("a", in: lost), heartbeats: [], digest: MD5.digest)
    #expect(plan.isChangeImpossible(lost) && !plan.isChangeImpossible(layout))
    #expect(plan.progress?.text == "d was given up while values moved to it: go back (kvctl layout cancel)")
    #expect(throws: Never.self) { try AdministratorCommand.cancellingChange(lost) }
  }

  /// Each copy counts: what stays with one host, what the others get.
  @Test func aForecastCountsCopies() {
    var forecast = MoveForecast(from: Hosts.layout("abc"), to: wish, digest: MD5.digest)
    forecast.add(Slot(number: 1), byteCount: 10)
    #expect(forecast.isReplicated && forecast.all.values == 1)
    #expect(forecast.moved.values == 2 && forecast.moved.bytes == 20)
    #expect(forecast.hosts["a"]?.before.values == 1 && forecast.hosts["a"]?.leaving.values == 0)
    #expect(forecast.hosts["b"]?.arriving.bytes == 10 && forecast.hosts["c"]?.arriving.bytes == 10)
  }
}

@Suite struct LayoutPlanTests {
  private func plan(
    _ layout: Layout, _ wishes: [Character: String], synced: [Character: [SyncedGroup]] = [:]
  ) -> LayoutPlan {
    let hellos = wishes.sorted { $0.key < $1.key }.map { name, wish in
      Hosts.hello(name, wishes: wish, in: layout, synced: synced[name] ?? [])
    }
    return LayoutPlan(known: layout, ownHeartbeat: hellos[0], heartbeats: Array(hellos[1...]), digest: MD5.digest)
  }

  @Test func nothingFollowsWhatIsWished() {
    let plan = plan(Hosts.layout("abc"), ["a": "abc", "b": "abc", "c": "abc"])
    #expect(plan.nextLayout(Hosts.layout("abc"), ballot) == nil)
    #expect(plan.progress == nil)
  }

  @Test func aListThatMostOfBothWishBeginsAChange() {
    let layout = Hosts.layout("abc")
    let next = plan(layout, ["a": "abcd", "b": "abcd", "c": "abc", "d": "abcd"]).nextLayout(layout, ballot)
    #expect(next?.version == 2)
    #expect(next?.current == layout.current)
    #expect(next?.next?.members.map(\.name) == ["a", "b", "c", "d"])
    // The new member gets a number that no member has had.
    #expect(next?.next?.members.map(\.member.number) == [1, 2, 3, 4])
  }

  @Test(
    arguments: [
      (["a": "ab", "b": "abc", "c": "abc"], "most of a, b, c must list the same hosts"),
      (["a": "abcd", "b": "abcd", "c": "abcd"], "no answer from d"),
      (["a": "adef", "b": "adef", "d": "x", "e": "x", "f": "x"], "most of a, d, e, f must list the same hosts"),
    ] as [([Character: String], String)])
  func whatIsNotWishedEnoughWaits(wishes: [Character: String], obstacle: String) {
    let layout = Hosts.layout("abc")
    let plan = plan(layout, wishes)
    #expect(plan.nextLayout(layout, ballot) == nil)
    #expect(
      plan.progress
        == LayoutProgress(
          text: "[Peers] differs from the layout in force: \(obstacle)", cause: expectedCause(of: obstacle)))
  }

  @Test func aHostOfAnotherClusterIsNotTakenIn() {
    let layout = Hosts.layout("ab")
    let other = Layout(first: Hosts.list("c"), of: ClusterID(high: 1, low: 1), proposal: .none)
    let plan = LayoutPlan(
      known: layout, ownHeartbeat: Hosts.hello("a", wishes: "abc", in: layout),
      heartbeats: [Hosts.hello("b", wishes: "abc", in: layout), Hosts.hello("c", wishes: "abc", in: other)],
      digest: MD5.digest)
    #expect(plan.nextLayout(layout, ballot) == nil)
    #expect(plan.progress?.text == "[Peers] differs from the layout in force: c belongs to another cluster")
  }

  @Test func aNewDiskUnderAnOldNameWaitsForSomebodyToDecide() {
    let layout = Hosts.layout("ab")
    let stranger = Hello(name: "b", disk: Hosts.disk("z"), desired: DesiredMembers(names: ["a", "b"]))
    let plan = LayoutPlan(
      known: layout, ownHeartbeat: Hosts.hello("a", wishes: "ab", in: layout), heartbeats: [stranger],
      digest: MD5.digest)
    #expect(plan.nextLayout(layout, ballot) == nil)
    #expect(plan.progress?.isWaiting == true)
    #expect(plan.progress?.text.contains("b has another disk than before") == true)
  }

  @Test func theFirstMemberThatIsThereProposes() {
    let layout = Hosts.layout("abc")
    #expect(plan(layout, ["a": "abc", "b": "abc", "c": "abc"]).isProposer)
    #expect(plan(layout, ["b": "abc", "c": "abc"]).isProposer)
    let hellos = "abc".map { Hosts.hello($0, wishes: "abc", in: layout) }
    #expect(
      !LayoutPlan(known: layout, ownHeartbeat: hellos[1], heartbeats: [hellos[0], hellos[2]], digest: MD5.digest)
        .isProposer)
    #expect(
      !LayoutPlan(known: layout, ownHeartbeat: Hosts.hello("x", wishes: "abc"), heartbeats: [], digest: MD5.digest)
        .isProposer)
  }

  /// A whole change, step by step: never more groups move than may, none switches before its new owner has it, and at the
  /// end the new list is in force.
  @Test(arguments: [("abc", "abcd"), ("abcd", "bcd"), ("ab", "ba"), ("a", "abc"), ("abc", "c")])
  func aChangeGoesGroupByGroupToItsEnd(from: String, to: String) throws {
    var layout = Hosts.layout(from)
    let names = Set(from + to)
    let wishes = Dictionary(uniqueKeysWithValues: names.map { ($0, to) })
    var steps = 0
    while let next = plan(layout, wishes).nextLayout(layout, ballot) ?? synced(layout, wishes) {
      layout = next
      steps += 1
      try #require(steps < 1000)
      guard let wished = layout.next else { continue }
      let moving = layout.groups.indices.filter { layout.groups[$0].phase == .moving }
      let busy = moving.filter { group in
        Slot.all(inGroup: group).contains { layout.current.owners(of: $0) != wished.owners(of: $0) }
      }
      #expect(busy.count <= LayoutPlan.movingMax)
    }
    #expect(layout.next == nil)
    #expect(layout.current.members.map(\.name) == Hosts.names(to))
  }

  /// What follows once all that move have arrived.
  private func synced(_ layout: Layout, _ wishes: [Character: String]) -> Layout? {
    let moving = layout.groups.indices.filter { layout.groups[$0].phase == .moving }
    let groups = moving.map { SyncedGroup(group: UInt8($0), epoch: layout.groups[$0].epoch) }
    let told = Dictionary(uniqueKeysWithValues: wishes.keys.map { ($0, groups) })
    return plan(layout, wishes, synced: told).nextLayout(layout, ballot)
  }

  @Test func whatWasSyncedAtAnEarlierEpochDoesNotCount() throws {
    let layout = Hosts.layout("a")
    let changing = layout.changing(to: Hosts.list("b"), proposal: ballot).moving([3], proposal: ballot)
    let stale = SyncedGroup(group: 3, epoch: changing.groups[3].epoch - 1)
    let fresh = SyncedGroup(group: 3, epoch: changing.groups[3].epoch)
    let wishes: [Character: String] = ["a": "b", "b": "b"]
    let before = plan(changing, wishes, synced: ["b": [stale]]).nextLayout(changing, ballot)
    #expect(before?.groups[3].phase == .moving)
    let after = plan(changing, wishes, synced: ["b": [fresh]]).nextLayout(changing, ballot)
    #expect(after?.groups[3].phase == .new)
    // The old owner's word does not count.
    #expect(plan(changing, wishes, synced: ["a": [fresh]]).nextLayout(changing, ballot)?.groups[3].phase == .moving)
  }

  /// The first member may be the one that leaves, or may have missed the new list.
  @Test(arguments: [["a": "abc", "b": "bc", "c": "bc"], ["a": "abc", "b": "abcd", "c": "abcd", "d": "abcd"]])
  func theProposerNeedNotWishWhatMostDo(wishes: [Character: String]) {
    let layout = Hosts.layout("abc")
    let next = plan(layout, wishes).nextLayout(layout, ballot)
    #expect(next?.next?.members.map(\.name) == wishes["c"].map(Hosts.names))
  }

  @Test func aChangeIsTakenBackWhereMostWishTheOldListAgain() {
    let layout = Hosts.layout("a")
    let changing = layout.changing(to: Hosts.list("b"), proposal: ballot).moving([3, 4], proposal: ballot)
    let wishes: [Character: String] = ["a": "a", "b": "a"]
    // The hosts of one list cannot turn round alone what the other's want.
    #expect(plan(changing, ["a": "a", "b": "b"]).nextLayout(changing, ballot)?.next == changing.next)
    let back = plan(changing, wishes).nextLayout(changing, ballot)
    #expect(back?.next == layout.current)
    let end = back.flatMap { plan($0, wishes).nextLayout($0, ballot) }
    #expect(end?.next == nil)
    #expect(end?.current == layout.current)
  }

  /// What has arrived goes back group by group, as it came, and the other groups keep their owners.
  @Test func whatHasArrivedGoesBackGroupByGroup() throws {
    let layout = Hosts.layout("a")
    let changing = layout.changing(to: Hosts.list("b"), proposal: ballot).moving([3, 4], proposal: ballot)
      .switching([3], proposal: ballot)
    let wishes: [Character: String] = ["a": "a", "b": "a"]
    var back = try #require(plan(changing, wishes).nextLayout(changing, ballot))
    #expect(back.current.members.map(\.name) == ["b"])
    #expect(back.next?.members.map(\.name) == ["a"])
    for group in [3, 5] {
      let slot = Slot(number: group << 8)
      #expect(back.view(of: slot) == changing.view(of: slot))
      #expect(back.mayKeepCopies(slot, at: Member(1), since: changing) == (group == 5))
      #expect(back.mayKeepCopies(slot, at: Member(2), since: changing) == (group == 3))
    }
    var steps = 0
    while back.next != nil {
      back = try #require(
        plan(back, wishes).nextLayout(back, ballot) ?? synced(back, wishes))
      steps += 1
      try #require(steps < 10)
    }
    #expect(back.current == layout.current)
  }

  @Test func whatWasCalledOffBeginsAgainOnlyOnceSomethingElseWasWished() throws {
    let layout = Hosts.layout("ab")
    let changing = layout.changing(to: Hosts.list("abc"), proposal: ballot)
    let refused = try #require(changing.next?.desired)
    var back = changing.reversing(refusing: refused, proposal: ballot)
    let still: [Character: String] = ["a": "abc", "b": "abc", "c": "abc"]
    back = try #require(plan(back, still).nextLayout(back, ballot))
    #expect(back.next == nil)
    #expect(back.current == layout.current)
    #expect(plan(back, still).nextLayout(back, ballot) == nil)
    #expect(
      plan(back, still).progress
        == LayoutProgress(text: "the change that [Peers] asks for was called off: edit it", cause: .changeBlocked))
    #expect(plan(back, ["a": "ab", "b": "abc"]).nextLayout(back, ballot) == nil)
    let free = try #require(plan(back, ["a": "ab", "b": "ab"]).nextLayout(back, ballot))
    #expect(free.refused == nil)
    #expect(plan(free, still).nextLayout(free, ballot)?.next?.members.count == 3)
    let other = ["a": "abd", "b": "abd", "d": "abd"] as [Character: String]
    #expect(plan(back, other).nextLayout(back, ballot)?.refused == nil)
  }
}

@Suite struct LossTests {
  private func plan(_ layout: Layout, _ hellos: [Hello]) -> LayoutPlan {
    LayoutPlan(known: layout, ownHeartbeat: hellos[0], heartbeats: Array(hellos[1...]), digest: MD5.digest)
  }

  /// Of two hosts one is gone: the other cannot decide anything, until it is given up.
  @Test func aHostThatIsGivenUpNeedNotAgree() throws {
    let layout = Hosts.layout("ab")
    let alone = [Hosts.hello("a", wishes: "a", in: layout)]
    #expect(plan(layout, alone).nextLayout(layout, ballot) == nil)
    #expect(!layout.isQuorum([Hosts.disk("a")]))
    let forced = layout.givingUp([Member(2)], proposal: ballot)
    #expect(forced.isQuorum([Hosts.disk("a")]))
    #expect(forced.isQuorumOfPreviousLayout([Hosts.disk("a")]))
    #expect(!forced.isQuorum([Hosts.disk("b")]))
    #expect(forced.version > Layout.forcedVersionJumpMin)
    let next = try #require(plan(forced, alone).nextLayout(forced, ballot))
    #expect(next.next?.members.map(\.name) == ["a"])
    #expect(next.lost == [Member(2)])
  }

  /// Nothing is left of it once the layout does not name it any more.
  @Test func whoIsGoneFromTheLayoutIsNoMoreLost() {
    let all = Array(0..<Slot.groupCount)
    let end = Hosts.layout("ab").givingUp([Member(2)], proposal: ballot).changing(to: Hosts.list("a"), proposal: ballot)
      .moving(all, proposal: ballot).switching(all, proposal: ballot).finished(proposal: ballot)
    #expect(end.lost == [Member(2)])
    #expect(end.isQuorumOfPreviousLayout([Hosts.disk("a")]))
    #expect(end.changing(to: Hosts.list("ac"), proposal: ballot).lost == [])
  }

  @Test func aNewDiskUnderTheNameOfOneThatIsGivenUpTakesItsPlace() throws {
    let layout = Hosts.layout("ab")
    let stranger = Hello(name: "b", disk: Hosts.disk("z"), desired: DesiredMembers(names: ["a", "b"]))
    let hellos = [Hosts.hello("a", wishes: "ab", in: layout), stranger]
    #expect(plan(layout, hellos).progress?.text.contains("kvctl layout force --accept-loss b") == true)
    let forced = layout.givingUp([Member(2)], proposal: ballot)
    let next = try #require(plan(forced, hellos).nextLayout(forced, ballot))
    #expect(next.next == nil)
    #expect(next.current.members.map(\.disk) == [Hosts.disk("a"), Hosts.disk("z")])
    #expect(next.current.members.map(\.member.number) == [1, 3])
    // The other need not wait for the one that is gone, and keeps what it has; the new disk begins with nothing.
    #expect(next.isQuorum([Hosts.disk("a"), Hosts.disk("z")]) && next.isQuorumOfPreviousLayout([Hosts.disk("a")]))
    for slot in [Slot(number: 5), Slot(number: 60_000)] {
      let owner = next.view(of: slot).owners[0]
      #expect(next.mayKeepCopies(slot, at: owner, since: layout) == (owner == Member(1)))
      #expect(next.view(of: slot).epoch == next.version)
    }
    #expect(plan(next, hellos).nextLayout(next, ballot) == nil)
    #expect(next.changing(to: Hosts.list("a"), proposal: ballot).lost == [])
  }

  /// Also while values move, in whichever list it is; otherwise such a change could not end.
  @Test func aChangeGoesOnWithTheNewDiskOfAHostThatWasGivenUp() throws {
    let changing = Hosts.layout("ab").changing(to: Hosts.list("abc"), proposal: ballot).moving(
      [200, 201], proposal: ballot
    )
    .switching([200], proposal: ballot).givingUp([Member(3)], proposal: ballot)
    let waiting = plan(
      changing, [Hosts.hello("a", wishes: "abc", in: changing), Hosts.hello("b", wishes: "abc", in: changing)])
    #expect(waiting.progress?.isWaiting == true)
    #expect(waiting.progress?.text.hasPrefix("c was given up while values moved to it") == true)
    let stranger = Hello(name: "c", disk: Hosts.disk("z"), desired: DesiredMembers(names: ["a", "b", "c"]))
    let hellos = [
      Hosts.hello("a", wishes: "abc", in: changing), Hosts.hello("b", wishes: "abc", in: changing), stranger,
    ]
    let next = try #require(plan(changing, hellos).nextLayout(changing, ballot))
    #expect(next.next?.members.map(\.disk) == [Hosts.disk("a"), Hosts.disk("b"), Hosts.disk("z")])
    #expect(next.groups.map(\.phase) == changing.groups.map(\.phase))
    #expect(next.groups.allSatisfy { $0.epoch == next.version })
  }

  /// What has been copied from a disk that is lost is the last copy: it arrives before an empty disk takes the lost one's
  /// place, with which its new owner would have to begin anew.
  @Test func whatComesFromALostDiskArrivesBeforeAnotherStandsInForIt() throws {
    let changing = Hosts.layout("ab").changing(to: Hosts.list("a"), proposal: ballot).moving([200], proposal: ballot)
      .givingUp([Member(2)], proposal: ballot)
    let stranger = Hello(name: "b", disk: Hosts.disk("z"), desired: DesiredMembers(names: ["a"]))
    func following(_ layout: Layout, synced: [SyncedGroup] = []) -> Layout? {
      plan(layout, [Hosts.hello("a", wishes: "a", in: layout, synced: synced), stranger]).nextLayout(layout, ballot)
    }
    #expect(following(changing)?.groups[200].phase == .moving)
    #expect(following(changing)?.member(of: Hosts.disk("z")) == nil)
    let synced = [SyncedGroup(group: 200, epoch: changing.groups[200].epoch)]
    let next = try #require(following(changing, synced: synced))
    #expect(next.groups[200].phase == .new)
    // Nothing moves from it at this moment.
    #expect(following(next)?.member(of: Hosts.disk("z")) == Member(3))
  }

  /// A change never turns toward a list with a host that was given up; one that already leads there can be cancelled.
  @Test func aChangeLeadsAwayFromWhoWasGivenUp() throws {
    let lost = Hosts.layout("abc").givingUp([Member(3)], proposal: ballot)
    let away = lost.changing(to: Hosts.list("ab"), proposal: ballot)
    #expect(throws: AdministratorCommand.Refusal.self) { try AdministratorCommand.cancellingChange(away) }
    let hellos = [Hosts.hello("a", wishes: "abc", in: away), Hosts.hello("b", wishes: "abc", in: away)]
    #expect(plan(away, hellos).nextLayout(away, ballot)?.next == away.next)
    let back = Hosts.layout("abc").changing(to: Hosts.list("ab"), proposal: ballot)
      .reversing(refusing: Hosts.list("ab").desired, proposal: ballot).givingUp([Member(3)], proposal: ballot)
    #expect(try AdministratorCommand.cancellingChange(back) == .callOff(Hosts.list("abc").desired))
  }

  /// A change does not end before all that are there have asked about what lies on their disks.
  @Test(arguments: [true, false]) func aChangeEndsOnceAllHaveLookedThrough(isSwept: Bool) {
    let all = Array(0..<Slot.groupCount)
    let arrived = Hosts.layout("ab").changing(to: Hosts.list("a"), proposal: ballot).moving(all, proposal: ballot)
      .switching(all, proposal: ballot)
    var other = Hosts.hello("b", wishes: "a", in: arrived)
    other.hasCheckedLeftoverValues = isSwept
    let own = Hosts.hello("a", wishes: "a", in: arrived)
    #expect((plan(arrived, [own, other]).nextLayout(arrived, ballot) != nil) == isSwept)
    // Who is not there is not waited for.
    #expect(plan(arrived, [own]).nextLayout(arrived, ballot) != nil)
  }

  /// What it has may be old by then.
  @Test func whoIsGivenUpAndComesBackIsNotTakenInAsItIs() {
    let layout = Hosts.layout("ab").givingUp([Member(2)], proposal: ballot)
    let plan = plan(layout, [Hosts.hello("a", wishes: "ab", in: layout), Hosts.hello("b", wishes: "ab", in: layout)])
    #expect(plan.nextLayout(layout, ballot) == nil)
    #expect(
      plan.progress?.text.hasSuffix("b was given up: take it out of [Peers], or start it with an empty data directory")
        == true)
  }

  /// Different forced layouts never share a version, even if a host forces a round after its own or another host's.
  @Test func noTwoForcedLayoutsAreOfOneVersion() {
    let layout = Hosts.layout("abcde")
    let once = layout.givingUp([Member(3)], proposal: Ballot(counter: 9, member: Member(2)))
    let again = layout.givingUp([Member(3)], proposal: Ballot(counter: 10, member: Member(2)))
    let twice = layout.givingUp([Member(4), Member(5)], proposal: Ballot(counter: 7, member: Member(1)))
      .givingUp([Member(3)], proposal: Ballot(counter: 8, member: Member(1)))
    let others = layout.givingUp([Member(1), Member(2)], proposal: Ballot(counter: 9, member: Member(3)))
    #expect(Set([once, again, twice, others].map(\.version)).count == 4)
  }

  /// A remaining host may have accepted one layout while the hosts that are given up, a quorum by themselves, are about
  /// to decide another. So the accepted layout is not decided as it is without them.
  @Test(arguments: [true, false]) func aForcedRoundOverridesWhatTheLostMayDecideOtherwise(isForced: Bool) throws {
    let layout = Hosts.layout("abc").changing(to: Hosts.list("ab"), proposal: .none)
    let lost: Set<Member> = [Member(2), Member(3)]
    let later = Ballot(counter: ballot.counter + 1, member: ballot.member)
    let found =
      isForced ? layout.givingUp(lost, proposal: ballot) : layout.moving([7], proposal: ballot)
    var round = LayoutRound(at: later, from: layout, without: lost) { _, _ in nil }
    _ = round.start()
    var next = round.step(.answer(.promised(accepted: ballot, found), from: Hosts.disk("a")))
    let expected = isForced ? found : found.givingUp(lost, since: 2, proposal: later)
    #expect(next == [.accept(expected, layout.members)])
    next = round.step(.answer(.done, from: Hosts.disk("a")))
    #expect(next == [.decided(expected)])
    #expect(expected.isQuorum([Hosts.disk("a")]) && expected.isQuorumOfPreviousLayout([Hosts.disk("a")]))
    // Others may have gone by another layout of the version that was found, so that its epochs are not used.
    #expect(expected.groups[7].epoch == (isForced ? 1 : expected.version) && expected.groups[8].epoch == 1)
  }

  /// A round that is forced asks those that are left.
  @Test func aForcedRoundDoesWithoutTheLost() {
    let layout = Hosts.layout("abc")
    let lost: Set<Member> = [Member(2), Member(3)]
    var round = LayoutRound(at: ballot, from: layout, without: lost) { layout, ballot in
      layout.givingUp(lost, proposal: ballot)
    }
    _ = round.start()
    let forced = layout.givingUp(lost, proposal: ballot)
    #expect(
      round.step(.answer(.promised(accepted: .none, nil), from: Hosts.disk("a"))) == [.accept(forced, layout.members)])
    #expect(round.step(.answer(.done, from: Hosts.disk("a"))) == [.decided(forced)])
    var ordinary = LayoutRound(at: ballot, from: layout) { _, _ in nil }
    #expect(ordinary.step(.answer(.promised(accepted: .none, nil), from: Hosts.disk("a"))) == [])
  }

  /// Those who decided on what is known may be the very ones who are lost.
  @Test func aForcedRoundGoesOnFromWhatIsKnownWhereThoseLeftAcceptedSomethingOlder() {
    let first = Hosts.layout("abc")
    let known = first.moving([7], proposal: ballot)
    let later = Ballot(counter: ballot.counter + 1, member: ballot.member)
    let lost: Set<Member> = [Member(2), Member(3)]
    var round = LayoutRound(at: later, from: known, without: lost) { layout, ballot in
      layout.givingUp(lost, proposal: ballot)
    }
    _ = round.start()
    let forced = known.givingUp(lost, proposal: later)
    #expect(
      round.step(.answer(.promised(accepted: ballot, first), from: Hosts.disk("a"))) == [.accept(forced, known.members)]
    )
    #expect(round.step(.answer(.done, from: Hosts.disk("a"))) == [.decided(forced)])
    // If no host is given up, the same answer means that other hosts went on meanwhile.
    var ordinary = LayoutRound(at: later, from: known) { _, _ in nil }
    let older = LayoutResponse.promised(accepted: ballot, first)
    _ = ordinary.step(.answer(older, from: Hosts.disk("a")))
    #expect(ordinary.step(.answer(older, from: Hosts.disk("b"))) == [.failed(above: later)])
  }
}

@Suite struct LayoutOrderTests {
  @Test func aChangeIsCalledOffOnce() throws {
    let layout = Hosts.layout("ab")
    #expect(throws: AdministratorCommand.Refusal("no change is under way")) {
      try AdministratorCommand.cancellingChange(layout)
    }
    let changing = layout.changing(to: Hosts.list("abc"), proposal: ballot)
    let order = try AdministratorCommand.cancellingChange(changing)
    #expect(order == .callOff(Hosts.list("abc").desired))
    let back = try #require(order.nextLayout(changing, ballot))
    #expect(back.next == layout.current && back.refused == Hosts.list("abc").desired)
    #expect(order.nextLayout(back, ballot) == nil)
    #expect(throws: AdministratorCommand.Refusal("the change is being gone back on already")) {
      try AdministratorCommand.cancellingChange(back)
    }
    // A change that began meanwhile is not meant.
    let other = layout.changing(to: Hosts.list("abd"), proposal: ballot)
    #expect(order.nextLayout(other, ballot) == nil)
  }

  @Test func onlyWhoGivesNoSignOfLifeIsGivenUp() throws {
    let layout = Hosts.layout("abc")
    let own = Hosts.hello("a", wishes: "abc", in: layout)
    func order(_ names: [String], heard: [Hello] = []) throws -> AdministratorCommand {
      try AdministratorCommand.givingUp(names, of: layout, heard: heard, own: own)
    }
    #expect(try order(["b"], heard: [Hosts.hello("c", wishes: "abc", in: layout)]) == .giveUp([Member(2)]))
    #expect(try order(["b", "c"]) == .giveUp([Member(2), Member(3)]))
    #expect(throws: AdministratorCommand.Refusal("d is not in the layout")) { try order(["d"]) }
    #expect(throws: AdministratorCommand.Refusal("a has been heard of lately: stop it first")) { try order(["a"]) }
    #expect(throws: AdministratorCommand.Refusal("b has been heard of lately: stop it first")) {
      try order(["b"], heard: [Hosts.hello("b", wishes: "abc", in: layout)])
    }
    // Another disk under its name is no sign of life of the old one.
    let stranger = Hello(name: "b", disk: Hosts.disk("z"), desired: own.desired)
    #expect(try order(["b"], heard: [stranger]) == .giveUp([Member(2)]))
    let forced = try #require(order(["b"]).nextLayout(layout, ballot))
    #expect(try order(["b"]).nextLayout(forced, ballot) == nil)
    #expect(throws: AdministratorCommand.Refusal("no host would be left to store values")) {
      try AdministratorCommand.givingUp(["b"], of: Hosts.layout("b"), heard: [], own: own)
    }
  }
}

@Suite struct LayoutReportTests {
  @Test(arguments: [nil, Hosts.layout("ab"), Hosts.layout("ab").changing(to: Hosts.list("bc"), proposal: ballot)])
  func isReadAsItWasWritten(layout: Layout?) throws {
    let hosts = [LayoutReport.Host(Hosts.hello("a", wishes: "ab", in: layout, values: nil), ageSeconds: 7)]
    let report = LayoutReport(
      node: "a", layout: layout, addresses: [HostAddress(name: "b", address: "192.0.2.1:7776")], hosts: hosts,
      progress: layout == nil ? "none" : nil)
    #expect(try LayoutReport(report.bytes) == report)
    #expect(throws: ByteReader.Malformed.self) { try LayoutReport(report.bytes.dropLast()) }
    #expect(throws: ByteReader.Malformed.self) { try LayoutReport(report.bytes + [0]) }
  }

  @Test func isToldAsJSON() {
    let layout = Hosts.layout("a")
    let report = LayoutReport(
      node: "a", layout: layout, addresses: [], hosts: [], progress: "x")
    let disk = String(repeating: "0", count: 31) + "1"
    #expect(
      report.json.description
        == #"{"node":"a","cluster":"00000000000000070000000000000008","version":1,"current":{"placement":"ranges","#
        + #""replicas":1,"members":[{"name":"a","member":1,"disk":"\#(disk)","weight":1}]},"progress":"x","hosts":[]}"#)
  }

  @Test func aForecastAddsUpWhatChangesItsHost() {
    var forecast = MoveForecast(from: Hosts.layout("a"), to: DesiredMembers(names: ["a", "b"]), digest: MD5.digest)
    forecast.add(Slot(number: 1), byteCount: 10)
    forecast.add(Slot(number: 65_000), byteCount: 5)
    forecast.add(Slot(number: 65_001), byteCount: 1)
    #expect(forecast.all.values == 3 && forecast.all.bytes == 16)
    #expect(forecast.moved.values == 2 && forecast.moved.bytes == 6)
    #expect(forecast.hosts["a"]?.leaving == forecast.moved && forecast.hosts["b"]?.arriving == forecast.moved)
    #expect(forecast.hosts["a"]?.before == forecast.all)
  }

  @Test func anEstimateGoesByWhatHasArrivedSinceItBegan() throws {
    let changing = Hosts.layout("a").changing(to: Hosts.list("b"), proposal: ballot)
    let start = Instant(nanoseconds: 0)
    #expect(MoveEstimate(Hosts.layout("a"), at: start) == nil)
    var estimate = try #require(MoveEstimate(changing, at: start))
    #expect(estimate.tracksChangeIn(changing) && !estimate.tracksChangeIn(Hosts.layout("a")))
    let later = Instant(nanoseconds: 3_000_000_000)
    #expect(estimate.secondsLeft(changing, at: later) == nil)
    let half = changing.moving(Array(0..<64), proposal: ballot).switching(Array(0..<64), proposal: ballot)
    estimate.recordProgress(half, at: later)
    #expect(estimate.secondsLeft(half, at: later) == 9)
    let stuck = Instant(nanoseconds: 70_000_000_000)
    estimate.recordProgress(half, at: stuck)
    #expect(estimate.secondsLeft(half, at: stuck) == nil)
    #expect(MoveEstimate.text(secondsLeft: 59) == "less than a minute left")
    #expect(MoveEstimate.text(secondsLeft: 61) == "about 2 min left")
    #expect(MoveEstimate.text(secondsLeft: 9000) == "about 3 h left")
  }
}

/// Lists whose owners are drawn.
@Suite struct DrawnListTests {
  private static func wish(_ weights: [(String, Int, String?)]) -> DesiredMembers {
    DesiredMembers(
      hosts: weights.map { DesiredHost(name: $0.0, weight: $0.1, zone: $0.2) }, copies: 1, rule: .rendezvous)
  }

  private func change(_ layout: Layout, to wish: DesiredMembers) throws -> MemberList {
    let hellos = wish.names.map { name in
      Hello(
        name: name, disk: Hosts.disk(Character(name)), cluster: layout.cluster, version: layout.version, desired: wish)
    }
    let plan = LayoutPlan(known: layout, ownHeartbeat: hellos[0], heartbeats: Array(hellos[1...]), digest: MD5.digest)
    return try #require(plan.nextLayout(layout, ballot)?.next)
  }

  /// The list that hosts agree on gives each slot the owner that the rule alone would.
  @Test func ownersAreThoseThatTheRuleDraws() throws {
    let hosts = [("a", 1, nil), ("b", 2, "rack1"), ("c", 4, "rack2")] as [(String, Int, String?)]
    let list = try change(Hosts.layout("abc"), to: Self.wish(hosts))
    #expect(list.rule == .rendezvous)
    #expect(list.members.map(\.zone) == [nil, "rack1", "rack2"])
    let members = hosts.map { name, weight, zone in
      RendezvousMember(
        name: name, seed: RendezvousMember.seed(digest: MD5.digest(Array(name.utf8))), weight: weight, zone: zone)
    }
    let rule = RendezvousPlacement(members: members, copies: 1)
    var counts = [0, 0, 0]
    for number in 0..<Slot.count {
      let slot = Slot(number: number)
      let owner = rule.owners(of: slot)[0]
      try #require(list.firstOwner(of: slot).name == hosts[owner].0)
      try #require(list.owners(of: slot) == [list.members[owner].member])
      counts[owner] += 1
    }
    // Within a fiftieth of their weights.
    for (count, weight) in zip(counts, [1, 2, 4]) {
      #expect(abs(Double(count) / Double(Slot.count) - Double(weight) / 7) < Double(weight) / 350)
    }
  }

  /// A weight that is changed is a change of the list; where ranges decide, it is none.
  @Test func weightsCountOnlyWhereOwnersAreDrawn() throws {
    let equal = try change(Hosts.layout("ab"), to: Self.wish([("a", 1, nil), ("b", 1, nil)]))
    let layout = Layout(first: equal, of: Hosts.cluster, proposal: .none)
    let heavier = try change(layout, to: Self.wish([("a", 1, nil), ("b", 3, nil)]))
    #expect(heavier.members.map(\.member) == equal.members.map(\.member))
    let moved = (0..<Slot.count).count {
      equal.firstOwner(of: Slot(number: $0)).name != heavier.firstOwner(of: Slot(number: $0)).name
    }
    #expect(abs(Double(moved) / Double(Slot.count) - 0.25) < 0.01)
    #expect(
      DesiredMembers(hosts: [DesiredHost(name: "a", weight: 5, zone: "z")], copies: 1, rule: .ranges)
        == DesiredMembers(names: ["a"]))
  }

  /// Balance and movement of one copy, over lists of 3 to 50: within a hundredth of what is ideal.
  @Test(arguments: [3, 4, 5, 8, 10, 16, 24, 32, 49]) func addingAHostMovesWhatItIsToHold(count: Int) {
    func list(_ count: Int) -> RendezvousPlacement {
      RendezvousPlacement(
        members: (1...count).map {
          RendezvousMember(name: "node\($0)", seed: RendezvousMember.seed(digest: MD5.digest(Array("node\($0)".utf8))))
        }, copies: 1)
    }
    let (before, after) = (list(count), list(count + 1))
    let moves = (0..<Slot.count).map {
      (before.firstOwner(of: Slot(number: $0)), after.firstOwner(of: Slot(number: $0)))
    }
    .filter { $0 != $1 }
    #expect(moves.allSatisfy { $1 == count })
    #expect(abs(Double(moves.count) / Double(Slot.count) - 1 / Double(count + 1)) < 0.01)
  }
}

@Suite struct FoundingRoundTests {
  private let layout = Hosts.layout("abc")
  private let disks = "abc".map(Hosts.disk)

  private func promise(_ name: Character, _ accepted: Ballot = .none, _ layout: Layout? = nil) -> LayoutRound.Event {
    .answer(.promised(accepted: accepted, layout), from: Hosts.disk(name))
  }

  private func done(_ name: Character) -> LayoutRound.Event { .answer(.done, from: Hosts.disk(name)) }

  @Test func allMustPromiseAndAllMustAccept() {
    var round = FoundingRound(at: ballot, for: layout, askedOf: disks)
    #expect(round.step(promise("a")) == [])
    #expect(round.step(promise("b")) == [])
    #expect(round.step(promise("b")) == [])
    #expect(round.step(promise("c")) == [.count])
    #expect(round.step(.counted(layout)) == [.accept(layout)])
    #expect(round.step(done("a")) == [])
    #expect(round.step(done("c")) == [])
    #expect(round.step(done("b")) == [.decided(layout)])
  }

  /// Values may have been stored since the layout was planned.
  @Test func theLayoutFollowsFromWhatTheHostsHoldOnceAllHavePromised() {
    let other = Hosts.layout("a")
    var round = FoundingRound(at: ballot, for: layout, askedOf: disks)
    for name in "abc" { _ = round.step(promise(name)) }
    #expect(round.step(.counted(other)) == [.accept(other)])
    var failing = FoundingRound(at: ballot, for: layout, askedOf: disks)
    for name in "abc" { _ = failing.step(promise(name)) }
    #expect(failing.step(.counted(nil)) == [.failed(above: ballot)])
  }

  @Test func whatSomebodyHasAcceptedIsCarriedThrough() {
    let earlier = Layout(first: Hosts.list("ab"), of: Hosts.cluster, proposal: .none)
    var round = FoundingRound(at: ballot, for: layout, askedOf: disks)
    _ = round.step(promise("a"))
    _ = round.step(promise("b", Ballot(counter: 3, member: Member(2)), earlier))
    #expect(round.step(promise("c")) == [.accept(earlier)])
  }

  @Test func aLayoutOfOthersIsLeftToThem() {
    let foreign = Layout(first: Hosts.list("bx"), of: Hosts.cluster, proposal: .none)
    var round = FoundingRound(at: ballot, for: layout, askedOf: disks)
    _ = round.step(promise("a"))
    _ = round.step(promise("b", Ballot(counter: 3, member: Member(2)), foreign))
    #expect(round.step(promise("c")) == [.failed(above: ballot)])
  }

  @Test func whoIsOutbidOrLeftWaitingGivesUp() {
    let higher = Ballot(counter: 99, member: Member(2))
    var round = FoundingRound(at: ballot, for: layout, askedOf: disks)
    #expect(round.step(.answer(.outbid(higher), from: disks[0])) == [.failed(above: higher)])
    #expect(round.step(promise("a")) == [])
    var late = FoundingRound(at: ballot, for: layout, askedOf: disks)
    #expect(late.step(.timedOut) == [.failed(above: ballot)])
  }
}

@Suite struct FoundingHoldTests {
  private let own = Hosts.disk("a")

  @Test func aPromiseHoldsChangesBackUntilItIsTakenBack() {
    var hold = FoundingHold()
    #expect(!hold.blocksWrites)
    hold.promise()
    #expect(hold.blocksWrites && hold.isRevocable)
    hold.revoke()
    #expect(!hold.blocksWrites)
  }

  @Test(arguments: [("a", false, false), ("abc", true, false), ("abc", false, true), ("b", false, true)])
  func aHostWithoutValuesWaitsForTheLayoutThatItHasAccepted(members: String, hasValues: Bool, isOn: Bool) {
    var hold = FoundingHold()
    hold.promise()
    hold.accept(Hosts.layout(members), at: own, hasValues: hasValues)
    #expect(hold.blocksWrites == isOn)
    hold.promise()
    hold.revoke()
    #expect(hold.blocksWrites == isOn)
  }
}

@Suite struct NodeMessageTests {
  private static let key = Key.vectors
  private static let descriptor = RegisterValue(
    blob: BlobID(member: Member(3), counter: 4), kind: .value, valueBytes: 5, committedAtNanoseconds: -6,
    checksum: ValueChecksum(high: 7, low: 8), request: RequestToken(number: 9))
  private static let changing = Hosts.layout("abc").changing(to: Hosts.list("abcd"), proposal: ballot)
    .moving([0, 255], proposal: ballot)
  private static let drawn = Layout(
    first: MemberList(
      [
        LayoutMember(
          member: Member(1), name: "a", disk: Hosts.disk("a"), weight: 3, zone: "z",
          rendezvousParameters: LayoutMember.RendezvousParameters(seed: .max, weight: 1 << 24 - 1))
      ], copies: 1, rule: .rendezvous), of: Hosts.cluster, proposal: ballot
  ).changing(to: Hosts.list("b"), proposal: ballot).reversing(refusing: DesiredMembers(names: ["b"]), proposal: ballot)
    .givingUp([Member(1)], proposal: ballot)

  private static let group = GroupRequest(version: 1, epoch: 2, group: 3, member: Member(4))

  private static let slots: SlotSet = {
    var slots = SlotSet()
    for place in [0, 63, 64, 255] { slots.insert(place) }
    return slots
  }()

  private static let digest: GroupDigest = {
    var digest = GroupDigest()
    digest.add(KeyState(key: key, ballot: ballot, hasBytes: true), key.slot)
    return digest
  }()

  private static let questions: [PeerRequest] =
    [
      .heartbeat(
        HostHeartbeat(
          Hello(
            name: "a", disk: Hosts.disk("a"), process: 11, cluster: Hosts.cluster, version: 3,
            desired: DesiredMembers(names: ["a", "b"]),
            valueCount: nil, misplacedValueCount: 4, synced: [SyncedGroup(group: 255, epoch: 1 << 62)],
            addresses: [HostAddress(name: "b", address: "192.0.2.1:7776")]),
          levels: HostLevels(record: LevelRecord(store: .current, cluster: .current)))),
      .prepareLayout(ballot), .acceptLayout(ballot, changing), .learnLayout(Hosts.layout("a")),
      .learnLayout(drawn),
      .renewLayout(
        VoteRecoveryRequest(ballot: ballot, disk: Hosts.disk("a"), givenUp: [Hosts.disk("b"), Hosts.disk("c")])),
      .held(HeldKeysRequest(version: 1, epoch: 2, group: 3, afterKey: nil, member: Member(4), source: Member(5))),
      .held(HeldKeysRequest(version: 1, epoch: 2, group: 3, afterKey: key, member: Member(4), source: Member(5))),
      .register(
        KeyRequest(
          version: 1, epoch: 2, key: key, request: .accept(ballot, descriptor), source: nil, content: content)),
      .write(order(content: nil, conditions: [], mayBeWritten: false)),
      .write(order(content: content, conditions: Array("If-None-Match: *\r\n".utf8), mayBeWritten: true)),
      .digests(group), .states(group, SlotSet(), behind: nil), .states(group, slots, behind: key), .repair(key),
      .reads([ReadRequest(epoch: 2, key: key), ReadRequest(epoch: .max, key: key)]),
      .registers(
        requests.map { KeyRequest(version: 1, epoch: 2, key: key, request: $0, source: nil, content: content) }),
      .fields([key, key]), .delete([key, key]), .slow(SlownessNote(isPersistent: true, syncMicroseconds: 300)),
      .register(acceptWithoutBytes), .registers([announcement, announcement]),
      .transfer(TransferNote(.kept, key, BlobID(member: Member(2), counter: 7), host: "gpu1")),
      .values([ReadRequest(epoch: 2, key: key), ReadRequest(epoch: .max, key: key)]),
    ] + requests.map { .register(KeyRequest(version: 1, epoch: 2, key: key, request: $0, source: Member(9))) }

  private static var acceptWithoutBytes: KeyRequest {
    var question = KeyRequest(version: 1, epoch: 2, key: key, request: .accept(ballot, descriptor), source: nil)
    question.mayLackBytes = true
    return question
  }

  private static var announcement: KeyRequest {
    var request = KeyRequest(version: 1, epoch: 2, key: key, request: .prepare(ballot), source: nil)
    request.announcedValue = descriptor
    return request
  }

  private static let content = SmallContent(bytes: [1, 2, 3], fields: ValueFields(contentType: "a/b") ?? ValueFields())

  private static func order(content: SmallContent?, conditions: [UInt8], mayBeWritten: Bool) -> WriteCommand {
    WriteCommand(
      epoch: 2, key: key, registerValue: descriptor, source: Member(3), content: content, conditions: conditions,
      mayAlreadyBeApplied: mayBeWritten)
  }

  private static let requests: [RegisterRequest] = [
    .read, .prepare(ballot), .accept(ballot, descriptor), .learn(ballot, descriptor), .purge(ballot),
  ]

  private static let modifiedAt = HTTPDate(secondsSince1970: -1)

  private static let answers: [PeerResponse] = [
    .heartbeat(HostHeartbeat(Hosts.hello("a", wishes: "ab")), nil, [nil]),
    .heartbeat(
      HostHeartbeat(Hosts.hello("a", wishes: "ab")), changing,
      [DiskProgress(bootCount: 1, ballotCounterAtStart: 2, highestUsedCounter: 1 << 62)]),
    .layout(.done, Hosts.disk("a")), .layout(.outbid(ballot), Hosts.disk("a")),
    .layout(.promised(accepted: ballot, changing), Hosts.disk("a")), .acknowledged, .otherLayout(5),
    .held([HeldKey(key: key, ballot: ballot, registerValue: descriptor)], isLast: true),
    .digests(digest), .states([KeyState(key: key, ballot: ballot, hasBytes: false)], isLast: false),
    .reads([.register(.unable, Member(2)), .otherLayout(7), .busy]),
    .source(TransferSource(host: "gpu1", depth: 3)), .backlog(9),
    .values([
      .fetchSeparately, .value(SmallValue(ValueHead(byteCount: 2, checksum: nil, modifiedAt: modifiedAt), [1, 2])),
      .value(
        SmallValue(
          ValueHead(
            byteCount: 0, checksum: ValueChecksum(high: 1, low: 2), modifiedAt: modifiedAt,
            fields: ValueFields(contentType: "a/b") ?? ValueFields()), [])),
    ]),
    .register(.done, Member(2)), .register(.lacksBytes, Member(2)), .register(.unable, Member(2)),
    .register(.outbid(highest: ballot, accepted: .none), Member(2)),
    .register(.promised(AcceptorState(held: nil, floor: ballot)), Member(2)),
    .written(.done(existed: true)), .written(.done(existed: false)), .written(.done(existed: nil)),
    .written(.doneBefore), .written(.idempotencyConflict), .register(.full, Member(2)),
    .written(.ownersFull([Member(2), Member(3)], mayBeWritten: true)),
    .written(.refused(exists: true)), .written(.refused(exists: false)), .written(.notWritten), .written(.unknown),
    .written(.moved(mayBeWritten: true)), .written(.moved(mayBeWritten: false)),
    .register(
      .holds(
        AcceptorState(held: AcceptedValue(ballot: ballot, registerValue: descriptor, hasBytes: false), floor: .none)),
      Member(2)),
  ]

  @Test(arguments: questions) func aQuestionIsReadAsItWasWritten(question: PeerRequest) throws {
    #expect(try PeerRequest(question.bytes) == question)
  }

  @Test(arguments: answers) func anAnswerIsReadAsItWasWritten(answer: PeerResponse) throws {
    #expect(try PeerResponse(answer.bytes) == answer)
  }

  /// What is cut off, or goes on, is no message; and no byte of it makes the reader stumble.
  @Test(arguments: questions) func whatIsNotWholeIsRefused(question: PeerRequest) {
    let bytes = question.bytes
    #expect(throws: ByteReader.Malformed.self) { try PeerRequest(bytes + [0]) }
    for count in stride(from: 0, to: bytes.count, by: max(1, bytes.count / 50)) {
      #expect(throws: ByteReader.Malformed.self) { try PeerRequest(Array(bytes[..<count])) }
    }
  }

  @Test func aLayoutOfManyHostsFitsIntoAMessage() {
    let members = (1...Layout.membersMax).map { number in
      LayoutMember(
        member: Member(UInt16(number)), name: String(repeating: "n", count: 58) + "\(number)",
        disk: DiskID(high: 1, low: UInt64(number)), weight: 65_535, zone: String(repeating: "z", count: 64))
    }
    let list = MemberList(members, copies: 1, rule: .rendezvous)
    let layout = Layout(first: list, of: Hosts.cluster, proposal: .none).changing(to: list, proposal: ballot)
      .reversing(refusing: list.desired, proposal: ballot)
    #expect(layout.predecessors.count == 2)
    #expect(PeerRequest.acceptLayout(ballot, layout).bytes.count <= PeerRequest.writtenBytesMax)
  }

  /// Copies, and the numbers of the members.
  @Test(arguments: [(3, [1, 2]), (0, [1, 2]), (1, [1, 1]), (1, []), (0, [])] as [(UInt8, [UInt16])])
  func aListThatCannotBeIsRefused(copies: UInt8, numbers: [UInt16]) {
    var writer = ByteWriter()
    writer.write(copies)
    writer.write(UInt8(0))
    writer.write(numbers) { writer, number in
      writer.write(number)
      writer.write("host\(number)")
      writer.write(UInt64(0))
      writer.write(UInt64(number))
      writer.write(UInt16(1))
      writer.write(false)
      writer.write(UInt64(0))
      writer.write(UInt32(1))
    }
    #expect(throws: ByteReader.Malformed("a list of members that cannot be")) {
      var reader = ByteReader(writer.bytes)
      _ = try MemberList(reading: &reader)
    }
  }
}

@Suite struct HostileMessageTests {
  /// Counting on from it would overflow.
  @Test(arguments: [UInt64.max, (1 << 62) + 1] as [UInt64]) func aNumberThatNobodyHasCountedToIsRefused(counter: UInt64)
  {
    var writer = ByteWriter()
    writer.write(UInt8(2))
    writer.write(Ballot(counter: counter, member: Member(1)))
    #expect(throws: ByteReader.Malformed.self) { try PeerRequest(writer.bytes) }
  }

  /// It would stand in log lines and on terminals.
  @Test(arguments: ["", "a\nb", "a b", "\u{1b}[31m", String(repeating: "n", count: 65)])
  func aNameThatIsNoHostsIsRefused(name: String) {
    let hello = Hello(name: name, disk: Hosts.disk("a"), desired: DesiredMembers(names: []))
    #expect(throws: ByteReader.Malformed.self) { try PeerRequest(PeerRequest.heartbeat(HostHeartbeat(hello)).bytes) }
    let wish = Hello(name: "a", disk: Hosts.disk("a"), desired: DesiredMembers(names: [name]))
    #expect(throws: ByteReader.Malformed.self) { try PeerRequest(PeerRequest.heartbeat(HostHeartbeat(wish)).bytes) }
  }
}

extension Key {
  fileprivate static var vectors: Key { (try? Key(Array("a key".utf8))) ?? { preconditionFailure("it is a key") }() }
}

private func expectedCause(of text: String) -> Problem.Code {
  text.contains("no answer") ? .waitingForHost : text.hasSuffix(" hosts") ? .waitingForLists : .changeBlocked
}

/// Host d joins a, b and c, with one copy by ranges: groups 64 to 85 move from a to b, 128 to 170 from b to c, and 192 on from c to d.
@Suite struct BlockedMoveTests {
  private let change = Hosts.layout("abc").changing(to: Hosts.list("abcd"), proposal: ballot)

  /// The plan of host a, while these hosts have no room for these groups.
  private func plan(_ layout: Layout, full: [Character: [Int]]) -> LayoutPlan {
    let hellos = "abcd".map { name in
      var hello = Hosts.hello(name, wishes: "abcd", in: layout)
      hello.groupsWithoutSpace = (full[name] ?? []).map { SyncedGroup(group: UInt8($0), epoch: change.version + 1) }
      return hello
    }
    return LayoutPlan(known: layout, ownHeartbeat: hellos[0], heartbeats: hellos, digest: MD5.digest)
  }

  private func moving(after layout: Layout, full: [Character: [Int]]) -> [Int]? {
    plan(layout, full: full).nextLayout(layout, ballot).map { next in
      next.groups.indices.filter { next.groups[$0].phase == .moving }
    }
  }

  private func setBack(_ groups: [Int]) -> Layout {
    change.moving(groups, proposal: ballot).cancelling(groups, proposal: ballot)
  }

  @Test func theGroupsThatWaitForADiskAreSetBack() {
    #expect(moving(after: change.moving([65, 66, 67, 200], proposal: ballot), full: ["b": [67, 65, 66]]) == [200])
  }

  @Test func aGroupWhoseOwnerWasGivenUpIsNotSetBack() {
    let layout = change.moving([65, 200], proposal: ballot).givingUp([Member(3)], proposal: ballot)
    #expect(moving(after: layout, full: ["b": [65], "d": [200]]) == [200])
  }

  @Test func whatFreesAFullHostMovesFirst() {
    #expect(moving(after: setBack([130]), full: ["c": [130]]) == [192, 193, 194, 195])
    #expect(moving(after: setBack([65, 130]), full: ["b": [65], "c": [130]]) == [192, 193, 194, 195])
  }

  @Test func aChangeThatGoesBackIsNotAdvisedToGoBack() {
    let back = change.reversing(refusing: change.next?.desired, proposal: ballot)
    #expect(plan(change, full: [:]).freeSpaceAdvice(change).contains("kvctl layout cancel"))
    #expect(plan(back, full: [:]).freeSpaceAdvice(back) == "delete values, or grow the file system")
  }

  @Test func ifNoOrderHelpsTheHostsAreNamed() throws {
    let layout = setBack([65, 130, 200])
    let full: [Character: [Int]] = ["b": [65], "c": [130], "d": [200]]
    #expect(moving(after: layout, full: full) == nil)
    let progress = try #require(plan(layout, full: full).progress)
    #expect(progress.problem?.code == .moveBlocked && progress.text.contains("no space: b, c, d must get more values"))
    #expect(plan(layout, full: ["b": [65]]).progress?.problem == nil)
  }

  /// After an attempt at group 65 that began with room for 100 bytes and failed at second 0.
  private func shortage(attemptSeconds: Int = 0) -> SpaceShortage {
    var shortage = SpaceShortage()
    shortage.add(
      SyncedGroup(group: 65, epoch: change.version + 1), roomBytes: 100, began: second(-attemptSeconds), at: second(0))
    return shortage
  }

  private func second(_ number: Int) -> Instant { Instant(nanoseconds: Int64(1000 + number) * 1_000_000_000) }

  @Test(arguments: [(0, 60), (10, 200), (900, 3600)])
  func aShortageEndsWithMoreRoomOrAfterAPause(attemptSeconds: Int, pauseSeconds: Int) {
    let ends = [(100, pauseSeconds - 1), (101, 0), (0, pauseSeconds)].map { roomBytes, number in
      var shortage = shortage(attemptSeconds: attemptSeconds)
      return shortage.endIfRetryIsDue(roomBytes: roomBytes, at: second(number)) && shortage.groups.isEmpty
    }
    #expect(ends == [false, true, true])
  }

  @Test func aShortageOutlastsOnlyTheSettingBack() {
    let back = setBack([65])
    let counts = [back, back.moving([65], proposal: ballot), back.reversing(proposal: ballot)].map { layout in
      var shortage = shortage()
      shortage.removeObsoleteGroups(layout, after: change)
      return shortage.groups.count
    }
    #expect(counts == [1, 0, 0])
  }

  @Test func aGreetingKeepsGroupsWithoutRoomApartFromSyncedOnes() throws {
    var hello = Hosts.hello("a", wishes: "ab", synced: [SyncedGroup(group: 1, epoch: 7)])
    hello.groupsWithoutSpace = [SyncedGroup(group: 2, epoch: 7)]
    let request = PeerRequest.heartbeat(HostHeartbeat(hello))
    #expect(try PeerRequest(request.bytes) == request)
  }

  @Test func onlyAnOwnerThatStaysMayLackBytesAndOnlyBesideAMajorityThatHasThem() {
    let view = View(epoch: 1, owners: members(1, 2, 3), nextOwners: members(1, 2, 4))
    #expect(view.mayStayWithoutBytes(Member(1), holders: members(2, 4)))
    #expect(!view.mayStayWithoutBytes(Member(1), holders: members(2, 3)))
    #expect(!view.mayStayWithoutBytes(Member(4), holders: members(1, 2)))
  }

  /// From three copies to two, host a keeps the first and the last third of the groups, and must have all their bytes.
  @Test func aHostThatCannotEvenKeepItsGroupsGetsNoneOfThemAgain() {
    let lists = [3, 2].map { MemberList(Hosts.list("abc").members, copies: $0) }
    let layout = Layout(first: lists[0], of: Hosts.cluster, proposal: .none).changing(to: lists[1], proposal: ballot)
    let back = layout.moving([0], proposal: ballot).cancelling([0], proposal: ballot)
    #expect(moving(after: back, full: ["a": [0]]) == Array(86..<102))
  }
}
