import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

@Suite(.locksAgain) struct BallotStoreTests {
  @Test func readsTheRecordItWrites() {
    let record = NodeRecord(bootCount: 12, horizon: 1 << 63)
    #expect(record.text == "kvnode node 1\nboots 12\nhorizon 9223372036854775808\n")
    #expect(NodeRecord(Array(record.text.utf8)) == record)
    let withheld = NodeRecord(bootCount: 1, horizon: 2, isWithheld: true)
    #expect(withheld.text == "kvnode node 1\nboots 1\nhorizon 2\nvotes withheld\n")
    #expect(NodeRecord(Array(withheld.text.utf8)) == withheld)
    let anew = NodeRecord(bootCount: 1, horizon: 2, disk: DiskID(high: 1, low: 0xabc))
    #expect(
      anew.text == "kvnode node 1\nboots 1\nhorizon 2\ndisk 00000000000000010000000000000abc\n")
    #expect(NodeRecord(Array(anew.text.utf8)) == anew)
  }

  /// A copy of the file from before the last votes looks like a disk that was put back; a process that was killed does not.
  @Test func aDiskThatWasRestoredDoesNotCountOn() throws {
    let fixture = try StoreFixture()
    let votes = fixture.store.votes
    try votes.withholdVotes()
    try votes.extendHorizon(1)
    try votes.advanceBootCountIfVoted()
    #expect(votes.record.bootCount == 1)
  }

  @Test func aDiskSaysThatItHasVotedSoThatABackupIsKnownForOne() throws {
    let directory = try TemporaryDirectory()
    let fixture = try StoreFixture(directory)
    let votes = fixture.store.votes
    let key = try Key(text: "a")
    _ = votes.step(.read, key, group: 0, nil, isStaged: false)
    try votes.advanceBootCountIfVoted()
    #expect(votes.record.bootCount == 1)
    let backup = try directory.read("data/node")
    _ = votes.step(.prepare(try votes.ballot(above: .none)), key, group: 0, nil, isStaged: false)
    try votes.advanceBootCountIfVoted()
    try votes.advanceBootCountIfVoted()
    #expect(votes.record.bootCount == 2)
    let told = votes.progress()
    let killed = try directory.read("data/node")
    for (file, isLater) in [(backup, false), (killed, true)] {
      let other = try TemporaryDirectory()
      _ = try StoreFixture(other)
      try other.write(file, to: "data/node")
      #expect(try StoreFixture(other).store.votes.progress().canBeSuccessorOf(told) == isLater)
    }
  }

  @Test func aDiskThatBeginsAnewIsAnotherOneAlsoForLaterProcesses() throws {
    let directory = try TemporaryDirectory()
    let disk = DiskID.random()
    do {
      let store = try StoreFixture(directory).store
      #expect(store.disk != disk)
      try store.votes.withholdVotes()
      try store.votes.resetIdentity(as: disk)
      #expect(store.disk == disk)
    }
    let later = try StoreFixture(directory).store
    #expect(later.disk == disk)
    #expect(!later.votes.record.isWithheld)
    #expect(try LayoutFile.readWithDiskID(inDataDirectory: directory.path + "/data")?.disk == disk)
  }

  /// What a restored disk has promised is not known: it begins above all that it may have promised, and a peer that
  /// remembers it sees that it has come further.
  @Test func aDiskThatWasPutBackComesFurtherThanItWas() throws {
    let fixture = try StoreFixture()
    let votes = fixture.store.votes
    let far = Ballot(counter: Instant.wallMicroseconds + (1 << 40), member: Member(1))
    let remembered = DiskProgress(bootCount: 7, ballotCounterAtStart: 5, highestUsedCounter: far.counter)
    #expect(!votes.progress().canBeSuccessorOf(remembered))
    try votes.withholdVotes()
    #expect(votes.record.isWithheld)
    try votes.skipBallotsAfterRestore(remembered)
    #expect(votes.ignoredRoundCounterMax > far.counter)
    #expect(try votes.ballot(above: .none) > far)
    #expect(!votes.progress().canBeSuccessorOf(remembered))
    try votes.resumeVoting(after: remembered)
    #expect(votes.progress().canBeSuccessorOf(remembered))
    #expect(!votes.record.isWithheld)
  }

  @Test func aFailedSyncStaysOneWhateverIsPassedOver() throws {
    let fixture = try StoreFixture()
    let votes = fixture.store.votes
    votes.syncFailed()
    try votes.skipBallotsAfterRestore(.none)
    #expect(votes.step(.read, try Key(text: "a"), group: 0, nil, isStaged: false) == [.answer(.unable)])
  }

  @Test(
    arguments: [
      "", "\n", "kvnode node 1\nboots 12\nhorizon 5", "kvnode node 2\nboots 12\nhorizon 5\n",
      "kvnode node 1\nboots 12\nhorizon +5\n", "kvnode node 1\nboots 012\nhorizon 5\n",
      "kvnode node 1\nboots 12\nhorizon 9223372036854775809\n", "kvnode node 1\nhorizon 5\nboots 12\n",
      "kvnode node 1\nboots 12\nhorizon 5\n\n", "kvnode node 1\nboots 1\nhorizon 5\nvotes\n",
      "kvnode node 1\nboots -1\nhorizon 5\n",
    ])
  func refusesAnotherRecord(text: String) {
    #expect(NodeRecord(Array(text.utf8)) == nil)
  }

  @Test func refusesADirectoryWhoseRecordCannotBeRead() throws {
    let directory = try TemporaryDirectory()
    _ = try StoreFixture(directory)
    try directory.write(Array("kvnode node 7\n".utf8), to: "data/node")
    let error = #expect(throws: StoreOpenError.self) { _ = try StoreFixture(directory) }
    #expect(
      error?.description
        == "data directory \(directory.path)/data: its file 'node' says 'kvnode node 7\\x0a', which this version did not write"
    )
    #expect(error?.needsAdministrator == true)
  }

  @Test func stampsRise() throws {
    let votes = try StoreFixture().store.votes
    var last = try votes.nextSoleOwnerBallot()
    for _ in 0..<1000 {
      let next = try votes.nextSoleOwnerBallot()
      #expect(next > last)
      last = next
    }
  }

  /// A process that was killed has written no more than the horizon: the next one must be above all that it used.
  @Test(arguments: [false, true])
  func noStampComesTwice(isClosed: Bool) throws {
    let directory = try TemporaryDirectory()
    var last = Ballot.none
    for boot in 1...3 as ClosedRange<UInt64> {
      let fixture = try StoreFixture(directory)
      #expect(fixture.store.votes.record.bootCount == boot)
      let stamp = try fixture.store.votes.nextSoleOwnerBallot()
      #expect(stamp > last)
      last = stamp
      if isClosed { try fixture.store.close() }
    }
  }

  @Test func whatIsClosedGoesOnWhereItWas() throws {
    let directory = try TemporaryDirectory()
    let fixture = try StoreFixture(directory)
    let stamp = try fixture.store.votes.nextSoleOwnerBallot()
    try fixture.store.close()
    #expect(try directory.read("data/node") == Array("kvnode node 1\nboots 1\nhorizon \(stamp.counter)\n".utf8))
  }

  /// Nothing is written without need, least of all by an idle node.
  @Test func theHorizonIsRaisedOnlyNearIt() throws {
    let votes = try StoreFixture().store.votes
    let record = votes.record
    try votes.raiseHorizonIfNear()
    _ = try votes.nextSoleOwnerBallot()
    try votes.raiseHorizonIfNear()
    #expect(votes.record == record)
  }

  @Test func aValueBearsItsStamp() async throws {
    let fixture = try StoreFixture()
    let key = try Key(text: "hashme")
    let before = try fixture.store.votes.nextSoleOwnerBallot()
    let stored = try await fixture.put(key, [1])
    let after = try fixture.store.votes.nextSoleOwnerBallot()
    #expect(before < stored.ballot && stored.ballot < after)
    #expect(stored.blob == BlobID(member: stored.ballot.member, counter: stored.ballot.counter))
    guard let value = try fixture.store.files.open(key) else { return #expect(Bool(false), "the value is gone") }
    let recorded = value.attribute
    #expect(recorded == stored)
  }
}

@Suite struct DeletionFileTests {
  private let fixture: StoreFixture
  private let key: Key

  init() async throws {
    fixture = try StoreFixture()
    key = try Key(text: "hashme")
    try await fixture.put(key, [])
    let file = try File(writingPath: fixture.directory.path + "/data/values/12/hashme")
    let deletion = ValueAttribute(
      valueBytes: 0, committedAtNanoseconds: 1, checksum: ValueChecksum(high: 1, low: 2),
      blob: BlobID(member: Member(1), counter: 2), ballot: Ballot(counter: 3, member: Member(1)), isDeletion: true)
    try file.setAttribute(ValueAttribute.name, deletion.encoded)
  }

  @Test func readersFindNothing() throws {
    #expect(try fixture.get(key) == nil)
    let isCached =
      switch fixture.store.files.openCached(key) {
      case .some: true
      case .none: false
      }
    #expect(!isCached)
  }

  @Test func itIsCountedAndListedAsNothing() async throws {
    for shard in ValuePath.shards.indices { try fixture.store.indexer.count(shard: shard) }
    #expect(fixture.store.usage.total.count == StoreUsage.Count(values: 0, bytes: 0))
    let store = fixture.store
    try await withTaskExecutorPreference(Wire.executor) { try await store.indexer.build() }
    #expect(try fixture.store.indexPage(ListRequest(prefix: [])) { _ in true }.entries == [])
    var stranded = StrandedValueCounts()
    try stranded.add(shard: 0x12, of: fixture.store.dataDirectory.values) { _ in "node2" }
    #expect(stranded.total == 0)
  }

  @Test func aCheckPassesIt() async throws {
    let scrub = try Scrub(dataDirectory: fixture.directory.path + "/data", repairs: false)
    var events = 0
    let summary = try await scrub.run { _ in events += 1 }
    #expect((events, summary.values, summary.strays) == (0, 0, 0))
  }

  @Test func aValueTakesItsPlaceAndIsNew() async throws {
    var value = try fixture.store.writer.stage(key, byteCount: nil)
    try value.append([7])
    #expect(try await value.commit(if: WriteCondition(Preconditions(), for: .put)).created == true)
    #expect(try fixture.get(key) == [7])
  }
}
