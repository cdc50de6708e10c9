import KVCore
import KVHTTP
import KVLinux
import TestSupport
import Testing

@testable import KVCluster
@testable import KVStore

/// Every file of a store, and every entry of its index, reads back at its limits and with multi-byte text.
@Suite struct FileRoundTripTests {
  private static let rounds = 0..<Rounds.count(8)

  private func longestName(_ number: Int) -> String {
    String("\(String(repeating: "n", count: NodeName.bytesMax))\(number)".suffix(NodeName.bytesMax))
  }

  private func memberList(count: Int, _ random: inout SeededGenerator) -> MemberList {
    let members = (1...count).map {
      LayoutMember(
        member: Member(UInt16($0)), name: longestName($0), disk: DiskID(high: random.next(), low: random.next()))
    }
    return MemberList(members, copies: 1)
  }

  @Test func theLayoutAndTheFormerListsOfTheLargestCluster() throws {
    var random = SeededGenerator(round: 0, 0x1a70)
    let directory = try TemporaryDirectory()
    let root = try Directory(path: directory.path)
    let list = memberList(count: Layout.membersMax, &random)
    let layout = Layout(first: list, proposal: random.extremeBallot())
    let address = try PeerAddress(
      parsing: Array(repeating: longestName(0).dropFirst(2), count: 4).joined(separator: "."))
    var contents = LayoutFile.Contents(
      addresses: (0..<LayoutFile.hostsMax).map { Peer(name: longestName($0), address: address) })
    contents.record = LayoutAcceptor.Record(accepted: random.extremeBallot(), layout: layout, known: layout)
    try LayoutFile.write(contents, in: root)
    let former = FormerListsFile(Array(repeating: list, count: FormerListsFile.countMax), upTo: layout)
    try former.write(in: root)
    let isLayoutEqual = try LayoutFile.read(in: root, directory.path) == contents
    let isFormerEqual = FormerListsFile(in: root) == former
    #expect(isLayoutEqual)
    #expect(isFormerEqual)
  }

  @Test(arguments: 0..<Rounds.count(2)) func theTableOfDisks(round: Int) async throws {
    var (random, table) = (SeededGenerator(round: round, 0xd15c), DiskTable())
    let fixture = try StoreFixture(durability: .relaxed)
    for number in MemberName.diskNumbers {
      var entry = DiskTable.Entry(.leaving, id: StoreIdentifier.random().description)
      (entry.path, entry.device) = (random.text(byteCount: 4096), random.text(byteCount: 4096))
      entry.serialNumber = random.text(byteCount: 4096)
      table.entries[number] = entry
    }
    // A node cannot start without the table, so a description that is too long is cut.
    var overlong = table
    overlong.entries[1]?.serialNumber += "\u{20D0}"
    try await fixture.store.save(overlong)
    let isEqual = try DiskFiles.table(in: fixture.store.dataDirectory.root) == table
    #expect(isEqual)
  }

  @Test func theCopyOfTheSettingsWithTheMostAccessKeys() throws {
    var (random, settings, file) = (SeededGenerator(round: 0, 0xc0b1), SharedSettings(), SettingsCopyFile())
    let tokens = (0..<2 * TokenList.countMax).map {
      Token(name: longestName($0), digest: random.checksum().bytes + random.checksum().bytes, grants: .all)
    }
    settings.tokens = TokenList(Array(tokens.prefix(TokenList.countMax)))
    for token in tokens { file.accessKeyUses.note(token, atSeconds: random.extreme(in: 0...Int(UInt32.max))) }
    let author = AdministrativeChange.Author(tokenName: longestName(0), address: "2001:db8::1", host: longestName(1))
    file.version = SettingsVersion(settings, SettingsStamp.none.nextAfterRestore(nonce: .max))
      .recording(since: .none, by: author, at: HTTPDate(secondsSince1970: 1 << 32))
    let directory = try TemporaryDirectory()
    try file.write(in: Directory(path: directory.path))
    let isEqual = try SettingsCopyFile(in: Directory(path: directory.path)) == file
    #expect(isEqual)
  }

  @Test(arguments: rounds) func theSmallFilesOfAStore(round: Int) throws {
    var random = SeededGenerator(round: round, 0x70de)
    let counter: UInt64 = random.extreme(in: 0...1 << 62)
    let node = NodeRecord(
      bootCount: counter, horizon: counter, isWithheld: true, disk: DiskID(high: random.next(), low: random.next()))
    #expect(NodeRecord(Array(node.text.utf8.prefix(NodeRecord.bytesMax))) == node)
    let progress = StoreProgress(
      bootCount: counter, highestBallotCounter: counter, createdAtNanoseconds: counter, isClosed: random.once(in: 2))
    #expect(StoreProgress(Array(progress.text.utf8.prefix(StoreProgress.bytesMax))) == progress)

    let keys = try (0..<20).map { _ in try random.extremeKey() }
    #expect(PercentLines.decode(PercentLines.encode(keys.map(\.bytes))) == keys.map(\.bytes))
    var report = PartsReport(begunAt: .now)
    report.gaps = keys.map { PartsReport.Gap(key: $0, offset: Int(counter)) }
    #expect(try PartsReport(parsing: report.encoded) == report)
  }

  private func readBack<Record: IndexRecord>(_ record: Record, name: [UInt8] = []) throws -> Record {
    var writer = ByteWriter()
    record.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    return try Record(named: name, reading: &reader)
  }

  @Test(arguments: rounds) func theEntriesOfTheIndex(round: Int) throws {
    var random = SeededGenerator(round: round, 0x1dec)
    let (key, byteCount) = (try random.extremeKey(), random.extreme(in: 0...Int.max))
    let listed = ListedValue(
      key: key.bytes, byteCount: byteCount, checksum: random.checksum(),
      modifiedAt: HTTPDate(secondsSince1970: 1 << 32),
      contentType: random.text(scalarCount: ValueFields.contentTypeBytesMax), tag: random.text(byteCount: 255),
      versionRecord: random.longestVersionRecord())
    #expect(IndexEntry.decode(IndexEntry.name(key.bytes), IndexEntry.encode(listed)) == listed)

    let state = KeyState(key: key, ballot: random.extremeBallot(), hasBytes: true)
    let record = KeyRecord(state: state, isDeletion: false, valueBytes: byteCount, savedBytes: byteCount / 2)
    #expect(try readBack(record, name: KeyRecord.name(key, key.slot)) == record)
    var slot = SlotRecord()
    slot.add(record, sign: 1)
    #expect(try readBack(slot) == slot)
    let group = GroupRecord(comparedAtNanoseconds: .max, packedAtNanoseconds: .min, misplaced: slot.count)
    #expect(try readBack(group) == group)
    let charge = Charge(key: key.bytes, bytes: byteCount)
    #expect(try readBack(charge) == charge)
  }

  @Test(arguments: rounds) func theTrailerOfACachedValue(round: Int) throws {
    var random = SeededGenerator(round: round, 0xcac4)
    let value = RegisterValue(
      blob: BlobID(member: Member(.max), counter: .max), kind: .value, valueBytes: 0, committedAtNanoseconds: .max,
      checksum: random.checksum(), versionRecord: random.longestVersionRecord())
    let trailer = CacheTrailer(key: try random.extremeKey(), registerValue: value, fields: try random.largestFields())
    let directory = try TemporaryDirectory()
    let root = try Directory(path: directory.path)
    try root.replaceFile("0-1", by: "new", trailer.encoded)
    #expect(CacheTrailer.read("0-1", in: root)?.encoded == trailer.encoded)
  }
}
