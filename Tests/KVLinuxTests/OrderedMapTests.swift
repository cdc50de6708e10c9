import Testing
import TestSupport

@testable import KVLinux

@Suite struct OrderedMapTests {
  private let temporary: TemporaryDirectory

  init() throws { temporary = try TemporaryDirectory() }

  /// The environment of a map that cannot be opened must be closed once: a second time ends the process.
  @Test func whatCannotBeOpenedIsAnError() throws {
    _ = try Directory(path: temporary.path).makeDirectory(OrderedMap.fileName)
    for _ in 0..<100 {
      #expect(throws: SystemError(call: "mdb_env_open", code: 21)) {
        _ = try OrderedMap(directory: temporary.path, initialBytes: 1 << 20, tablesMax: 1)
      }
    }
  }

  /// What is written through a mapping must not lie on a disk, which may be full; nor may what an older version left.
  @Test func onlyTheMapIsKeptOnTheDisk() throws {
    let directory = try Directory(path: temporary.path)
    _ = try directory.createFile("lock.mdb")
    let map = try OrderedMap(directory: temporary.path, initialBytes: 1 << 20, tablesMax: 1)
    _ = try map.table("one")
    let names = try directory.names()
    #expect(names == [OrderedMap.fileName])
  }

  @Test func growsBeyondItsFirstMapping() throws {
    let map = try OrderedMap(directory: temporary.path, initialBytes: 1 << 20, tablesMax: 1)
    let (table, value) = (try map.table("t"), [UInt8](repeating: 7, count: 64 << 10))
    for number in UInt8(0)..<100 {
      try map.withWriteTransaction { change throws(SystemError) in try change.put([number], value, in: table) }
    }
    #expect(try map.withReadTransaction { look throws(SystemError) in try look.value(of: [0], in: table) } == value)
  }
}
