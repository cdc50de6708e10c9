import KVCluster
import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVStore

/// The parts of a store, each with only those that it uses.
@Suite struct StorePartsTests {
  private let directory: TemporaryDirectory
  private let data: DataDirectory
  private let features: StoreFeatures
  private let files: ValueFiles

  init() throws {
    directory = try TemporaryDirectory()
    data = try DataDirectory.open(path: directory.path + "/data")
    features = try StoreFeatures(data)
    files = ValueFiles(
      data, Syncs(.relaxed, isOrdered: false, threads: nil), ValueFileCache(openCountMax: 1), threads: nil)
  }

  private func copyIn(_ key: Key) async throws {
    let place = try await files.makePlace(of: key)
    let file = try place.directory.createFile(place.path.fileName)
    try key.bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
  }

  @Test func aLongKeysDirectoriesStayUntilTheyAreEmpty() async throws {
    let key = try Key(text: String(repeating: "k", count: 600))
    let path = ValuePath(key: key, slot: key.slot)
    try await copyIn(key)
    try files.pruneDirectories(of: path)
    #expect(try files.walkKeys(of: key.slot.group) { _ in true } == [key])
    _ = try files.openPlace(of: key)?.directory.removeFile(path.fileName)
    try files.pruneDirectories(of: path)
    let hasFiles = try data.values.hasFiles(of: key.slot.group)
    #expect(!hasFiles)
  }

  @Test func inodesAreReservedOnlyForCopiesOrVersions() throws {
    let reserve = Reserve(data, features, ValueCache(), minimumFree: .bytes(100))
    var space = try data.values.space()
    (space.freeBytes, space.totalInodes, space.freeInodes) = (250, 1600, 99)
    #expect(reserve.availableBytes(in: space) == 150)
    features.isReplicated = true
    #expect(reserve.availableBytes(in: space) == 0)
    features.isReplicated = false
    try features.allowVersions()
    #expect(reserve.availableBytes(in: space) == 0)
  }

  @Test(arguments: [false, true]) func aFileThatIsCopiedInLosesOnlyAmongCopies(hasCopies: Bool) async throws {
    features.isReplicated = hasCopies
    let records = KeyRecords(files, features, ValueIndex(in: data.root, path: directory.path), OwnershipFence())
    let key = try Key(text: "by-hand")
    try await copyIn(key)
    let held = try #require(try await records.acceptedValue(key))
    #expect(held.registerValue.checksum == Checksum.of(key.bytes))
    #expect((held.ballot.counter < Instant.wallMicroseconds / 2) == hasCopies)
  }

  @Test(arguments: [false, true]) func aVanishedFileIsALossOnlyWithoutCopies(hasCopies: Bool) throws {
    features.isReplicated = hasCopies
    let vanished = VanishedValues(data, features, path: directory.path)
    vanished.add(try Key(text: "gone"))
    #expect(vanished.record())
    let afterRestart = VanishedValues(data, features, path: directory.path)
    #expect(afterRestart.record())
    #expect((afterRestart.problem == nil) == hasCopies)
  }
}
