import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// Creates staged values, and performs the writes and deletions that this node decides alone.
package final class ValueWriter: Sendable {
  /// The maximum number of retries with a higher ballot after earlier rounds have outbid a write.
  static let ballotRetriesMax = 16

  let changes: KeyChanges
  let staging: StagingArea
  let freeSpace: FreeSpace
  let votes: BallotStore
  private let ownershipFence: OwnershipFence
  let clock: TimestampClock
  private let stagedCount = Atomic<UInt>(0)

  init(
    _ changes: KeyChanges, _ staging: StagingArea, _ freeSpace: FreeSpace, _ votes: BallotStore,
    _ gates: OwnershipFence, _ clock: TimestampClock
  ) {
    (self.changes, self.staging, self.freeSpace) = (changes, staging, freeSpace)
    (self.votes, self.ownershipFence, self.clock) = (votes, gates, clock)
  }

  var files: ValueFiles { changes.files }

  /// Creates a staged value. If its length is known, the space is preallocated, unless the value is small enough for a
  /// single write. The value can be committed only if this node has been the sole owner of its group ever since
  /// `epoch`.
  package func stage(_ key: Key, byteCount: Int?, epoch: UInt64 = 0) throws(StoreError) -> StagedValue {
    try files.syncs.checkWritable()
    // An old delete marker is stored as an empty value, and may use the reserve.
    if !key.mayUseReserve, !key.isOldVersion || byteCount != 0 { try freeSpace.awaitSpace(for: byteCount ?? 0) }
    let number = stagedCount.add(1, ordering: .relaxed).newValue
    var value = try StagedValue(key: key, name: String(number), epoch: epoch, writer: self)
    if let byteCount, byteCount > SmallContent.bytesMax { try value.reserve(byteCount: byteCount) }
    return value
  }

  /// Throws if a key's value does not satisfy the condition. Checking early saves the client from sending a value that
  /// would be refused.
  package func check(_ condition: WriteCondition, _ key: Key) async throws(StoreError) {
    guard !condition.isEmpty else { return }
    do throws(StoreError) {
      try await files.perform { () throws(StoreError) in
        guard let place = try files.openPlace(of: key) else { return try condition.check(nil) }
        try check(condition, in: place)
      }
    } catch {
      try await awaitDurableCause(of: error, key)
      throw error
    }
  }

  /// If a write was refused because of the key's present value, waits until that value is durable. Must be called on a
  /// thread of an `IOExecutor`.
  func awaitDurableCause(of refusal: StoreError, _ key: Key) async throws(StoreError) {
    switch refusal {
    case .preconditionFailed, .idempotencyConflict: try await files.pendingSyncs.wait(for: key)
    default: break
    }
  }

  /// Durably removes a key's value, if the condition holds. Returns false if there was no value. Throws `shared` unless
  /// this node has been the sole owner of the key's group ever since `epoch`.
  package func delete(
    _ key: Key, if condition: WriteCondition = .none, epoch: UInt64 = 0
  ) async throws(StoreError) -> Bool {
    try await files.perform { () async throws(StoreError) in try await removeFile(of: key, if: condition, epoch: epoch)
    }
  }

  private func removeFile(of key: Key, if condition: WriteCondition, epoch: UInt64) async throws(StoreError) -> Bool {
    try files.syncs.checkWritable()
    guard let place = try files.openPlace(of: key) else {
      guard ownershipFence.isSoleOwner(key.slot.group, since: epoch) else { throw .shared }
      try condition.check(nil)
      return false
    }
    let removal: KeyChange?
    do throws(StoreError) {
      removal = try changes.change(key, in: place, for: .client(epoch: epoch, ballot: nil)) { () throws(StoreError) in
        try check(condition, in: place)
        return .remove
      }
    } catch {
      try await awaitDurableCause(of: error, key)
      throw error
    }
    guard let removal else { preconditionFailure("a removal is made whatever lies there") }
    // Sync even if there was no file, because whoever removed it may not have synced yet, or may have died before the
    // sync.
    try await changes.makeDurable(removal, in: place)
    if removal.existed { try files.pruneDirectories(of: place.path) }
    return removal.existed
  }

  /// Returns the attribute of the value in `place` if a request with the same token stored it and the file has its full
  /// length. Returns nil otherwise.
  func attributeOfEarlierAttempt(_ request: RequestToken?, in place: borrowing ValueFiles.Place) throws(StoreError)
    -> ValueAttribute?
  {
    guard let request else { return nil }
    do throws(SystemError) {
      guard let file = try place.directory.openFile(place.path.fileName),
        let attribute = try ValueAttribute.read(file), attribute.requestToken == request, !attribute.isDeletion
      else { return nil }
      let status = try file.status()
      guard try Quarantine.quarantinedFileName(file, status) == nil, try attribute.matchesFileLength(file, status)
      else { return nil }
      return attribute
    } catch {
      throw .failed(error)
    }
  }

  /// Throws if the value in `place` does not satisfy the condition. A retry of the request that stored the value always
  /// passes.
  func check(_ condition: WriteCondition, in place: borrowing ValueFiles.Place) throws(StoreError) {
    guard !condition.isEmpty, try attributeOfEarlierAttempt(condition.request, in: place) == nil else { return }
    do throws(StoreError) {
      try condition.check(try files.value(in: place)?.state)
    } catch {
      // A damaged value matches no entity tag, but it can still be replaced or removed.
      guard case .damaged = error else { throw error }
      try condition.check(ValueState(checksum: nil, modifiedAt: HTTPDate(secondsSince1970: 0)))
    }
  }
}
