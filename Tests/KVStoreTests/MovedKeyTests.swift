import Glibc
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// Some file systems, such as ext4, have one block for all attributes of a file: there the key of a moved file may not fit.
@Suite(.locksAgain) struct MovedKeyTests {
  private let fixture: StoreFixture

  init() throws { fixture = try StoreFixture() }

  private static func key(_ length: Int) throws -> Key { try Key([UInt8](repeating: UInt8(ascii: "k"), count: length)) }

  private func repair() async throws -> ScrubSummary {
    try await Scrub(dataDirectory: "\(fixture.directory.path)/data", repairs: true).run { _ in }
  }

  /// Stores a value with as many fields as are kept.
  private func put(_ key: Key, _ bytes: [UInt8]) async throws {
    let room = ValueFields.attributeBytesMax - "\r\nKvnode-Meta-A: \r\n".utf8.count
    var value = try fixture.store.writer.stage(key, byteCount: nil)
    try value.append(bytes)
    _ = try await value.commit(fields: ValueFields(["Kvnode-Meta-A": String(repeating: "x", count: room)]))
  }

  private func movedNames(_ directory: String) throws -> [String] {
    try fixture.directory.files(in: "data/\(directory)").filter { !MovedFileKeyRecord.isSidecarFile($0) }
  }

  @Test(arguments: [1, 150, Key.bytesMax]) func isKnownOfWhatIsSetAside(length: Int) async throws {
    let key = try Self.key(length)
    try await put(key, [1, 2])
    #expect(try fixture.store.groupFiles.setAside(group: key.slot.group) { _ in true } == 1)
    let names = try movedNames("aside")
    let name = try #require(names.first)
    #expect(names.count == 1)
    #expect(try fixture.directory.read("data/aside/\(name)") == [1, 2])
    #expect(try MovedFileKeyRecord.read(of: name, in: Directory(path: "\(fixture.directory.path)/data/aside")) == key)
  }

  @Test(arguments: [1, 150, Key.bytesMax]) func isKnownOfWhatIsDamaged(length: Int) async throws {
    let key = try Self.key(length)
    try await put(key, [1, 2])
    let path = try #require(try fixture.valuePaths().first)
    try File(writingPath: "\(fixture.directory.path)/data/values/\(path)").truncate(byteCount: 1)
    #expect(try await repair().quarantined == 1)
    let names = try movedNames("quarantine")
    let name = try #require(names.first)
    #expect(names.count == 1)
    #expect(try MovedFileKeyRecord.read(of: name, in: fixture.store.dataDirectory.quarantine) == key)
    // The next check leaves both files as they are.
    let files = try fixture.directory.files(in: "data/quarantine")
    #expect(try await repair().lost == 1)
    #expect(try fixture.directory.files(in: "data/quarantine") == files)
  }

  /// A directory in a value's place, or a link, is no value that could be read.
  @Test func whatCannotBeReadIsSetAsideToo() throws {
    let key = try Key(text: "hashme")
    let place = "\(fixture.directory.path)/data/values/12"
    #expect(symlink("hashme", "\(place)/hashme") == 0)
    #expect(try fixture.store.groupFiles.setAside(group: key.slot.group) { _ in true } == 1)
    #expect(try fixture.valuePaths().isEmpty)
    let name = try #require(try movedNames("aside").first)
    #expect(try MovedFileKeyRecord.read(of: name, in: Directory(path: "\(fixture.directory.path)/data/aside")) == key)
  }
}
