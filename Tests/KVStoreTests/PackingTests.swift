import Glibc
import KVCluster
import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVStore

@Suite(.locksAgain, .ownExecutor) struct PackingTests {
  private let fixture: StoreFixture
  private let key: Key
  private let dataPath: String
  private var path: String { "\(dataPath)/values/12/hashme" }

  init() throws {
    (fixture, key) = (try StoreFixture(durability: .relaxed), try Key(text: "hashme"))
    dataPath = fixture.directory.path + "/data"
  }

  /// Random pieces, each four times: no two frames are alike.
  private func text(_ byteCount: Int, pieceBytes: Int = 1000) -> [UInt8] {
    var generator = SeededGenerator(seed: 42)
    var bytes: [UInt8] = []
    while bytes.count < byteCount {
      let piece = Payload(byteCount: pieceBytes, &generator).bytes
      bytes += piece + piece + piece + piece
    }
    return Array(bytes.prefix(byteCount))
  }

  /// `meanwhile` is called once, when the value is open and its new file has not taken its place.
  @discardableResult
  private func run(
    _ goal: PackingSelection.Goal = .pack(storedBeforeNanoseconds: .max), leaving reserve: DiskAmount = .bytes(0),
    damaged: Int = 0, meanwhile: (() -> Void)? = nil
  ) async throws -> PackingSummary {
    var meanwhile = meanwhile
    let progress = PackingProgress { _ in meanwhile.take()?() }
    var packer = try Packer(PackingSelection(dataDirectory: dataPath, goal), leaving: reserve, progress)
    let summary = await packer.run()
    #expect((progress.damagedCount, progress.failedCount) == (damaged, 0))
    #expect(try fixture.directory.files(in: "data/packing") == [])
    return summary
  }

  private func format() throws -> String { String(decoding: try fixture.directory.read("data/format"), as: UTF8.self) }

  private func write(_ byte: UInt8, at offset: Int) throws {
    try [byte].withBytes { try File(writingPath: path).write($0, at: offset) }
  }

  @Test(arguments: [4097, 1 << 20 - 1, 1 << 20, 1 << 20 + 1, 3 << 20 + 17])
  func everyRangeIsReadAsItWasStored(byteCount: Int) async throws {
    let bytes = text(byteCount)
    try await fixture.put(key, bytes)
    let (head, held) = (try fixture.store.files.open(key)?.head, try await fixture.store.records.acceptedValue(key))
    #expect(try await run().values == 1)
    #expect(try fixture.store.files.open(key)?.head == head)
    #expect(try await fixture.store.records.acceptedValue(key) == held)
    let label = try fixture.store.files.open(key)?.compressionLabel
    #expect(label != nil)
    let reader = DecompressingReader(label)
    let opened = try File(path: path)
    var generator = SeededGenerator(seed: UInt64(byteCount))
    for _ in 0..<20 {
      let start = Int.random(in: 0..<byteCount, using: &generator)
      let offsets = start..<Int.random(in: start...byteCount, using: &generator)
      let found = Checksum.of(try reader.bytes(opened, offsets))
      #expect(found == Checksum.of(Array(bytes[offsets])))
    }
    #expect(try format() == "kvnode 2\n")
    #expect(try await run(.unpack).values == 1)
    #expect(Checksum.of(try fixture.directory.read("data/values/12/hashme")) == Checksum.of(bytes))
    #expect(try format() == "kvnode 2\n")
  }

  @Test func noFlippedByteAndNoShorterFileGivesOtherBytes() async throws {
    let bytes = Array(String(repeating: "a line of a log\n", count: 400).utf8)
    try await fixture.put(key, bytes)
    try await run()
    let packed = try fixture.directory.read("data/values/12/hashme")
    for offset in packed.indices {
      try write(~packed[offset], at: offset)
      #expect(throws: StoreError.self, "byte \(offset)") { try fixture.get(key) }
      try write(packed[offset], at: offset)
    }
    for length in packed.indices.reversed() {
      try File(writingPath: path).truncate(byteCount: length)
      #expect(throws: StoreError.self) { try fixture.get(key) }
      #expect(try await fixture.store.records.acceptedValue(key)?.hasBytes == false)
    }
  }

  @Test func aPackedFileThatIsStoredAsAValueIsNotUnpacked() async throws {
    try await fixture.put(key, text(20_000))
    try await run()
    let packed = try fixture.directory.read("data/values/12/hashme")
    try await fixture.put(key, packed)
    #expect(try fixture.get(key) == packed)
  }

  @Test func aPackedFileWithoutAttributesIsStillItsValue() async throws {
    let stored = try await fixture.put(key, text(20_000))
    try await run()
    try File(writingPath: path).removeAttribute(ValueAttribute.name)
    #expect(try fixture.get(key) == text(20_000))
    let held = try #require(try await fixture.store.records.acceptedValue(key))
    #expect(held.hasBytes && held.registerValue.checksum == stored.checksum && held.registerValue.valueBytes == 20_000)
  }

  @Test func aValueThatIsDeletedMeanwhileStaysDeleted() async throws {
    try await fixture.put(key, text(20_000))
    #expect(try await run { unlink(path) }.changed == 1)
    #expect(try fixture.get(key) == nil)
  }

  @Test func aValueThatIsReplacedMeanwhileStaysTheNewOne() async throws {
    try await fixture.put(key, text(20_000))
    try fixture.directory.write([1, 2, 3], to: "data/next")
    #expect(try await run { rename("\(dataPath)/next", path) }.changed == 1)
    #expect(try fixture.get(key) == [1, 2, 3])
  }

  @Test func aVoteThatIsRecordedMeanwhileIsKept() async throws {
    var attribute = try await fixture.put(key, text(20_000))
    attribute.ballot = Ballot(counter: attribute.ballot.counter + 1, member: Member(7))
    let encoded = attribute.encoded
    #expect(try await run { try? File(writingPath: path).setAttribute(ValueAttribute.name, encoded) }.values == 1)
    #expect(try fixture.store.files.open(key)?.attribute == attribute)
  }

  @Test func aDamagedValueIsNotPacked() async throws {
    try await fixture.put(key, text(20_000))
    try write(~text(20_000)[5], at: 5)
    #expect(try await run(damaged: 1).values == 0)
    #expect(try format() == "kvnode 1\n")
  }

  @Test func whatDoesNotPayIsNewIsLinkedOrHasNoRoomStaysPlain() async throws {
    try await fixture.put(key, text(20_000, pieceBytes: 20_000))
    #expect(try await run() == PackingSummary(incompressible: 1))
    try await fixture.put(key, text(20_000))
    #expect(try await run(.pack(storedBeforeNanoseconds: 1)) == PackingSummary())
    #expect(try await run(leaving: .bytes(1 << 60)) == PackingSummary(withoutSpace: 1))
    #expect(link(path, "\(dataPath)/backup") == 0)
    #expect(try await run() == PackingSummary())
  }

  @Test func countsGoByPlainBytes() async throws {
    try await fixture.put(key, text(20_000))
    let savedBytes = 20_000 - (try await run().packedBytes)
    try fixture.store.indexer.count(shard: 0x12)
    #expect(fixture.store.usage.total.count == StoreUsage.Count(values: 1, bytes: 20_000, savedBytes: savedBytes))
    try await fixture.put(key, [1])
    #expect(fixture.store.usage.total.count == StoreUsage.Count(values: 1, bytes: 1))
  }

  @Test func aPackedValueThatWasSetAsideIsTakenBack() async throws {
    let stored = try await fixture.put(key, text(20_000))
    try await run()
    #expect(try fixture.store.groupFiles.setAside(group: 0x12) { _ in true } == 1)
    #expect(try await fixture.store.blobs.restageFromAside(RegisterValue(stored), of: key))
    #expect(try fixture.store.blobs.open(stored.blob, of: key)?.bytes(0..<20_000) == text(20_000))
  }

  @Test func aPackedValueStaysAsideIfTheFormatForbidsIt() async throws {
    let stored = RegisterValue(try await fixture.put(key, text(20_000)))
    try await run()
    #expect(try fixture.store.groupFiles.setAside(group: 0x12) { _ in true } == 1)
    try fixture.directory.write(Array("kvnode 1\n".utf8), to: "data/format")
    #expect(try await !fixture.store.blobs.restageFromAside(stored, of: key))
  }
}
