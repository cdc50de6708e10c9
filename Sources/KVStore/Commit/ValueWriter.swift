import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The writer of values: it begins their files, and carries out the writes that this node decides alone.
package final class ValueWriter: Sendable {
  /// How often a value is given a higher ballot because rounds of before have outbid it.
  static let outbidMax = 16

  let changes: KeyChanges
  let staging: StagingArea
  let freeSpace: FreeSpace
  let votes: BallotStore
  private let gates: OwnershipFence
  let clock: StampClock
  private let stagedCount = Atomic<UInt>(0)

  init(
    _ changes: KeyChanges, _ staging: StagingArea, _ freeSpace: FreeSpace, _ votes: BallotStore,
    _ gates: OwnershipFence, _ clock: StampClock
  ) {
    (self.changes, self.staging, self.freeSpace) = (changes, staging, freeSpace)
    (self.votes, self.gates, self.clock) = (votes, gates, clock)
  }

  var files: ValueFiles { changes.files }

  /// Begins a value. Its length, where known, is reserved on the disk at once, unless it is written at once anyway. It can
  /// be committed as long as this node decides about its group alone, as it has since the epoch.
  package func stage(_ key: Key, byteCount: Int?, epoch: UInt64 = 0) throws(StoreError) -> StagedValue {
    try files.syncs.checkWritable()
    // An old delete marker is an empty value.
    if !key.mayUseReserve, !key.isOldVersion || byteCount != 0 { try freeSpace.awaitSpace(for: byteCount ?? 0) }
    let number = stagedCount.add(1, ordering: .relaxed).newValue
    var value = try StagedValue(key: key, name: String(number), epoch: epoch, writer: self)
    if let byteCount, byteCount > SmallContent.bytesMax { try value.reserve(byteCount: byteCount) }
    return value
  }

  /// Fails if a key's value is not as the condition demands: told early, it saves sending a value in vain.
  package func check(_ condition: WriteCondition, _ key: Key) async throws(StoreError) {
    guard !condition.isEmpty else { return }
    do throws(StoreError) {
      try await files.perform { () throws(StoreError) in
        guard let place = try files.openPlace(of: key) else { return try condition.check(nil) }
        try check(condition, in: place)
      }
    } catch {
      try await awaitReason(of: error, key)
      throw error
    }
  }

  /// Waits until the value is durable for which a write is refused. On a thread of an executor.
  func awaitReason(of refusal: StoreError, _ key: Key) async throws(StoreError) {
    switch refusal {
    case .preconditionFailed, .repeatedOtherwise: try await files.pendingSyncs.wait(for: key)
    default: break
    }
  }

  /// Removes a key's value, if the condition holds, durably; false if there was none. Only as long as this node decides
  /// about the key's group alone, as it has since the epoch.
  package func delete(
    _ key: Key, if condition: WriteCondition = .none, epoch: UInt64 = 0
  ) async throws(StoreError) -> Bool {
    try await files.perform { () async throws(StoreError) in try await removeFile(of: key, if: condition, epoch: epoch)
    }
  }

  private func removeFile(of key: Key, if condition: WriteCondition, epoch: UInt64) async throws(StoreError) -> Bool {
    try files.syncs.checkWritable()
    guard let place = try files.openPlace(of: key) else {
      guard gates.isAlone(key.slot.group, since: epoch) else { throw .shared }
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
      try await awaitReason(of: error, key)
      throw error
    }
    guard let removal else { preconditionFailure("a removal is made whatever lies there") }
    // Also where there was nothing: the process that took it away may not have synced that yet, or have died before.
    try await changes.makeDurable(removal, in: place)
    if removal.existed { try files.pruneDirectories(of: place.path) }
    return removal.existed
  }

  /// What was recorded of a value that came with the same token, and is whole; nil if there is none.
  func repeated(_ request: RequestToken?, in place: borrowing ValueFiles.Place) throws(StoreError) -> ValueAttribute? {
    guard let request else { return nil }
    do throws(SystemError) {
      guard let file = try place.directory.openFile(place.path.fileName),
        let attribute = try ValueAttribute.read(file), attribute.request == request, !attribute.isDeletion
      else { return nil }
      let status = try file.status()
      guard try Quarantine.markedName(file, status) == nil, try attribute.fits(file, status) else { return nil }
      return attribute
    } catch {
      throw .failed(error)
    }
  }

  /// Fails if what lies in the place is not as the condition demands.
  func check(_ condition: WriteCondition, in place: borrowing ValueFiles.Place) throws(StoreError) {
    guard !condition.isEmpty, try repeated(condition.request, in: place) == nil else { return }
    do throws(StoreError) {
      try condition.check(try files.value(in: place)?.state)
    } catch {
      // What is there is not what was stored, so that no tag names it; it can still be replaced or removed.
      guard case .damaged = error else { throw error }
      try condition.check(ValueState(checksum: nil, modifiedAt: HTTPDate(secondsSince1970: 0)))
    }
  }
}
