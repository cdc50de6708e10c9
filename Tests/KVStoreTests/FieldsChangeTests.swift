import Glibc
import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Testing
import TestSupport

@testable import KVStore

@Suite(.hangLimit) struct FieldsChangeTests {
  private let key: Key
  private let fixture: StoreFixture
  private let path: String

  init() throws {
    key = try Key(text: "hashme")
    fixture = try StoreFixture()
    path = fixture.directory.path + "/data/values/12/hashme"
  }

  /// Stores `content` with a type and the digest of other bytes, which shows whether the store has computed it anew.
  private func put() async throws -> ValueAttribute {
    var value = try fixture.store.writer.stage(key, byteCount: nil)
    try value.append(Array("content".utf8))
    let digest = StatedDigest(field: "Repr-Digest", algorithm: .crc32, bytes: [1, 2, 3, 4])
    return try await value.commit(fields: ValueFields(["Content-Type": "a/b"]).with([digest])).attribute
  }

  private func change(
    of value: ValueAttribute, to fields: HTTPFields, digests: [StatedDigest.Algorithm] = [], storedAt: Int64? = nil
  ) throws -> FieldsChange {
    FieldsChange(
      ofValueWith: value.checksum, byteCount: value.valueBytes, to: try ValueFields(fields), digests: digests,
      storedAtNanoseconds: storedAt)
  }

  private func fields() throws -> ValueFields? { try fixture.store.files.open(key)?.head.fields }

  @Test func theFileStaysAndHasAnotherVersion() async throws {
    let before = try await put()
    let inode = try File.status(ofPath: path)?.inode
    let wanted = try change(of: before, to: ["Kvnode-Meta-A": "b"], digests: [.crc32])
    let made = try #require(try await fixture.store.writer.change(wanted, of: key))
    #expect(try File.status(ofPath: path)?.inode == inode)
    #expect(try fixture.get(key) == Array("content".utf8))
    #expect(made.attribute.checksum == before.checksum)
    #expect(made.attribute.ballot > before.ballot && made.attribute.blob != before.blob)
    #expect(made.attribute.committedAtNanoseconds > before.committedAtNanoseconds)
    let kept = try #require(try fields())
    #expect(kept == made.fields && kept.contentType == nil && kept.others["Kvnode-Meta-A"] == "b")
    #expect(kept.digests == "crc32=:AQIDBA==:")
  }

  @Test func aValueWithoutFieldsHasNoAttributeForThem() async throws {
    let before = try await put()
    #expect(try await fixture.store.writer.change(try change(of: before, to: [:]), of: key) != nil)
    #expect(try File(path: path).attribute(ValueFields.attributeName, bytesMax: 4000) == nil)
  }

  @Test func theTimeStaysToTheNanosecondIfItsSecondIsMeant() async throws {
    let before = try await put()
    let second = before.committedAtNanoseconds / 1_000_000_000 * 1_000_000_000
    for (wanted, expected) in [(second, before.committedAtNanoseconds), (1_000_000_000, 1_000_000_000)] {
      let made = try await fixture.store.writer.change(try change(of: before, to: [:], storedAt: wanted), of: key)
      #expect(made?.attribute.committedAtNanoseconds == expected)
    }
  }

  @Test func whatMustBeWrittenAnewStaysAsItIs() async throws {
    let before = try await put()
    let kept = try fields()
    var other = before
    other.checksum = ValueChecksum(high: 1, low: 2)
    #expect(try await fixture.store.writer.change(try change(of: other, to: [:]), of: key) == nil)
    other = before
    other.valueBytes = 6
    #expect(try await fixture.store.writer.change(try change(of: other, to: [:]), of: key) == nil)
    #expect(try await fixture.store.writer.change(try change(of: before, to: [:], digests: [.md5]), of: key) == nil)
    // An operator may keep backups as hard links, which must not change.
    #expect(link(path, fixture.directory.path + "/backup") == 0)
    #expect(try await fixture.store.writer.change(try change(of: before, to: [:]), of: key) == nil)
    #expect(try fields() == kept)
    #expect(try await fixture.store.writer.delete(key))
    #expect(try await fixture.store.writer.change(try change(of: before, to: [:]), of: key) == nil)
  }

  @Test func aConditionThatFailsChangesNothing() async throws {
    let before = try await put()
    let kept = try fields()
    let condition = WriteCondition(try Preconditions(["If-Match": "\"another\""], now: .now), for: .put)
    await #expect(throws: StoreError.preconditionFailed) {
      try await fixture.store.writer.change(try change(of: before, to: [:]), of: key, if: condition)
    }
    #expect(try fields() == kept)
  }

  @Test func nothingIsDoneAloneOnceOthersHaveAVote() async throws {
    let before = try await put()
    fixture.store.set(
      [GroupOwnership](repeating: GroupOwnership(epoch: 1, isShared: true), count: ValuePath.shards.count))
    await #expect(throws: StoreError.shared) {
      try await fixture.store.writer.change(try change(of: before, to: [:]), of: key)
    }
  }

  @Test func fieldsForWhichThereIsNoRoomLeaveTheOldOnes() async throws {
    let before = try await put()
    let kept = try fields()
    // ext4 has a block for all attributes of a file. Other file systems take both.
    try File(path: path).setAttribute("user.other", [UInt8](repeating: 1, count: 3000))
    let long = try change(of: before, to: ["Kvnode-Meta-A": String(repeating: "b", count: 3000)])
    do throws(StoreError) {
      #expect(try await fixture.store.writer.change(long, of: key) != nil)
    } catch {
      guard case .full = error else { throw error }
      #expect(try fields() == kept)
      #expect(try ValueAttribute.read(try File(path: path)) == before)
    }
  }

  @Test func readersSeeTheFieldsThatGoWithTheTime() async throws {
    let before = try await put()
    let rounds = Rounds.count(2000)
    let changes = try (0...rounds).map { round in
      try change(of: before, to: ["Kvnode-Meta-A": "\(round)"], storedAt: Int64(round) * 1_000_000_000)
    }
    // Without syncs there is more time for races.
    let fixture = try StoreFixture(durability: .relaxed)
    try await fixture.put(key, Array("content".utf8))
    _ = try await fixture.store.writer.change(changes[0], of: key)
    try await withThrowingDiscardingTaskGroup { group in
      group.addTask(executorPreference: Wire.executor) {
        for change in changes {
          let made = try await fixture.store.writer.change(change, of: key)
          #expect(made != nil)
        }
      }
      for _ in 0..<2 {
        group.addTask(executorPreference: Wire.executor) {
          for _ in 0...rounds {
            let head = try #require(try fixture.store.files.open(key)?.head)
            #expect(head.fields.others["Kvnode-Meta-A"] == "\(head.modifiedAt.secondsSince1970)")
          }
        }
      }
    }
  }
}
