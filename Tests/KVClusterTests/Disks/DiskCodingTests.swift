import KVCore
import TestSupport
import Testing

@testable import KVCluster

@Suite struct DiskCodingTests {
  private let fixture = DiskFixture([[1000, 2000], [3000]], copies: 3, rule: .ranges)

  private func greeting(_ host: String, _ disks: [String]) throws -> HostHeartbeat {
    var hello = try #require(fixture.hellos[host])
    hello.overdueDiskNumbers = [7, 60]
    return HostHeartbeat(hello, disks: disks.compactMap { fixture.hellos[$0] })
  }

  /// The value is read as it was written; so is whatever damaged bytes are taken for.
  private func check<Value: Equatable>(_ value: Value, write: (Value) -> [UInt8], read: ([UInt8]) throws -> Value)
    throws
  {
    let bytes = write(value)
    #expect(try read(bytes) == value)
    #expect(throws: ByteReader.Malformed.self) { try read(bytes.dropLast()) }
    for round in 0..<1000 {
      var (random, damaged) = (SeededGenerator(round: round, 57), bytes)
      damaged[Int.random(in: bytes.indices, using: &random)] = UInt8(random.size(through: 255))
      if random.once(in: 4) { random.spoil(&damaged) }
      if let other = try? read(damaged) { try #require(try read(write(other)) == other) }
    }
  }

  private func written(_ write: (inout ByteWriter) -> Void) -> [UInt8] {
    var writer = ByteWriter()
    write(&writer)
    return writer.bytes
  }

  @Test func votesOfSeveralDisksAreReadAsTheyWereWritten() throws {
    let (key, ballot) = (try Key(text: "a"), Ballot(counter: 7, member: Member(2)))
    let votes: [BatchedDiskRequest.Vote] = [
      .read(ReadRequest(epoch: 1, key: key)), .prepareLayout(ballot), .prepareLayout(ballot),
      .register(KeyRequest(version: 1, epoch: 1, key: key, request: .prepare(ballot), source: nil)),
    ]
    let questions = votes.enumerated().map { BatchedDiskRequest($1, ofDisk: 20 * $0) }
    try check(PeerRequest.disks(questions), write: \.bytes) { try PeerRequest($0) }
    let layoutVotes = zip([LayoutResponse.done, .done, .outbid(ballot)], fixture.hellos.values.map(\.disk).sorted())
    let answers =
      [.absent, .late, .key(.register(.done, Member(3)))] + layoutVotes.map(BatchedDiskResponse.Vote.layout)
    try check(PeerResponse.disks(answers.map { BatchedDiskResponse($0, after: .milliseconds(3)) }), write: \.bytes) {
      try PeerResponse($0)
    }
  }

  @Test func aLayoutIsSentOnceForAllDisks() throws {
    let vote = BatchedDiskRequest.Vote.acceptLayout(Ballot(counter: 7, member: Member(2)), try fixture.roughLayout)
    let question = PeerRequest.disks((0...24).map { BatchedDiskRequest(vote, ofDisk: $0) })
    #expect(question.bytes.count < vote.unbatched.bytes.count + 25 * 3)
    #expect(try PeerRequest(question.bytes) == question)
  }

  @Test func messagesAreReadAsTheyWereWritten() throws {
    let greeting = try greeting("h0", ["h0/1", "h0/2"])
    for question in [PeerRequest.heartbeat(greeting), .sharedDigests(version: 3, of: Member(1), with: Member(2))] {
      try check(question, write: \.bytes) { try PeerRequest($0) }
    }
    for answer in [
      PeerResponse.heartbeat(greeting, nil, [nil, greeting.host.progress]), .sharedDigests(Array(0..<256)),
    ] {
      try check(answer, write: \.bytes) { try PeerResponse($0) }
    }
  }

  @Test func everyListThatIsReadHasOwners() throws {
    try check(try fixture.roughLayout.current) {
      written($0.write)
    } read: { bytes in
      var reader = ByteReader(bytes)
      let list = try MemberList(reading: &reader)
      #expect(Set(list.owners(of: Slot(number: 9))).count == list.copies)
      return list
    }
  }

  @Test func aTableIsReadAsItWasWritten() throws {
    var (table, entry) = (DiskTable(), DiskTable.Entry(.leaving, id: "id"))
    (entry.isGivenUp, entry.path, entry.device, entry.serialNumber) = (true, "/mnt/a", "/dev/sda", "Z1")
    table.entries = [0: .init(.removed), 60: entry]
    try check(table) {
      written($0.write)
    } read: { bytes in
      var reader = ByteReader(bytes)
      return try DiskTable(reading: &reader)
    }
  }

  @Test(arguments: [("h0", "h1/1"), ("h0", "h0"), ("h0/1", "h0/2")])
  func aHostSpeaksOnlyForItsOwnDisks(host: String, disk: String) throws {
    let bytes = PeerRequest.heartbeat(try greeting(host, [disk])).bytes
    #expect(throws: ByteReader.Malformed("the disks of another host")) { try PeerRequest(bytes) }
  }

  @Test func fiftyHostsOf24DisksFitIntoALayout() throws {
    let sizes = Array(repeating: Array(repeating: 1000, count: 24), count: 50)
    let first = try DiskFixture(sizes, copies: 3, rule: .ranges).roughLayout
    let layout = first.changing(to: first.current, proposal: DiskFixture.ballot)
      .reversing(refusing: first.current.desired, proposal: DiskFixture.ballot)
    #expect(written(layout.write).count <= Layout.writtenBytesMax)
    #expect(try PeerRequest(PeerRequest.learnLayout(layout).bytes) == .learnLayout(layout))
  }
}
