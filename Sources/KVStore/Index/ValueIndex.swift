import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// An index of the value files, for listings, the comparison of copies, and counts. It is never authoritative: no vote
/// and no move relies on it.
///
/// A change only notes its key. The files of the noted keys are read into the index in batches, and before each use of
/// the index. A group's entries are used only after they have been compared with its files.
package final class ValueIndex: Sendable {
  /// The reason why the index cannot serve a listing.
  package enum Unusable: Error, Equatable, Sendable {
    /// The index is being built, and contains `shardCount` of the 256 directories so far.
    case building(shardCount: Int)
    case failed(reason: String)
  }

  /// The state of the index's map.
  enum Condition: Sendable {
    case open(IndexMap)
    /// A read or write of the map has failed. LMDB may never recover from that, so a new map must be created.
    case broken(reason: String)
    /// The map could not be created or built.
    case failed(reason: String)
    case closed
  }

  /// The index's in-memory state of one group.
  struct Group {
    /// The result of the group's last comparison with its files; nil until there has been one.
    var record: GroupRecord?
    /// Whether the group's files may have changed without the index being updated. A suspect group is still listed.
    var isSuspect = false
    /// Whether files are known to have been moved or removed on purpose, so that a missing file is not reported as
    /// vanished.
    var isRearranged = false
    /// How often the group has been forgotten or become suspect. An increase invalidates a comparison in progress.
    var invalidationCount = 0
    /// The number of changes of the group's keys since its `SavedListing` was written.
    var unsavedCount = 0
    /// The files and directories that the last comparison could not read.
    var unreadable = UnreadableFiles()
    /// The change time of the group's directory when it was last inspected, and the stamp of the node's own changes at
    /// that moment.
    var directory: (changedAtNanoseconds: Int64, stamp: StoreUsage.ChangeStamp)?

    var needsComparison: Bool { record == nil || isSuspect }
  }

  struct State {
    var condition = Condition.closed
    var groups = [Group](repeating: Group(), count: Slot.groupCount)
    /// When the index was last complete, or when it was opened.
    var incompleteSince = Instant.now
    var changes = IndexChanges()
    /// The file `index/changing`; nil if a start after a kill cannot reuse the index.
    var changing: ChangingKeys?
    /// The time from which `changingKeys` may certify the map; nil once it does.
    var probationEnd: Instant? = .now
    /// The number of changes at the last call of `Indexer.syncAtRest`.
    var restingChangeCount: Int?

    var map: IndexMap? { if case .open(let map) = condition { map } else { nil } }
    var listedGroupCount: Int { groups.count { $0.record != nil } }

    /// Resets the state of groups, so that they count as missing from the index.
    mutating func forget(_ numbers: some Sequence<Int>) {
      if listedGroupCount == groups.count { incompleteSince = .now }
      for number in numbers {
        groups[number] = Group(isRearranged: true, invalidationCount: groups[number].invalidationCount + 1)
      }
    }
  }

  /// An `unsavedCount` that exceeds the size of any group, so that the group is due for saving.
  static let unsavedCountForcingSave = 1 << 30
  private static let waitMax = Duration.seconds(30)

  /// Nil if the index's directory could not be created.
  let place: IndexLocation?
  let cleanMark: CleanMark?
  package let feed = ChangeFeed()
  let state = Mutex(State())
  /// Held from reading a file until its entries are in the map, so that an older reading never replaces a newer one.
  let writeLock = Mutex(())
  /// A lock for each group, so that only one task at a time compares the group with its files.
  let comparisons = KeyedLock<Int>()

  /// Opens the index of a data directory. If the data directory is read-only, `elsewhere` names the directory for the
  /// index.
  init(in root: borrowing Directory, path: String, elsewhere: String? = nil) {
    do throws(SystemError) { place = try IndexLocation(in: root, path: path, elsewhere: elsewhere) } catch {
      place = nil
      state.withLock { $0.condition = .failed(reason: "\(error)") }
    }
    cleanMark = place.map(CleanMark.init)
    guard let place else { return }
    do throws(SystemError) { try open(in: place) } catch {
      state.withLock { $0.condition = .failed(reason: "\(error)") }
    }
    let changing = ChangingKeys(in: place)
    state.withLock { $0.changing = changing }
  }

  var changingKeys: ChangingKeys? { state.withLock { $0.changing } }

  /// Records a failure of `map` and forgets all groups. Does nothing if `map` has already been replaced.
  func fail(_ condition: Condition, _ map: IndexMap) {
    let isPresent = state.withLock { state in
      guard state.map === map else { return false }
      state.condition = condition
      state.forget(state.groups.indices)
      return true
    }
    if isPresent { changingKeys?.markInvalid() }
  }

  /// Whether listings have to wait for `Indexer.build`.
  package var needsBuilding: Bool { place != nil && state.withLock { $0.listedGroupCount < $0.groups.count } }

  /// Returns whether a listing should wait for the index to be built. An index that has been incomplete for long may
  /// stay so for hours. A listing then fails immediately, and a cluster-wide listing continues without this host.
  package func isWorthWaitingFor(at now: Instant) -> Bool {
    now.since(state.withLock { $0.incompleteSince }) < Self.waitMax
  }

  /// The reason why the map is broken or could not be created; nil if it works, even while it is being built.
  package var failure: String? {
    state.withLock { state in
      switch state.condition {
      case .open, .closed: nil
      case .broken(let reason), .failed(let reason): reason
      }
    }
  }

  /// The reason why the index cannot be built. Unlike `failure`, this is nil for a broken map that only awaits its
  /// rebuild.
  package var persistentFailure: String? {
    state.withLock { if case .failed(let reason) = $0.condition { reason } else { nil } }
  }

  /// The files and directories that could not be read when the groups were last compared with their files.
  package var unreadable: UnreadableFiles {
    state.withLock { state in state.groups.reduce(into: UnreadableFiles()) { $0.add($1.unreadable) } }
  }

  /// Marks groups whose files may have changed without being noted. They are compared with their files soon.
  package func markForComparison(_ groups: [Int]) {
    if !groups.isEmpty { writeLock.withLock { _ in markForComparisonLocked(groups) } }
  }

  /// Does the work of `markForComparison` for a caller that already holds `writeLock`.
  func markForComparisonLocked(_ groups: [Int]) {
    invalidate(groups) { state in
      for group in groups {
        state.groups[group].isSuspect = true
        state.groups[group].invalidationCount += 1
      }
    }
  }

  /// Forgets groups in which many files were added or removed at once. Listings wait until the groups have been
  /// compared again.
  func forget(_ groups: [Int]) { writeLock.withLock { _ in invalidate(groups) { $0.forget(groups) } } }

  /// Applies `note` to the state, and removes the groups' records from the map so that the next process compares them
  /// too.
  private func invalidate(_ groups: [Int], _ note: (inout State) -> Void) {
    guard !groups.isEmpty else { return }
    state.withLock { note(&$0) }
    change { map throws(SystemError) in try map.set(nil, ofGroups: groups) }
  }

  /// Runs a call that writes to the map. The caller must hold `writeLock`.
  func change(_ call: (IndexMap) throws(SystemError) -> Void) {
    _ = use { map throws(SystemError) in
      try cleanMark?.beginChange()
      defer { cleanMark?.endChange() }
      try call(map)
    }
  }

  /// Runs a call on the map. Returns nil if there is no map or if the call fails, which marks the map as broken.
  func use<Result>(_ call: (IndexMap) throws(SystemError) -> Result) -> Result? {
    guard let map = state.withLock({ $0.map }) else { return nil }
    do throws(SystemError) { return try call(map) } catch {
      fail(.broken(reason: "\(error)"), map)
      return nil
    }
  }
}

extension ListedValue {
  /// Creates the listing entry of a value from its head.
  package init(key: [UInt8], _ head: ValueHead) {
    self.init(
      key: key, byteCount: head.byteCount, checksum: head.checksum, modifiedAt: head.modifiedAt,
      contentType: head.fields.contentType, tag: head.fields.s3Tag, versionRecord: head.versionRecord)
    millisecond = head.fields.millisecond(storedAt: modifiedAt)
  }
}
