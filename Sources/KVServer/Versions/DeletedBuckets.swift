import KVCore
import KVHTTP
import KVReplica

/// The records of buckets that were deleted while old versions of their objects were still kept. Such a bucket is
/// recreated when the first version is restored, because S3 could not list that version otherwise.
struct DeletedBuckets: Sendable {
  /// The key prefixes of the records of existing and of deleted buckets. The bucket's name follows the prefix.
  static let presentPrefix = Key.reservedPrefix + "bucket/".utf8
  private static let deletedPrefix = Key.reservedPrefix + "deleted-bucket/".utf8

  let values: ValueService

  /// Keeps the record of a bucket that is about to be deleted, if it may be needed.
  func keep(_ record: ValueHead, of name: [UInt8]) async throws(ExchangeError) {
    let folder = name + [HTTPByte.slash]
    guard values.current.value.versionRules.contains(where: { $0.holdsOldVersions && $0.overlaps(folder) }),
      let key = try? Key(Self.deletedPrefix + name), try await hasOldVersions(name)
    else { return }
    try await store(record, under: key, if: Preconditions())
  }

  /// Recreates the bucket of a key if it was deleted. A bucket that has been created again since is left unchanged.
  func restoreBucket(of key: Key) async throws(ExchangeError) {
    guard let end = key.bytes.firstIndex(of: HTTPByte.slash),
      let deleted = try? Key(Self.deletedPrefix + key.bytes[..<end]),
      let present = try? Key(Self.presentPrefix + key.bytes[..<end]),
      let record = try await record(under: deleted)
    else { return }
    do throws(ExchangeError) { try await store(record, under: present, if: Preconditions(holding: nil)) } catch {
      guard error.kind == .preconditionFailed else { throw error }
    }
    await forget(record, under: deleted)
  }

  /// Reads a deleted bucket's record. With one copy, errors are ignored: a version must stay restorable while a host
  /// that does not store it is down. The bucket is then recreated later.
  private func record(under key: Key) async throws(ExchangeError) -> ValueHead? {
    do throws(ExchangeError) { return try await values.head(key, consistency: .majority) } catch {
      guard values.current.value.topology.layout?.isReplicated == true else { return nil }
      throw error
    }
  }

  /// Removes this disk's records of buckets that have no old version left.
  func sweep() async {
    try? await values.forEach(below: Self.deletedPrefix, isOwnOnly: true) { listed in
      guard let key = try? Key(listed.key), let record = try? await values.head(key, consistency: .majority),
        (try? await hasOldVersions(Array(listed.key.dropFirst(Self.deletedPrefix.count)))) == false
      else { return }
      await forget(record, under: key)
    }
  }

  /// Deletes a deleted bucket's record. Errors are ignored, because a leftover record does no harm.
  private func forget(_ record: ValueHead, under key: Key) async {
    _ = try? await values.delete(key, if: Preconditions(holding: record.checksum, version: record.blob))
  }

  private func hasOldVersions(_ name: [UInt8]) async throws(ExchangeError) -> Bool {
    var request = ListRequest(prefix: Key.oldVersionsPrefix(below: name + [HTTPByte.slash]))
    request.limit = 1
    let page = try await values.oldVersions(request)
    return !page.entries.isEmpty || page.next != nil
  }

  private func store(_ record: ValueHead, under key: Key, if condition: Preconditions) async throws(ExchangeError) {
    var request = ValueRequest(.put, key)
    request.preconditions = condition
    try request.copyFields(of: record, about: request.subject)
    _ = try await values.answer(request)
  }
}
