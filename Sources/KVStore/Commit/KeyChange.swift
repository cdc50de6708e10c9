import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The reason why a key changes. It selects the fence that the change must pass, and whether readers must wait until
/// the change is durable.
enum ChangeReason {
  /// A client's write. This node must have been the key's sole owner ever since the epoch. `ballot` is that of the new
  /// version, if there is one, and no round may have outbid it.
  case client(epoch: UInt64, ballot: Ballot?)
  /// A decision of the key's owners: a replicated write, a repair, or a move between hosts. The layout under which the
  /// decision was made must still be in force.
  case owners(isCurrent: () -> Bool)
  /// This disk has missed decisions of the owners, and gives up whole groups before it serves or votes again. The
  /// change passes no fence and does not wait for a check's directory lock. The caller syncs once for each group.
  case outdated
  /// The value was found damaged. The damage is recorded under any layout.
  case damage

  /// Whether the change is acknowledged to a client or to another owner, which then relies on it.
  fileprivate var isAcknowledged: Bool {
    switch self {
    case .client, .owners: true
    case .outdated, .damage: false
    }
  }
}

/// A change of a key that has been applied but may not be durable yet.
struct KeyChange {
  /// The size of the value that was replaced or removed; nil if there was none.
  var oldSize: (valueBytes: Int, savedBytes: Int)?
  /// The replaced or removed file, kept open if it is large.
  var oldFile: Handoff<File>?
  /// The key's new listing entry; nil if the key has no value, or if the edit is not visible to readers.
  var listingEntry: ListedValue?
  /// The file whose attributes were set; nil if only a name has changed.
  var editedFile: SharedFile?
  /// The metadata that a `setFields` edit has recorded.
  var fields: ChangedFields?
  fileprivate var removesKey = false
  /// The registration in `PendingSyncs`, which makes readers wait until the change is durable.
  fileprivate var pending: PendingSyncs.Change?

  /// Whether a value was replaced or removed.
  var existed: Bool { oldSize != nil }
}

/// The only path by which the node changes a key. Callers use `change`, and then `makeDurable` before they acknowledge
/// the change.
final class KeyChanges: Sendable {
  let indexer: Indexer
  private let votes: BallotStore
  private let ownershipFence: OwnershipFence
  private let freeSpace: FreeSpace
  let holdingDirectories: HoldingDirectories
  /// The size from which a replaced or removed file is kept open, so that its space is freed only after the change is
  /// durable and outside any lock.
  let keptOpenBytesMin: Int
  /// The shards in which the last wait for a directory's lock, held by another process, has timed out.
  private let lockedShards = Mutex<Set<Int>>([])

  init(
    _ indexer: Indexer, _ votes: BallotStore, _ gates: OwnershipFence, _ freeSpace: FreeSpace,
    _ shelves: HoldingDirectories,
    keptOpenBytesMin: Int
  ) {
    (self.indexer, self.votes, self.ownershipFence) = (indexer, votes, gates)
    (self.freeSpace, self.holdingDirectories, self.keptOpenBytesMin) = (freeSpace, shelves, keptOpenBytesMin)
  }

  var files: ValueFiles { indexer.files }
  private var index: ValueIndex { indexer.index }
  private var usage: StoreUsage { indexer.usage }

  /// Changes a key, and updates the index, the usage counts, `ValueFileCache` and `PendingSyncs` accordingly.
  ///
  /// `decide` inspects the key and chooses the edit, and no other change of the key can intervene. Returns nil if
  /// `decide` returns nil, or if the file that the edit refers to is no longer the key's file. `ballot` is the ballot
  /// of the file to be removed, if it is known.
  func change(
    _ key: Key, in place: borrowing ValueFiles.Place, for reason: ChangeReason, removing ballot: Ballot? = nil,
    decide: () throws(StoreError) -> KeyEdit?
  ) throws(StoreError) -> KeyChange? {
    let group = place.path.shardNumber
    defer { if index.isBehind { indexer.update() } }
    return try files.locks.withLock(for: key) { () throws(StoreError) -> KeyChange? in
      try checkFence(of: key, group: group, for: reason)
      if case .client = reason { try checkHasNoVersions(in: place) }
      guard let edit = try decide() else { return nil }
      // Removing the file also removes its ballot, but the disk must not accept a lower ballot afterwards.
      if reason.isAcknowledged, edit.removesKey { votes.forget(key, upTo: ballot) }
      do throws(SystemError) { try index.cleanMark?.beginChange() } catch { throw .failed(error) }
      defer { index.cleanMark?.endChange() }
      let entry: Int?
      do throws(SystemError) { entry = try index.changingKeys?.recordBeforeChange(key) } catch { throw .failed(error) }
      if edit.removesValue { indexer.keyLogWriter.logRemoval(of: key) }
      var made: KeyChange?
      usage.beginChange(shard: group)
      let pending = reason.isAcknowledged && edit.isVisibleToReaders ? files.pendingSyncs.begin(key) : nil
      defer {
        if made == nil, let pending { files.pendingSyncs.cancel(pending) }
        // A failed edit may also have changed the file.
        index.note(key, made.map(edit.listingEffect) ?? .unchanged, entry: entry)
        let (old, newBytes) = (made?.oldSize, made?.newBytes(after: edit))
        if made == nil ? edit.removesValue : old == nil && newBytes != nil { indexer.keyLogWriter.logLater(key) }
        usage.endChange(
          shard: group, from: old?.valueBytes, saving: old?.savedBytes ?? 0, to: newBytes,
          isOldVersion: key.isOldVersion, isInternalRecord: key.isInternalRecord)
      }
      made = try files.valueFileCache.withInvalidation(key) { () throws(StoreError) in
        try run(edit, of: key, in: place, for: reason)
      }
      if made != nil, case .replace = edit { files.readFailures.forget(key) }
      made?.pending = pending
      made?.removesKey = edit.removesKey
      return made
    }
  }

  /// Makes a change durable, resumes the readers that wait for it, and frees the space of the old file.
  ///
  /// The directory is synced even if only attributes were set. An earlier change of the key may not be synced yet, or
  /// `kvctl compress` may just have exchanged the file, and a power cut must not bring back a file without these
  /// attributes.
  nonisolated(nonsending) func makeDurable(_ change: KeyChange, in place: borrowing ValueFiles.Place)
    async throws(StoreError)
  {
    defer { if let file = change.oldFile { freeSpace.free(file) } }
    do throws(StoreError) {
      do throws(SystemError) {
        if let edited = change.editedFile { try await files.syncs.sync(edited.file) }
        try await files.syncs.sync(place.directory)
      } catch {
        throw StoreError(error, removesKey: change.removesKey)
      }
      // Another task's sync of the same directory may have failed meanwhile, and the kernel reports such a failure only
      // once.
      try files.syncs.checkWritable()
    } catch {
      if let pending = change.pending { files.pendingSyncs.fail(pending, reason: error.reason) }
      throw error
    }
    if let pending = change.pending { files.pendingSyncs.end(pending) }
  }

  private func checkFence(of key: Key, group: Int, for reason: ChangeReason) throws(StoreError) {
    switch reason {
    case .client(let epoch, let ballot):
      guard ownershipFence.isSoleOwner(group, since: epoch) else { throw .shared }
      // An earlier round may still be in flight. The new version needs a higher ballot, so that the round cannot
      // overwrite it.
      if let ballot, votes.hasPromiseAbove(ballot, key, group: UInt8(group)) { throw .outbid }
    case .owners(let isCurrent):
      guard isCurrent() else { throw .shared }
    case .outdated, .damage: break
    }
  }

  /// Throws if a write that this node decides alone would destroy a version.
  private func checkHasNoVersions(in place: borrowing ValueFiles.Place) throws(StoreError) {
    guard !place.key.isOldVersion else { throw .versioned }
    guard indexer.features.mayHaveVersions, case .held(let held?) = try indexer.records.recordedState(place.key) else {
      return
    }
    if held.registerValue.versionRecord != nil { throw .versioned }
  }

  /// Applies the edit. An edit that will be acknowledged holds the directory's shared lock, so that `kvctl check` and
  /// `kvctl compress` cannot exchange a file meanwhile. An exchange could remove the file that the edit installs, or
  /// install a file with outdated attributes.
  ///
  /// A check normally holds the lock only briefly. After one wait has timed out, later edits in the shard do not wait
  /// until one of them gets the lock, so that a stalled check does not delay every request by a second.
  private func run(
    _ edit: KeyEdit, of key: Key, in place: borrowing ValueFiles.Place, for reason: ChangeReason
  ) throws(StoreError) -> KeyChange? {
    let shard = place.path.shardNumber
    let isLocked = lockedShards.withLock { $0.contains(shard) }
    let outcome: KeyChange??
    do throws(SystemError) {
      guard reason.isAcknowledged else { return try apply(edit, of: key, in: place, for: reason) }
      outcome = try place.directory.withSharedLock(waiting: !isLocked) { () throws(SystemError) in
        try apply(edit, of: key, in: place, for: reason)
      }
    } catch {
      throw StoreError(error, removesKey: edit.removesKey)
    }
    lockedShards.withLock { if outcome == nil { $0.insert(shard) } else { $0.remove(shard) } }
    guard let outcome else { throw .locked(directory: "values/\(place.path.directories.joined(separator: "/"))") }
    return outcome
  }
}

extension KeyChange {
  /// Returns the size of the value that the edit has installed, or nil if it installed none.
  fileprivate func newBytes(after edit: KeyEdit) -> Int? {
    if case .replace = edit { listingEntry?.byteCount } else { nil }
  }
}

extension StoreError {
  /// Converts the error of an edit. A failed removal is never reported as `full`, which would tell a client to free
  /// space while it is trying to do so.
  fileprivate init(_ error: SystemError, removesKey: Bool) {
    self = removesKey ? .failed(error) : StoreError(writing: error)
  }
}
