import KVCluster
import KVCore
import KVLinux
import KVStore

/// The format with versions, and the hard link between a key and its old version.
extension Maintenance {
  func keepVersion() async throws {
    let store = try await openFilled()
    store.set(ValuePath.shards.map { _ in GroupOwnership(epoch: 1, isShared: true) })
    try await check.expectSafe("the change to the format with versions") {
      try check.retrying(after: .rename, store.features.allowVersions)
    }
    for key in keys {
      let stored = try await required(store.records.acceptedValue(key)).registerValue
      let record = VersionRecord(number: VersionID(try store.votes.ballot(above: .none)), storedAtMilliseconds: 1)
      let version = RegisterValue(
        blob: stored.blob, kind: .value, valueBytes: stored.valueBytes,
        committedAtNanoseconds: stored.committedAtNanoseconds, checksum: stored.checksum, versionRecord: record)
      let old = try required(key.oldVersion(record.number))
      try await check.expectSafe("the numbering of a value") { try await accept(version, for: key, in: store) }
      try await check.expectSafe("the keeping of a version") { try await accept(version, for: old, in: store) }
      try await check.expectSafe("a marker") {
        try await accept(.deletion(stored.blob, 1, record), for: key, in: store)
      }
      try await check.expectSafe("the return of a version", discards: true) {
        try await accept(version, for: key, in: store)
      }
      guard try file(of: key).status().inode == file(of: old).status().inode else {
        throw Violation("a version was copied instead of linked")
      }
    }
    store.set(ValuePath.shards.map { _ in GroupOwnership(epoch: 0, isShared: false) })
    do {
      try await put(keys[0], in: store)
      throw Violation("a sole owner replaces a version without a round")
    } catch StoreError.versioned {}
  }

  private func accept(_ version: RegisterValue, for key: Key, in store: Store) async throws {
    let request = RegisterRequest.accept(try store.votes.ballot(above: .none), version)
    let answer = await Registers(store.acceptor, store.groupFiles, store.records, store.votes).answer(
      request, key, isCurrent: { true }, from: nil, fetch: { _ in false })
    guard answer == .done else { throw Violation("a version is not accepted: \(answer.debugDescription)") }
  }
}
