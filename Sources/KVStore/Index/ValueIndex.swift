import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// An index of what the files say, for listings, comparisons and counts. It is never the truth: no vote and no move relies on it.
///
/// A change only notes its key. The files of the noted keys are read into the index in batches, and before each use of it. A group
/// is used once it has been compared with its files.
package final class ValueIndex: Sendable {
  /// Why it cannot be listed.
  package enum Unusable: Error, Equatable, Sendable {
    /// It is being made; so many of the 256 directories are in it.
    case building(shardCount: Int)
    case failed(reason: String)
  }

  enum Condition: Sendable {
    case open(IndexMap)
    /// The map took a change or gave an entry no more. LMDB may never do so again, so that another has to be opened.
    case broken(reason: String)
    /// It could not be made.
    case failed(reason: String)
    case closed
  }

  /// What is known of a group.
  struct Group {
    /// Nil until it has been compared with its files.
    var record: GroupRecord?
    /// Whether its files may have changed without the index. It is still listed.
    var isSuspect = false
    /// Whether it is known that files were moved or removed, so that a missing one has not vanished.
    var isRearranged = false
    /// How often it has become missing or suspect, which outdates a comparison in progress.
    var doubtCount = 0
    /// How many of its keys have changed since its `SavedListing` was written.
    var unsavedCount = 0
    /// What the last comparison could not read.
    var unreadable = UnreadableFiles()
    /// When its directory had last changed, and the node's own changes until then.
    var directory: (changedAtNanoseconds: Int64, stamp: StoreUsage.ChangeStamp)?

    var needsComparison: Bool { record == nil || isSuspect }
  }

  struct State {
    var condition = Condition.closed
    var groups = [Group](repeating: Group(), count: Slot.groupCount)
    /// When it was last whole, or opened.
    var incompleteSince = Instant.now
    var changes = IndexChanges()
    /// Nil if the start after a kill cannot use the index.
    var changing: ChangingKeys?
    /// From when on `changing` is to vouch for the map; nil once it does.
    var probationEnd: Instant? = .now
    /// How many changes there had been when `Indexer.syncAtRest` was last called.
    var restingChangeCount: Int?

    var map: IndexMap? { if case .open(let map) = condition { map } else { nil } }
    var listedGroupCount: Int { groups.count { $0.record != nil } }

    /// Forgets what is known of groups.
    mutating func forget(_ numbers: some Sequence<Int>) {
      if listedGroupCount == groups.count { incompleteSince = .now }
      for number in numbers { groups[number] = Group(isRearranged: true, doubtCount: groups[number].doubtCount + 1) }
    }
  }

  /// More keys than a group has.
  static let allUnsaved = 1 << 30
  private static let waitMax = Duration.seconds(30)

  /// Nil if there is no place for one.
  let place: IndexPlace?
  let cleanMark: CleanMark?
  package let feed = ChangeFeed()
  let state = Mutex(State())
  /// Held from reading files until the map says what they said, so that an older reading never replaces a newer one.
  let writing = Mutex(())
  /// One task at a time compares a group with its files.
  let comparisons = Turns<Int>()

  /// Opens the index of a data directory. It lies `elsewhere` if that cannot be written.
  init(in root: borrowing Directory, path: String, elsewhere: String? = nil) {
    do throws(SystemError) { place = try IndexPlace(in: root, path: path, elsewhere: elsewhere) } catch {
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

  var changing: ChangingKeys? { state.withLock { $0.changing } }

  /// Takes note of a failure, unless another map has come into the place of the one that failed.
  func fail(_ condition: Condition, _ map: IndexMap) {
    let isPresent = state.withLock { state in
      guard state.map === map else { return false }
      state.condition = condition
      state.forget(state.groups.indices)
      return true
    }
    if isPresent { changing?.withdraw() }
  }

  /// Whether listings have to wait for `Indexer.build`.
  package var needsBuilding: Bool { place != nil && state.withLock { $0.listedGroupCount < $0.groups.count } }

  /// Whether a listing should wait for that. If the index has been incomplete for long, it may stay so for hours: a listing then
  /// fails at once, and one of the cluster goes on without this host.
  package func isWorthWaitingFor(at now: Instant) -> Bool {
    now.since(state.withLock { $0.incompleteSince }) < Self.waitMax
  }

  /// Why it cannot be used as it is; nil while it is only to be made.
  package var failure: String? {
    state.withLock { state in
      switch state.condition {
      case .open, .closed: nil
      case .broken(let reason), .failed(let reason): reason
      }
    }
  }

  /// Why it cannot be made, unlike one that is only to be made again.
  package var lastingFailure: String? {
    state.withLock { if case .failed(let reason) = $0.condition { reason } else { nil } }
  }

  /// What could not be read when the groups were last compared with their files.
  package var unreadable: UnreadableFiles {
    state.withLock { state in state.groups.reduce(into: UnreadableFiles()) { $0.add($1.unreadable) } }
  }

  /// Says that files of these groups may have changed without a note. They are compared soon.
  package func suspect(_ groups: [Int]) {
    if !groups.isEmpty { writing.withLock { _ in suspectWhileWriting(groups) } }
  }

  /// The same for the holder of `writing`.
  func suspectWhileWriting(_ groups: [Int]) {
    doubt(groups) { state in
      for group in groups {
        state.groups[group].isSuspect = true
        state.groups[group].doubtCount += 1
      }
    }
  }

  /// Says that many files of these groups have come or gone. Listings wait until the groups are compared.
  func forget(_ groups: [Int]) { writing.withLock { _ in doubt(groups) { $0.forget(groups) } } }

  /// The next process must have the same doubt.
  private func doubt(_ groups: [Int], _ note: (inout State) -> Void) {
    guard !groups.isEmpty else { return }
    state.withLock { note(&$0) }
    change { map throws(SystemError) in try map.set(nil, ofGroups: groups) }
  }

  /// Runs a call that writes to the map. The caller holds `writing`.
  func change(_ call: (IndexMap) throws(SystemError) -> Void) {
    _ = use { map throws(SystemError) in
      try cleanMark?.beginChange()
      defer { cleanMark?.endChange() }
      try call(map)
    }
  }

  /// Runs a call on the map. Nil if there is no map or the call fails, which breaks the map.
  func use<Result>(_ call: (IndexMap) throws(SystemError) -> Result) -> Result? {
    guard let map = state.withLock({ $0.map }) else { return nil }
    do throws(SystemError) { return try call(map) } catch {
      fail(.broken(reason: "\(error)"), map)
      return nil
    }
  }
}

extension ListedValue {
  /// What a listing tells of a value with that head.
  package init(key: [UInt8], _ head: ValueHead) {
    self.init(
      key: key, byteCount: head.byteCount, checksum: head.checksum, modifiedAt: head.modifiedAt,
      contentType: head.fields.contentType, tag: head.fields.s3Tag, versionRecord: head.versionRecord)
    millisecond = head.fields.millisecond(storedAt: modifiedAt)
  }
}
