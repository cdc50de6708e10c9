import Glibc
import KVCluster
import KVCore
import KVHTTP
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// A change of fields about which several owners vote.
@Suite(.hangLimit) struct FieldsUploadTests {
  private let key: Key
  private let fixture: StoreFixture
  private let path: String
  private let bytes = [UInt8](repeating: 7, count: 100_000)
  private let fields: ValueFields
  private let descriptor: KVCluster.RegisterValue

  init() async throws {
    key = try Key(text: "hashme")
    fixture = try StoreFixture()
    path = fixture.directory.path + "/data/values/12/hashme"
    fields = try ValueFields(["Kvnode-Meta-A": "b"])
    let stored = try await fixture.put(key, bytes)
    let change = FieldsChange(ofValueWith: stored.checksum, byteCount: bytes.count, to: fields)
    let sealed = try fixture.store.blobs.seal(change, of: key, as: BlobID(member: Member(9), counter: 1))
    descriptor = try #require(sealed?.descriptor)
  }

  private func accept() async throws -> RegisterResponse? {
    fixture.store.set((0..<256).map { _ in GroupOwnership(epoch: 1, isShared: true) })
    let ballot = try fixture.store.votes.ballot(above: .none)
    return await Registers(fixture.store.acceptor, fixture.store.groupFiles, fixture.store.records, fixture.store.votes)
      .answer(
        .accept(ballot, descriptor), key, isCurrent: { true }, from: nil, fetch: { _ in false })
  }

  private func presentFields() throws -> ValueFields? { try fixture.store.files.open(key)?.head.fields }

  private func uploadedFields() throws -> ValueFields? {
    try fixture.store.blobs.open(descriptor.blob, of: key)?.head.fields
  }

  @Test func theFileStaysAndChangesOnlyWhenItIsAccepted() async throws {
    let inode = try File.status(ofPath: path)?.inode
    #expect(try presentFields() == ValueFields())
    #expect(try uploadedFields() == fields)
    #expect(try await accept() == .done)
    #expect(try presentFields() == fields)
    #expect(try File.status(ofPath: path)?.inode == inode)
    #expect(try fixture.get(key) == bytes)
    #expect(try fixture.stagedNames().isEmpty)
  }

  @Test func otherBytesNeverGetItsVersion() async throws {
    try await fixture.put(key, bytes.map { $0 + 1 })
    #expect(try uploadedFields() == nil)
    #expect(try await accept() == .lacksBytes)
    #expect(try presentFields() == ValueFields())
  }

  @Test func aBackupThatWasLinkedMeanwhileStaysAsItIs() async throws {
    try #require(link(path, fixture.directory.path + "/backup") == 0)
    #expect(try await accept() == .lacksBytes)
    #expect(try presentFields() == ValueFields())
    #expect(try uploadedFields() == fields)
  }

  @Test(arguments: [false, true]) func afterACrashTheFieldsGoWithTheVersion(hasNewVersion: Bool) throws {
    let found = try FieldsUpload.read(
      FieldsUpload.name(descriptor.blob, of: key), in: fixture.store.dataDirectory.staging)
    let upload = try #require(found)
    if hasNewVersion { try File(path: path).setAttribute(ValueAttribute.name, upload.attribute.encoded) }
    try upload.complete(in: fixture.store.dataDirectory)
    #expect(try presentFields() == (hasNewVersion ? fields : ValueFields()))
  }

  @Test func recoveryDoesNotWriteWhileThePackerExchangesFiles() throws {
    let found = try FieldsUpload.read(
      FieldsUpload.name(descriptor.blob, of: key), in: fixture.store.dataDirectory.staging)
    let upload = try #require(found)
    try File(path: path).setAttribute(ValueAttribute.name, upload.attribute.encoded)
    let directory = try Directory(path: fixture.directory.path + "/data/values/12", making: false)
    let isRefused = try directory.withExclusiveLock { (try? upload.complete(in: fixture.store.dataDirectory)) == nil }
    #expect(isRefused == true)
    #expect(try presentFields() == ValueFields())
  }
}
