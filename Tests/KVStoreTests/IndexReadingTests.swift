import Glibc
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

@Suite struct IndexReadingTests {
  private let fixture: StoreFixture
  private let values: String

  init() throws {
    fixture = try StoreFixture(durability: .relaxed)
    values = "\(fixture.directory.path)/data/values"
  }

  private func build() async throws {
    try await withTaskExecutorPreference(Wire.executor) { try await fixture.store.indexer.build() }
  }

  private func listed() throws -> [String] {
    try fixture.store.indexPage(ListRequest(prefix: [])) { _ in true }.entries.map { entry in
      String(decoding: entry.name, as: UTF8.self)
    }
  }

  /// A link is what a node refuses to open also where it belongs to root, whom permissions do not bind.
  @Test func aFileThatCannotBeReadKeepsNoOtherFromBeingListed() async throws {
    for key in ["a", "hashme", "z"] { try await fixture.put(Key(text: key), [1]) }
    #expect(unlink("\(values)/12/hashme") == 0)
    #expect(symlink("hashme", "\(values)/12/hashme") == 0)
    try await build()
    #expect(try listed() == ["a", "z"])
    let found = fixture.store.index.unreadable
    #expect(found.named.map(\.path) == [["values", "12", "hashme"]])
    #expect(found.text?.hasPrefix("1 file or directory of values cannot be read: values/12/hashme (openat: ") == true)
    #expect(!found.hidesKeys && !fixture.store.indexer.hasAnyBecomeReadable(found))
    #expect(unlink("\(values)/12/hashme") == 0)
    #expect(fixture.store.indexer.hasAnyBecomeReadable(found))
    fixture.store.indexer.retryUnreadable()
    try await build()
    #expect(fixture.store.index.unreadable == UnreadableFiles())
  }

  @Test func aDirectoryThatCannotBeReadKeepsNoOtherFromBeingListed() async throws {
    for key in ["a", "z"] { try await fixture.put(Key(text: key), [1]) }
    #expect(rmdir("\(values)/12") == 0)
    #expect(symlink("12", "\(values)/12") == 0)
    try await build()
    #expect(try listed() == ["a", "z"])
    let found = fixture.store.index.unreadable
    #expect(found.named.map(\.path) == [["values", "12"]])
    #expect(found.hidesKeys && !fixture.store.indexer.hasAnyBecomeReadable(found))
    // The next start looks at it again.
    fixture.store.indexer.closeIndex()
    let next = ValueIndex(in: fixture.store.dataDirectory.root, path: "\(fixture.directory.path)/data")
    #expect(next.state.withLock { state in state.groups.indices.filter { state.groups[$0].needsComparison } } == [0x12])
  }

  /// As where its disk is not mounted any more.
  @Test func aDirectoryThatIsGoneFailsTheIndex() async throws {
    #expect(rmdir("\(values)/12") == 0)
    await #expect(throws: SystemError.self) { try await build() }
  }

  @Test func manyFilesAreCountedAndAFewNamed() {
    var files = UnreadableFiles()
    #expect(files.text == nil)
    for number in 0..<8 {
      files.add(["values", "12", "\(number)\n"], SystemError(call: "openat", code: EACCES), hidesKeys: number == 7)
    }
    #expect(files.named.count == 5)
    #expect(
      files.text?.hasPrefix("8 files or directories of values cannot be read: values/12/0\\x0a (openat: ") == true)
    #expect(files.text?.hasSuffix("and 3 more; listings lack the keys in the directories") == true)
  }
}
