import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// The commit of a staged value, for writes that this node decides alone.
///
/// The store's durability guarantee rests on the order of the steps: the content and the attribute are durable before
/// the name is, and the name is durable before the write is acknowledged. fdatasync(2) is not sufficient, because it
/// need not cover the attribute. After a failed fsync(2), the store accepts no changes until it is reopened, because a
/// second fsync would report success for pages that the kernel has dropped.
extension StagedValue {
  /// The result of a commit.
  package struct Commit: Equatable, Sendable {
    /// The metadata that was recorded for the value.
    package let attribute: ValueAttribute
    /// Whether the key had no value before; nil if the request was a retry whose value was already stored.
    package let created: Bool?
  }

  /// Durably stores the staged value under its key, if the condition holds.
  package mutating func commit(
    fields: ValueFields = ValueFields(), if condition: WriteCondition = .none
  ) async throws(StoreError) -> Commit {
    try files.syncs.checkWritable()
    var attribute = try writeAttribute(fields)
    try await syncContent()
    var outbidCount = 0
    var attempts = 0
    while true {
      attempts += 1
      let place = try await files.makePlace(of: key)
      let commit: Commit
      let change: KeyChange
      do throws(StoreError) {
        (commit, change) = try move(to: place, as: attribute, if: condition)
      } catch {
        // A DELETE of another key removed the directory when it became empty.
        if case .failed(let failure) = error, failure.isAbsent, attempts < ValueFiles.placeAttemptsMax { continue }
        try await writer.awaitDurableCause(of: error, key)
        guard case .outbid = error, outbidCount < ValueWriter.ballotRetriesMax else { throw error }
        outbidCount += 1
        attribute = try writeAttribute(fields)
        try await syncContent()
        continue
      }
      try await writer.changes.makeDurable(change, in: place)
      // A value with a given storage time may come from `joining/`, where its durable original is removed next. Sync it
      // even with `Durability=relaxed`.
      if storedAtNanoseconds != nil, !files.syncs.isEnabled {
        try files.syncs.syncFileSystem(of: files.dataDirectory.values)
      }
      return commit
    }
  }

  /// Renames the staged file into `place`, if the condition holds and the same request has not already stored the
  /// value.
  private mutating func move(
    to place: borrowing ValueFiles.Place, as attribute: ValueAttribute, if condition: WriteCondition
  ) throws(StoreError) -> (Commit, KeyChange) {
    var earlier: ValueAttribute?
    let made = try writer.changes.change(key, in: place, for: .client(epoch: epoch, ballot: attribute.ballot)) {
      () throws(StoreError) in
      earlier = try writer.attributeOfEarlierAttempt(attribute.requestToken, in: place)
      guard earlier == nil else { return nil }
      try writer.check(condition, in: place)
      return .replace(staged: name, listed: listed)
    }
    if var change = made {
      markCommitted(replacing: change.oldFile.take())
      return (Commit(attribute: attribute, created: !change.existed), change)
    }
    guard let earlier, earlier.checksum == attribute.checksum, earlier.valueBytes == attribute.valueBytes else {
      throw .idempotencyConflict
    }
    // The caller still syncs the directory, because the process that stored the value may have died before its sync.
    return (Commit(attribute: earlier, created: nil), KeyChange())
  }
}
