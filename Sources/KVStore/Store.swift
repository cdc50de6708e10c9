import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The values that this node keeps, one plain file each. docs/value-format.md specifies the layout.
///
/// A value is staged where no reader sees it and committed by one rename, so that a reader sees the old value
/// or the new one, whole. `StoreThreads.swift` says where its calls may block, and `Store+Parts.swift` what is built on it.
package final class Store: Sendable {
  private struct State {
    var stagedCount: UInt = 0
    var damagedCount = 0
    var quarantinedCount = 0
    /// The shards in which another process has held a directory's lock for longer than is waited for.
    var lockedShards: Set<Int> = []
    /// The most bytes of fields that a file can have; nil if that has not been found out yet.
    var fieldsBytesMax: Int?
    var mayHavePacked = false
  }

  package let dataDirectory: DataDirectory
  package let minimumFree: DiskAmount
  /// How many values there are, and of how many bytes.
  package let usage = StoreUsage()
  /// Copies of values that other hosts own, which give way to those of this one.
  package let cache = ValueCache()
  /// When values count as stored.
  package let clock: StampClock
  /// What there is, in order.
  package let index: ValueIndex
  package let staging: StagingArea
  package let readFailures = ReadFailures()
  package let vanishedValues: VanishedValues
  /// Nil if there is no place for it.
  let keyLog: KeyLog?
  /// What readers can see and the disk may not have yet.
  let pendingSyncs = PendingSyncs()
  /// Where calls may block on the disk; nil if the thread that calls may as well wait.
  let threads: StoreThreads?
  /// What makes changes durable.
  package let syncs: Syncs
  /// How the disk votes about its keys.
  package let votes: BallotStore
  let locks = CommitLocks()
  /// What the groups hold in short, as far as their files had to be read for it.
  let summaries = GroupSummaries()
  /// Which groups have other owners too.
  let gates = OwnershipFence()
  /// Held while the disk gets ready to vote.
  let preparation = Mutex(())
  /// Whether the file `format` allows versions.
  let allowsVersions: Atomic<Bool>
  /// Whether the layout gives each value several copies.
  package let hasCopies = Atomic(false)
  /// Whether the file system has turned read-only or writable since the store was opened.
  package let isRemounted = Atomic(false)
  /// Held while the file `layout` changes.
  let layoutChanges = Mutex(())
  /// From which size on a file that has lost its name is freed only when that is durable, and no lock is held.
  let keptOpenBytesMin: Int
  /// What the file system's options cost, in a line; nil if there is nothing to tell.
  package let mountNotice: String?
  /// Why the file system is unfit for values.
  package let fileSystemProblems: [Problem]
  /// Closes large files that have lost their names; nil if the thread that calls may as well wait.
  let closer: FileCloser?
  /// What readers have found out about files.
  let knownValues: KnownValues
  let sharedMarks = SharedMarks()
  private let state = Mutex(State())

  /// Opens the data directory, makes what is missing in it and empties `staging/`. Without `threads`, calls
  /// block where they are made. So many small values stay open at most. A read-only file system is opened only with a directory for its index.
  package init(
    path: String, durability: Durability, minimumFree: DiskAmount, stateDirectory: String? = nil,
    threads: StoreThreads? = nil, closer: FileCloser? = nil, keptOpenMax: Int = 128, clock: StampClock = StampClock(),
    readOnlyIndexPath: String? = nil
  ) throws(StoreOpenError) {
    (self.threads, self.clock) = (threads, clock)
    knownValues = KnownValues(openCountMax: keptOpenMax)
    vanishedValues = VanishedValues(dataPath: path)
    dataDirectory = try DataDirectory.open(
      path: path, stateDirectory: stateDirectory, mayBeReadOnly: readOnlyIndexPath != nil)
    let lacks = dataDirectory.isReadOnly ? [] : try dataDirectory.tryFileSystem(path)
    staging = StagingArea(dataDirectory)
    votes = try BallotStore(
      in: dataDirectory.root, path: path, memory: dataDirectory.memory, isReadOnly: dataDirectory.isReadOnly)
    do throws(SystemError) { allowsVersions = Atomic(try DataDirectory.allowsVersions(dataDirectory.root)) } catch {
      throw .unusable(path: path, error)
    }
    index = ValueIndex(
      in: dataDirectory.root, path: path, elsewhere: dataDirectory.isReadOnly ? readOnlyIndexPath : nil)
    self.closer = closer
    self.minimumFree = minimumFree
    let isOrdered = dataDirectory.values.syncsInOrder
    syncs = Syncs(durability, isOrdered: isOrdered, threads: threads?.sync)
    keyLog = dataDirectory.isReadOnly ? nil : index.place.flatMap { try? KeyLog(in: $0, syncsInOrder: isOrdered) }
    let commitsAsynchronously = dataDirectory.values.commitsAsynchronously == true
    keptOpenBytesMin = commitsAsynchronously ? 0 : 1 << 20
    let shown = PrintableText.escape(Array(path.utf8))
    mountNotice =
      commitsAsynchronously
      ? "\(shown) is mounted with journal_async_commit, so that each value is synced twice: mount it without" : nil
    fileSystemProblems =
      lacks.map { Problem(.fileSystemUnfit, "the file system of \(shown) \($0)") }
      + [try? MountTable().objection(to: path)].compactMap {
        $0.map { Problem(.fileSystemUnfit, "\(shown) \($0)", severity: .note) }
      }
    // What the last process had yet to log has gone with it.
    if index.isOnProbation { keyLog?.postpone(groups: Array(ValuePath.shards.indices)) }
    indexer.lookAtDirectories()
    audit.recordVanishedValues()
    if dataDirectory.isReadOnly { return }
    // The last process may have died between a rename and its sync. Where syncs are in order, that of the votes was enough.
    guard durability == .full, !isOrdered else { return }
    do throws(SystemError) { try dataDirectory.values.syncFileSystem() } catch { throw .unusable(path: path, error) }
  }

  /// What the cluster knows the disk by.
  package var disk: DiskID { votes.record.disk ?? DiskID(dataDirectory.identifier) }

  /// A ballot for a value of this node's.
  package func stamp() async throws(SystemError) -> Ballot {
    if let ballot = votes.stampAtOnce() { return ballot }
    return try await perform { () async throws(SystemError) in try votes.stamp() }
  }

  /// A ballot for a round of this node's own; nil if the disk cannot say that it was given.
  package func ballot(above highest: Ballot) async -> Ballot? {
    if let ballot = votes.ballotAtOnce(above: highest) { return ballot }
    do throws(SystemError) {
      return try await perform { () async throws(SystemError) in try votes.ballot(above: highest) }
    } catch {
      return nil
    }
  }

  /// Takes part in nothing any more that the disk may have promised before it was put back. False if that cannot be written.
  package func skipBallotsAfterRestore(_ remembered: DiskHistory) async -> Bool {
    await perform { (try? votes.skipBallotsAfterRestore(remembered)) != nil }
  }

  /// Notes that the disk's votes do not count. If that cannot be written, the next process is told again.
  package func withholdVotes() async { await perform { _ = try? votes.withhold() } }

  /// Leaves the directory in order: the next start finds what it needs. Nothing is stored after this.
  package func close() throws(SystemError) {
    indexer.closeIndex()
    try votes.close()
  }

  /// Begins a value. Its length, where known, is reserved on the disk at once, unless it is written at once anyway. It can
  /// be committed as long as this node decides about its group alone, as it has since the epoch.
  package func stage(_ key: Key, byteCount: Int?, epoch: UInt64 = 0) throws(StoreError) -> StagedValue {
    try checkWritable()
    // An old delete marker is an empty value.
    if !key.mayUseReserve, !key.isOldVersion || byteCount != 0 { try awaitSpace(for: byteCount ?? 0) }
    let number = state.withLock { state in
      state.stagedCount += 1
      return state.stagedCount
    }
    var value = try StagedValue(key: key, name: String(number), epoch: epoch, store: self)
    if let byteCount, byteCount > SmallContent.bytesMax { try value.reserve(byteCount: byteCount) }
    return value
  }

  /// Fails if a key's value is not as the condition demands: told early, it saves sending a value in vain.
  package func check(_ condition: WriteCondition, _ key: Key) async throws(StoreError) {
    guard !condition.isEmpty else { return }
    do throws(StoreError) {
      try await perform { () throws(StoreError) in
        guard let place = try openPlace(of: key) else { return try condition.check(nil) }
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
    case .preconditionFailed, .repeatedOtherwise: try await pendingSyncs.wait(for: key)
    default: break
    }
  }

  /// Writes, syncs and removes a small file, to find out whether the disk answers and, with `forValues`, would take a value.
  package func probe(forValues: Bool = true) throws(StoreError) {
    try checkWritable()
    if isOpenedReadOnly {
      isRemounted.store(!dataDirectory.root.isOnReadOnlyFileSystem, ordering: .relaxed)
      throw .readOnly(reason: "Read-only file system; kvctl disk remove moves its values to other disks")
    }
    try? makeSpace(for: 0)
    do throws(SystemError) {
      defer { _ = try? dataDirectory.staging.removeFile(StoreName.probe) }
      let file = try dataDirectory.staging.createFile(StoreName.probe)
      try Array("probe\n".utf8).withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
      let began = Instant.now
      try syncs.now(file)
      syncs.noteDuration(since: began)
      if fieldsBytesMax == nil { fieldsBytesMax = (try? file.fieldsBytesMax()) ?? nil }
    } catch {
      isRemounted.store(error.isReadOnly, ordering: .relaxed)
      throw StoreError(writing: error)
    }
    if forValues { try makeSpace(for: 0) }
  }

  /// The most bytes of fields that can be kept beside a value here, once a probe has found out.
  private(set) var fieldsBytesMax: Int? {
    get { state.withLock { $0.fieldsBytesMax } }
    set { state.withLock { $0.fieldsBytesMax = newValue } }
  }

  /// Whether the data directory's format allowed packed files when values were last counted. Only counts rely on it.
  var mayHavePacked: Bool {
    get { state.withLock { $0.mayHavePacked } }
    set { state.withLock { $0.mayHavePacked = newValue } }
  }

  /// When a packer and a check last exchanged a value's file, in nanoseconds since 1970. The counts do not follow these exchanges.
  package var exchangeTimes: [Int64?] {
    [StoreName.packing, StoreName.quarantine].map { (try? dataDirectory.root.status(of: $0))?.modifiedAtNanoseconds }
  }

  /// Whether the store was opened on a read-only file system. It then only serves its values, to clients and to their next owners.
  package var isOpenedReadOnly: Bool { dataDirectory.isReadOnly }

  /// Frees the room that the index of a read-only store takes elsewhere.
  package func discardTemporaryIndex() { if isOpenedReadOnly { try? index.place?.removeMap() } }

  /// Why the store takes no changes, if it does not.
  package var readOnlyReason: String? { syncs.failedReason }

  /// How often a stored value was found not to be what was stored.
  package var damagedCount: Int { state.withLock { $0.damagedCount } }

  /// How many files were in `quarantine/` at the last look.
  package var quarantinedCount: Int {
    get { state.withLock { $0.quarantinedCount } }
    set { state.withLock { $0.quarantinedCount = newValue } }
  }

  /// Counts what the disk has made durable: while it grows, the store gets on. What the page cache takes or gives proves
  /// nothing of the disk.
  package var progress: Int { syncs.finishedCount }

  /// Fails if nothing can be made durable any more.
  func checkWritable() throws(StoreError) {
    if let reason = readOnlyReason { throw .readOnly(reason: reason) }
  }

  /// Frees the space of a large file that has lost its name, without a client having to wait for that.
  func free(_ file: Handoff<File>) {
    if let closer { closer.close(file) } else { _ = file.take() }
  }

  /// Whether another process was found to keep a directory of the shard to itself.
  func isLocked(shard: Int) -> Bool { state.withLock { $0.lockedShards.contains(shard) } }

  /// Takes note of whether another process keeps a directory of the shard to itself.
  func noteLock(shard: Int, isHeld: Bool) {
    state.withLock { state in
      if isHeld { state.lockedShards.insert(shard) } else { state.lockedShards.remove(shard) }
    }
  }

  /// Opens what lies in a place, or nil if that is no value.
  func value(in place: borrowing Place) throws(StoreError) -> StoredValue? {
    try notingFailure(of: place.key) { () throws(StoreError) in try openValue(in: place) }
  }

  private func openValue(in place: borrowing Place) throws(StoreError) -> StoredValue? {
    let opened = try StoreError.reading { () throws(SystemError) in
      try place.directory.openFile(place.path.fileName)
    }
    guard let file = opened else { return nil }
    let status: File.Status
    do throws(SystemError) { status = try file.status() } catch { throw .failed(error) }
    guard status.isRegular else { return nil }
    do throws(StoreError) {
      return try StoredValue.read(file, status, of: place.key)
    } catch {
      if case .damaged = error { state.withLock { $0.damagedCount += 1 } }
      throw error
    }
  }
}
