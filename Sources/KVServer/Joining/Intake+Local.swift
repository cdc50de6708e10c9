import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// A fast path for values whose only owner is this host: the new file can share the blocks of the waiting file.
extension Intake {
  /// Stores the value locally if this host is its only owner and the key has no value. Returns false if that is not
  /// possible. The caller then uses the general path, which determines the reason.
  func importLocally(_ key: Key, _ value: borrowing StoredValue, in store: Store) async -> Bool {
    let (cluster, singleFiles, request) = (current.value, values.singleFiles, ValueRequest(.put, key))
    let byteCount = value.head.byteCount
    guard case .own(let ownership) = cluster.topology.route(key.slot, relayedBy: nil, about: "PUT \(key)"),
      !ownership.isShared, value.adoptedWholeHead == nil,
      await settingsGate.mayChange(key), !request.changesHistory(singleFiles.local.versionRules()),
      byteCount <= cluster.limits.valueBytesMax ?? .max,
      let isFree = try? Preconditions(["If-None-Match": "*"], now: .now),
      ((try? value.file.attribute(StoreName.replacedEntityTagAttribute, bytesMax: Self.tagBytesMax)) ?? nil) == nil
    else { return false }
    let condition = WriteCondition(isFree, for: .put)
    do throws(StoreError) {
      try await store.writer.check(condition, key)
      var staged = try store.writer.stage(key, byteCount: nil, epoch: ownership.epoch)
      staged.storedAtNanoseconds = value.storedAtNanoseconds
      guard try await copy(value, of: key, to: &staged) else { return false }
      return (try? await singleFiles.local.commit(&staged, value.head.fields, condition, request, ownership.epoch))
        != nil
    } catch {
      return false
    }
  }

  /// Copies the value into the staged file. Returns false if the bytes are incomplete or do not match the recorded
  /// checksum.
  private func copy(
    _ value: borrowing StoredValue, of key: Key, to staged: inout StagedValue
  ) async throws(StoreError) -> Bool {
    let byteCount = value.head.byteCount
    let sharedTo = try staged.appendSharedBlocks(value, 0..<byteCount, of: byteCount)
    let reader = DecompressingReader(value.compressionLabel)
    let checksum = Checksum()
    var turn = TimeSlice()
    while staged.byteCount < byteCount {
      let offsets = staged.byteCount..<byteCount
      let count = try staged.copyPiece(from: value.file, by: reader, offsets, sharedTo: sharedTo) {
        checksum.update($0)
      }
      guard count > 0 else { return false }
      await turn.moved(count)
      if !hasWaitingClient(key) { await pace.recordAndThrottle(count) }
    }
    guard let attribute = value.attribute else { return true }
    return attribute.checksum == checksum.value
  }
}
