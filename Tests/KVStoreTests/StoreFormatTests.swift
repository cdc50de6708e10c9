import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVStore

@Suite struct StoreFormatTests {
  @Test(arguments: ["kvnode 1\n", "kvnode 2\n", "kvnode 3\nlevel 16\n", "kvnode 1\nlevel 17\ncluster level 16\n"])
  func aFormatIsWrittenAsItWasRead(text: String) {
    #expect(StoreFormat(parsing: Array(text.utf8))?.bytes == Array(text.utf8))
  }

  @Test(arguments: [
    "", "kvnode 1", "kvnode 4\n", "kvnode 01\n", "kvnode 1\r\n", "level 16\nkvnode 1\n", "kvnode 1\nlevel 0\n",
    "kvnode 1\nlevel 16\nlevel 16\n", "kvnode 1\ncluster level 16\n", "kvnode 1\nlevel 16\nother\n",
  ])
  func anyOtherTextIsRefused(text: String) { #expect(StoreFormat(parsing: Array(text.utf8)) == nil) }

  @Test func levelsAndKindsOfFilesAreRaisedIndependentlyAndNeverLowered() throws {
    let directory = try TemporaryDirectory()
    let path = "\(directory.path)/data"
    let features = try StoreFeatures(DataDirectory.open(path: path))
    func format() throws -> String { String(decoding: try directory.read("data/format"), as: UTF8.self) }
    try features.record(LevelRecord(store: ProtocolLevel(16)))
    try PackingDirectory(path: path, reserve: .bytes(0)).raiseFormat()
    #expect(try format() == "kvnode 2\nlevel 16\n")
    try features.record(LevelRecord(cluster: ProtocolLevel(16)))
    #expect(try format() == "kvnode 2\nlevel 16\ncluster level 16\n")
    try features.allowVersions()
    try features.record(LevelRecord())
    #expect(try format() == "kvnode 3\nlevel 16\ncluster level 16\n")
  }

  @Test func theLevelWaitsForARunningCompression() throws {
    let directory = try TemporaryDirectory()
    let (path, levels) = ("\(directory.path)/data", LevelRecord(store: .current))
    let features = try StoreFeatures(DataDirectory.open(path: path))
    let packing = try PackingDirectory(path: path, reserve: .bytes(0))
    #expect(throws: SystemError.locked) { try features.record(levels) }
    #expect(features.levels == LevelRecord())
    _ = consume packing
    try features.record(levels)
    #expect(features.levels == levels)
  }

  @Test func aStoreOfALaterLevelIsRefused() throws {
    let directory = try TemporaryDirectory()
    let (path, later) = ("\(directory.path)/data", ProtocolLevel.current.number + 1)
    _ = try DataDirectory.open(path: path)
    try directory.write(Array("kvnode 1\nlevel \(later)\n".utf8), to: "data/format")
    let error = #expect(throws: StoreOpenError.self) { _ = try DataDirectory.open(path: path) }
    #expect(error?.description.contains("a later release (level \(later)) has upgraded it") == true)
    #expect(error?.needsAdministrator == true)
  }
}
