import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Why a key changes. The reason selects the fence that the change must pass, and who has to learn of it.
enum ChangeReason {
  /// A client's write. This node must have decided about the key alone ever since the epoch. A new version has a ballot, which
  /// no round may have outbid.
  case client(epoch: UInt64, ballot: Ballot?)
  /// A decision of the key's owners: a write with several copies, a repair, or a move between hosts. The layout that it was made
  /// in must still be in force.
  case owners(isCurrent: () -> Bool)
  /// This disk has missed what the owners decided, and gives up whole groups before it serves or votes again. There is no fence and
  /// no wait for a check; the caller syncs once for each group.
  case outdated
  /// The value was found damaged. No layout keeps that from being noted.
  case damage

  /// Whether a client or another owner is told of the change, and relies on it from then on.
  fileprivate var isAcknowledged: Bool {
    switch self {
    case .client, .owners: true
    case .outdated, .damage: false
    }
  }
}

/// A change of a key that was made, and may not be durable yet.
struct KeyChange {
  /// The size of the value that has lost its name; nil if none has.
  var oldSize: (valueBytes: Int, savedBytes: Int)?
  /// Its file, if that is large.
  var oldFile: Handoff<File>?
  /// What listings tell of the key now; nil if it has no value, or the edit is not visible.
  var listed: ListedValue?
  /// The file whose attributes were set; nil if only a name has changed.
  var editedFile: SharedFile?
  /// What `setFields` has recorded.
  var fields: ChangedFields?
  fileprivate var removesKey = false
  /// What readers wait for until the change is durable.
  fileprivate var pending: PendingSyncs.Change?

  /// Whether a value has lost its name.
  var existed: Bool { oldSize != nil }
}

/// The one way in which the node changes a key: `change`, and then `makeDurable` before anyone is told.
final class KeyChanges: Sendable {
  let indexer: Indexer
  private let votes: BallotStore
  private let gates: OwnershipFence
  private let freeSpace: FreeSpace
  let shelves: Shelves
  /// From which size on a file that has lost its name is freed only when that is durable, and no lock is held.
  let keptOpenBytesMin: Int
  /// The shards in which another process has held a directory's lock for longer than is waited for.
  private let lockedShards = Mutex<Set<Int>>([])

  init(
    _ indexer: Indexer, _ votes: BallotStore, _ gates: OwnershipFence, _ freeSpace: FreeSpace, _ shelves: Shelves,
    keptOpenBytesMin: Int
  ) {
    (self.indexer, self.votes, self.gates) = (indexer, votes, gates)
    (self.freeSpace, self.shelves, self.keptOpenBytesMin) = (freeSpace, shelves, keptOpenBytesMin)
  }

  var files: ValueFiles { indexer.files }
  private var index: ValueIndex { indexer.index }
  private var usage: StoreUsage { indexer.usage }

  /// Changes a key, and with it the index, the counts, what is known of its file, and what its readers wait for.
  ///
  /// `decide` looks at the key and chooses the edit; no other change of the key comes in between. Returns nil if it chooses none, or
  /// if the file that the edit is for is no longer the key's. `ballot` is that of a file that is to be removed, if it is known.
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
      // The ballot goes with the file, and the disk must not accept a lower one afterwards.
      if reason.isAcknowledged, edit.removesKey { votes.forget(key, upTo: ballot) }
      do throws(SystemError) { try index.cleanMark?.beginChange() } catch { throw .failed(error) }
      defer { index.cleanMark?.endChange() }
      let entry: Int?
      do throws(SystemError) { entry = try index.changing?.announce(key) } catch { throw .failed(error) }
      if edit.removesValue { indexer.keyLogWriter.logRemoval(of: key) }
      var made: KeyChange?
      usage.beginChange(shard: group)
      let pending = reason.isAcknowledged && edit.isVisible ? files.pendingSyncs.begin(key) : nil
      defer {
        if made == nil, let pending { files.pendingSyncs.cancel(pending) }
        // An edit that has failed may have changed the file too.
        index.note(key, made.flatMap { edit.isVisible ? .set($0.listed) : nil } ?? .unchanged, entry: entry)
        let (old, newBytes) = (made?.oldSize, made?.newBytes(after: edit))
        if made == nil ? edit.removesValue : old == nil && newBytes != nil { indexer.keyLogWriter.logLater(key) }
        usage.endChange(
          shard: group, from: old?.valueBytes, saving: old?.savedBytes ?? 0, to: newBytes,
          isOldVersion: key.isOldVersion)
      }
      made = try files.knownValues.changing(key) { () throws(StoreError) in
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
  /// The name is synced also if only attributes were set. An earlier change of the key may still wait for that, or a packer may have
  /// given the file its name just now: a power cut must not bring back the file without these attributes.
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
      // Another's sync of the same directory may have failed meanwhile, and the kernel tells of that once.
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
      guard gates.isAlone(group, since: epoch) else { throw .shared }
      // A round of before may still be under way; it must find that it comes too late.
      if let ballot, votes.outbids(ballot, key, group: UInt8(group)) { throw .outbid }
    case .owners(let isCurrent):
      guard isCurrent() else { throw .shared }
    case .outdated, .damage: break
    }
  }

  /// Fails if a write that this node decides alone would destroy a version.
  private func checkHasNoVersions(in place: borrowing ValueFiles.Place) throws(StoreError) {
    guard !place.key.isOldVersion else { throw .versioned }
    guard indexer.features.mayHaveVersions, case .held(let held?) = try indexer.records.recorded(place.key) else {
      return
    }
    if held.descriptor.versionRecord != nil { throw .versioned }
  }

  /// Makes the edit. If it will be acknowledged, no check or packer exchanges a file of the directory meanwhile: it would take what
  /// the edit puts there, or leave a file that says what was recorded before.
  ///
  /// A check needs a moment for that. Once one has stood still in there, none in the shard is waited for again until a
  /// lock is had, so that not every request waits its second.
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
  /// The size of the value that has got its name.
  fileprivate func newBytes(after edit: KeyEdit) -> Int? { if case .replace = edit { listed?.byteCount } else { nil } }
}

extension StoreError {
  /// A client is not told to free space when it is trying to.
  fileprivate init(_ error: SystemError, removesKey: Bool) {
    self = removesKey ? .failed(error) : StoreError(writing: error)
  }
}
