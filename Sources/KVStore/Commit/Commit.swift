import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// How a staged value becomes its key's, and how a value goes.
///
/// The order of the steps is the store's promise: content and attribute are on the disk before the name is, and the name
/// before anyone is told.
/// fdatasync(2) would not do, as it need not cover the attribute. After a failed fsync(2) the store takes no changes until it is opened
/// anew, since a second one would report success for pages that the kernel has dropped.
extension StagedValue {
  /// What a commit came to.
  package struct Commit: Equatable, Sendable {
    /// What was recorded of the value.
    package let attribute: ValueAttribute
    /// Whether the key had no value before; nil if the client had asked for it before, and there it was.
    package let created: Bool?
  }

  /// Makes the value the key's, if the condition holds; durable before this returns.
  package mutating func commit(
    fields: ValueFields = ValueFields(), if condition: WriteCondition = .none
  ) async throws(StoreError) -> Commit {
    try files.syncs.checkWritable()
    var attribute = try describe(fields)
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
        // A DEL of another key took the emptied directory away.
        if case .failed(let failure) = error, failure.isAbsent, attempts < ValueFiles.placeAttemptsMax { continue }
        try await writer.awaitReason(of: error, key)
        guard case .outbid = error, outbidCount < ValueWriter.outbidMax else { throw error }
        outbidCount += 1
        attribute = try describe(fields)
        try await syncContent()
        continue
      }
      try await writer.changes.makeDurable(change, in: place)
      // Its host removes the file that it had before, which was durable.
      if storedAtNanoseconds != nil, !files.syncs.isWanted { try files.syncs.all(of: files.dataDirectory.values) }
      return commit
    }
  }

  /// Gives the file its name in the place, if the condition holds and the client has not stored it before.
  private mutating func move(
    to place: borrowing ValueFiles.Place, as attribute: ValueAttribute, if condition: WriteCondition
  ) throws(StoreError) -> (Commit, KeyChange) {
    var earlier: ValueAttribute?
    let made = try writer.changes.change(key, in: place, for: .client(epoch: epoch, ballot: attribute.ballot)) {
      () throws(StoreError) in
      earlier = try writer.repeated(attribute.request, in: place)
      guard earlier == nil else { return nil }
      try writer.check(condition, in: place)
      return .replace(staged: name, listed: listed)
    }
    if var change = made {
      leave(replacing: change.oldFile.take())
      return (Commit(attribute: attribute, created: !change.existed), change)
    }
    guard let earlier, earlier.checksum == attribute.checksum, earlier.valueBytes == attribute.valueBytes else {
      throw .repeatedOtherwise
    }
    // Its name is synced all the same: the process that put it there may have died before.
    return (Commit(attribute: earlier, created: nil), KeyChange())
  }
}
