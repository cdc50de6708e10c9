import Glibc
import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVStore

@Suite(.locksAgain) struct StoreMemoryTests {
  private let directory: TemporaryDirectory
  private var dataPath: String { "\(directory.path)/data" }
  private var statePath: String { "\(directory.path)/state" }
  private var marker: String { "\(statePath)/store" }

  init() throws { directory = try TemporaryDirectory() }

  /// Opens the store as a start of the node does, and closes it; says why not where that is refused.
  private func open(_ name: String = "data") -> String? {
    do {
      _ = try Store(
        path: "\(directory.path)/\(name)", durability: .relaxed, minimumFree: .bytes(0), stateDirectory: statePath)
      return nil
    } catch {
      return "\(error)"
    }
  }

  private func move(_ name: String, to newName: String) throws {
    try Process.rename("\(directory.path)/\(name)", to: "\(directory.path)/\(newName)")
  }

  private func text(_ name: String) throws -> String { String(decoding: try directory.read(name), as: UTF8.self) }

  @Test func aNewStoreGetsAnIdentifierThatItKeeps() throws {
    #expect(open() == nil)
    let identifier = try text("data/id")
    #expect(identifier.wholeMatch(of: /[0-9a-f]{32}\n/) != nil)
    #expect(try text("state/store") == "\(identifier.dropLast()) \(dataPath)\n")
    #expect(open() == nil)
    #expect(try text("data/id") == identifier)
    #expect(open("other") == nil)
    #expect(try text("other/id") != identifier)
  }

  @Test func anEmptyDirectoryInPlaceOfAStoreIsRefusedUntilTheMarkerIsRemoved() throws {
    #expect(open() == nil)
    let identifier = try text("data/id").dropLast()
    try move("data", to: "unmounted")
    _ = try Directory(path: dataPath, making: true)
    let refusal =
      "data directory \(dataPath): holds no store, but had the store \(identifier): mount its disk, or remove \(marker)"
      + " to begin an empty one"
    #expect(open() == refusal)
    // Nothing was made, so that it is refused the next time too.
    #expect(try Directory(path: dataPath).names() == [])
    #expect(open() == refusal)
    try Process.remove(marker)
    #expect(open() == nil)
  }

  @Test func anotherStoreInPlaceOfAStoreIsRefused() throws {
    #expect(open() == nil)
    let known = try text("data/id").dropLast()
    try move("data", to: "first")
    _ = try Directory(path: "\(directory.path)/data", making: true)
    try directory.write(Array("kvnode 1\n".utf8), to: "data/format")
    #expect(open()?.contains("holds the store without an id, but had the store \(known)") == true)
    try directory.write(Array("0123456789abcdef0123456789abcdef\n".utf8), to: "data/id")
    #expect(
      open()
        == "data directory \(dataPath): holds the store 0123456789abcdef0123456789abcdef, but had the store \(known):"
        + " mount the right disk, or remove \(marker) to serve this one")
    try move("data", to: "second")
    try move("first", to: "data")
    #expect(open() == nil)
  }

  @Test func aStoreFromBeforeGetsAnIdentifierAndIsRemembered() throws {
    _ = try Directory(path: "\(directory.path)/data", making: true)
    try directory.write(Array("kvnode 1\n".utf8), to: "data/format")
    #expect(open() == nil)
    #expect(try text("state/store") == "\(try text("data/id").dropLast()) \(dataPath)\n")
  }

  private func isOlder(_ refusal: String?) -> Bool { refusal?.contains("holds an older state of its store") == true }

  @Test func anEarlierStartIsRefusedUntilTheMarkerIsRemoved() throws {
    #expect(open() == nil)
    let earlier = try directory.read("data/node")
    #expect(open() == nil)
    #expect(open() == nil)
    try directory.write(earlier, to: "data/node")
    #expect(isOlder(open()))
    #expect(isOlder(open()))
    try Process.remove(marker)
    #expect(open() == nil)
    #expect(open() == nil)
  }

  /// A node on its own counts only its starts, and may run for years.
  @Test(arguments: [false, true]) func anEarlierStateOfTheSameProcessIsRefused(isClosed: Bool) throws {
    let earlier: [UInt8]
    do {
      let store = try Store(path: dataPath, durability: .relaxed, minimumFree: .bytes(0), stateDirectory: statePath)
      earlier = try directory.read("data/node")
      if isClosed {
        try store.close()
      } else {
        try store.votes.extendHorizon(store.votes.record.horizon + 1)
        try store.votes.rememberProgress()
      }
    }
    let last = try directory.read("data/node")
    try directory.write(earlier, to: "data/node")
    #expect(isOlder(open()))
    try directory.write(last, to: "data/node")
    #expect(open() == nil)
  }

  @Test func aStoreThatWasLeftBehindInAnotherDirectoryIsRefused() throws {
    #expect(open() == nil)
    _ = try Directory(path: "\(directory.path)/other", making: true)
    for name in ["id", "format", "node"] {
      try directory.write(try directory.read("data/\(name)"), to: "other/\(name)")
    }
    #expect(open("other") == nil)
    #expect(isOlder(open()))
  }

  /// Earlier releases write no progress, neither before an upgrade nor after a downgrade.
  @Test func startsThatWereNotRememberedAreNoAlarm() throws {
    #expect(open() == nil)
    _ = try Store(path: dataPath, durability: .relaxed, minimumFree: .bytes(0))
    #expect(open() == nil)
    try Process.remove("\(statePath)/progress")
    #expect(open() == nil)
  }

  @Test func progressThatCannotBeWrittenStopsNothing() throws {
    _ = try Directory(path: statePath, making: true).makeDirectory("progress.new")
    #expect(open() == nil)
    #expect(open() == nil)
  }

  @Test(arguments: ["", "kvnode progress 2\nboots 1\nused 0\ncreated 0\n", "kvnode progress 1\nboots 1\nused 0\n"])
  func progressThatCannotBeReadIsRefused(content: String) throws {
    #expect(open() == nil)
    try directory.write(Array(content.utf8), to: "state/progress")
    #expect(open()?.hasPrefix("\(statePath)/progress: says '") == true)
  }

  @Test func anotherDataDirectoryIsRememberedInstead() throws {
    #expect(open() == nil)
    #expect(open("other") == nil)
    #expect(try text("state/store").hasSuffix(" \(directory.path)/other\n"))
  }

  @Test(arguments: [
    "", "\n", "0123456789abcdef0123456789abcdef\n", "xyz /data\n", "0123456789ABCDEF0123456789ABCDEF /data\n",
  ])
  func aMarkerThatCannotBeReadIsRefused(content: String) throws {
    _ = try Directory(path: "\(directory.path)/state", making: true)
    try directory.write(Array(content.utf8), to: "state/store")
    #expect(open()?.hasPrefix("\(marker): says '") == true)
    #expect(open()?.hasSuffix("remove it to serve whichever store is there") == true)
  }

  @Test(arguments: ["", "0123", "0123456789abcdef0123456789abcdef", "0123456789abcdef0123456789abcdeg\n"])
  func anIdentifierThatIsNoneIsRefused(content: String) throws {
    #expect(open() == nil)
    try directory.write(Array(content.utf8), to: "data/id")
    #expect(open()?.contains("its file 'id' says '") == true)
  }
}
