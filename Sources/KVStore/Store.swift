import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The values on one disk, each stored as a plain file. docs/internals/formats.md specifies the format.
///
/// A value is staged where no reader sees it and is committed by a single rename, so a reader sees either the complete
/// old value or the complete new one. `StoreThreads` describes the threads on which calls may block.
///
/// The store opens the data directory and assembles its components. Each component is given the others that it uses,
/// and none refers back to the store.
package final class Store: Sendable {
  private struct State {
    var quarantinedCount = 0
    /// The maximum size of a file's fields; nil until it has been measured.
    var fieldsBytesMax: Int?
  }

  package let dataDirectory: DataDirectory
  package let features: StoreFeatures
  /// The number of values and their total size.
  package let usage = StoreUsage()
  /// Cached copies of values that other hosts own. They are evicted when this host's own values need the space.
  package let cache = ValueCache()
  /// The clock for the storage times of values.
  package let clock: TimestampClock
  /// The ordered index of the stored keys.
  package let index: ValueIndex
  package let staging: StagingArea
  package let vanishedValues: VanishedValues
  /// Makes changes durable.
  package let syncs: Syncs
  /// The disk's ballots and voting state.
  package let votes: BallotStore
  package let reserve: Reserve
  package let cacheFiles: CacheFiles
  package let freeSpace: FreeSpace
  package let files: ValueFiles
  package let records: KeyRecords
  package let keyLogWriter: KeyLogWriter
  package let indexer: Indexer
  package let holdingDirectories: HoldingDirectories
  package let writer: ValueWriter
  package let verifier: Verifier
  package let blobs: StagedBlobs
  package let acceptor: AcceptorFiles
  package let groupFiles: GroupFiles
  /// Whether the last probe found that the file system has become read-only or writable since the store was opened.
  package let isRemounted = Atomic(false)
  private let isOutOfService = Atomic(false)
  /// A one-line notice about mount options that slow the store down; nil if there are none.
  package let mountNotice: String?
  /// The reasons, if any, why the file system is unsuitable for values.
  package let fileSystemProblems: [Problem]
  /// The threads on which calls may block on the disk; nil if calls block the calling thread.
  let threads: StoreThreads?
  /// Records which groups this node decides alone and which have other owners too.
  let ownershipFence = OwnershipFence()
  /// Held while the disk syncs its earlier writes in preparation for voting.
  let votePreparationLock = Mutex(())
  /// Held while the file `layout` changes.
  let layoutFileLock = Mutex(())
  private let state = Mutex(State())

  package var audit: IndexAudit { IndexAudit(indexer: indexer) }
  package var joining: Joining {
    Joining(holdingDirectories: holdingDirectories, indexer: indexer, keyLog: keyLogWriter.keyLog)
  }

  /// Opens the data directory, creates whatever is missing in it, and empties `staging/`.
  ///
  /// Without `threads`, calls block the calling thread. At most `keptOpenMax` small values are kept open. A read-only
  /// file system is opened only if `readOnlyIndexPath` names a directory for its index.
  package init(
    path: String, durability: Durability, minimumFree: DiskAmount, stateDirectory: String? = nil,
    threads: StoreThreads? = nil, closer: FileCloser? = nil, keptOpenMax: Int = 128,
    clock: TimestampClock = TimestampClock(),
    readOnlyIndexPath: String? = nil
  ) throws(StoreOpenError) {
    (self.threads, self.clock) = (threads, clock)
    dataDirectory = try DataDirectory.open(
      path: path, stateDirectory: stateDirectory, mayBeReadOnly: readOnlyIndexPath != nil)
    let isReadOnly = dataDirectory.isReadOnly
    fileSystemProblems = Self.problems(
      ofFileSystemAt: path, lacking: isReadOnly ? [] : try dataDirectory.probeFileSystem(path))
    votes = try BallotStore(
      in: dataDirectory.root, path: path, hostRecord: dataDirectory.hostRecord, isReadOnly: isReadOnly)
    do throws(SystemError) { features = try StoreFeatures(dataDirectory) } catch { throw .unusable(path: path, error) }
    index = ValueIndex(in: dataDirectory.root, path: path, elsewhere: isReadOnly ? readOnlyIndexPath : nil)
    let isOrdered = dataDirectory.values.syncsInOrder
    let keyLog = isReadOnly ? nil : index.place.flatMap { try? KeyLog(in: $0, syncsInOrder: isOrdered) }
    let commitsAsynchronously = dataDirectory.values.commitsAsynchronously == true
    mountNotice = commitsAsynchronously ? Self.asynchronousCommitNotice(path) : nil

    syncs = Syncs(durability, isOrdered: isOrdered, threads: threads?.sync)
    staging = StagingArea(dataDirectory)
    holdingDirectories = HoldingDirectories(dataDirectory: dataDirectory, syncs: syncs, threads: threads)
    vanishedValues = VanishedValues(dataDirectory, features, path: path)
    reserve = Reserve(dataDirectory, features, cache, minimumFree: minimumFree)
    cacheFiles = CacheFiles(dataDirectory, cache, reserve, threads: threads)
    freeSpace = FreeSpace(reserve, cacheFiles, syncs, closer: closer, threads: threads)
    files = ValueFiles(dataDirectory, syncs, ValueFileCache(openCountMax: keptOpenMax), threads: threads)
    records = KeyRecords(files, features, index, ownershipFence)
    keyLogWriter = KeyLogWriter(keyLog, records, features, index, reserve, vanishedValues)
    indexer = Indexer(index, records, features, usage, reserve, keyLogWriter, vanishedValues)
    let changes = KeyChanges(
      indexer, votes, ownershipFence, freeSpace, holdingDirectories,
      keptOpenBytesMin: commitsAsynchronously ? 0 : 1 << 20)
    writer = ValueWriter(changes, staging, freeSpace, votes, ownershipFence, clock)
    verifier = Verifier(changes, features)
    blobs = StagedBlobs(staging, records, verifier, freeSpace, clock)
    acceptor = AcceptorFiles(writer, blobs, features)
    groupFiles = GroupFiles(indexer, acceptor, changes, holdingDirectories, keyLog)

    // After a crash, the keys that the previous process had queued for the log are lost.
    if index.isOnProbation { keyLog?.postpone(groups: Array(ValuePath.shards.indices)) }
    indexer.detectExternalChanges()
    vanishedValues.record()
    if isReadOnly { return }
    // The previous process may have died between a rename and its sync. If syncs are ordered, the sync by `BallotStore`
    // has already covered that.
    guard durability == .full, !isOrdered else { return }
    do throws(SystemError) { try dataDirectory.values.syncFileSystem() } catch { throw .unusable(path: path, error) }
  }

  private static func problems(ofFileSystemAt path: String, lacking lacks: [String]) -> [Problem] {
    let shown = PrintableText.escape(Array(path.utf8))
    let objection = try? MountTable().unsuitabilityReason(to: path)
    return lacks.map { Problem(.fileSystemUnfit, "the file system of \(shown) \($0)") }
      + (objection.map { [Problem(.fileSystemUnfit, "\(shown) \($0)", severity: .note)] } ?? [])
  }

  private static func asynchronousCommitNotice(_ path: String) -> String {
    let shown = PrintableText.escape(Array(path.utf8))
    return "\(shown) is mounted with journal_async_commit, so that each value is synced twice: mount it without"
  }

  /// The identifier by which the cluster knows this disk.
  package var disk: DiskID { votes.record.disk ?? DiskID(dataDirectory.identifier) }

  /// Returns a new ballot for a value that this node stores without a vote.
  package func nextSoleOwnerBallot() async throws(SystemError) -> Ballot {
    if let ballot = votes.nextSoleOwnerBallotWithoutIO() { return ballot }
    return try await threads.perform { () async throws(SystemError) in try votes.nextSoleOwnerBallot() }
  }

  /// Returns a ballot above `highest` for a round that this node coordinates. Returns nil if the disk cannot durably
  /// record its use.
  package func ballot(above highest: Ballot) async -> Ballot? {
    if let ballot = votes.ballotWithoutIO(above: highest) { return ballot }
    do throws(SystemError) {
      return try await threads.perform { () async throws(SystemError) in try votes.ballot(above: highest) }
    } catch {
      return nil
    }
  }

  /// After a restore, makes the disk refuse all ballots that it may have promised before. Returns false if that cannot
  /// be written.
  package func skipBallotsAfterRestore(_ remembered: DiskProgress) async -> Bool {
    await threads.perform { (try? votes.skipBallotsAfterRestore(remembered)) != nil }
  }

  /// Records that the disk's votes do not count. If the write fails, the other hosts report the restore again to the
  /// next process.
  package func withholdVotes() async { await threads.perform { _ = try? votes.withholdVotes() } }

  /// Closes the store cleanly, so that the next start can reuse the index and the ballot horizon. Nothing may be stored
  /// after this.
  package func close() throws(SystemError) {
    indexer.closeIndex()
    try votes.close()
  }

  /// Returns a page of the listing, restricted to the keys that `isOwn` accepts.
  package func page(_ request: ListRequest, isOwn: (Key) -> Bool) async throws(ValueIndex.Unusable) -> ListPage {
    try await threads.perform { () throws(ValueIndex.Unusable) in try indexPage(request, isOwn: isOwn) }
  }

  /// Does the work of `page` on the calling thread.
  func indexPage(_ request: ListRequest, isOwn: (Key) -> Bool) throws(ValueIndex.Unusable) -> ListPage {
    indexer.update()
    return try index.page(request, isOwn: isOwn)
  }

  /// Opens a key's value like `ValueFiles.open`, and waits until the value or its absence is durable. Must be called on
  /// the store's threads, as within a transfer.
  package func openDurable(_ key: Key) async throws(StoreError) -> StoredValue? {
    let value = try files.open(key)
    if value == nil { audit.noteAbsence(of: key) }
    try await files.pendingSyncs.wait(for: key)
    return value
  }

  /// Writes, syncs and removes a small file to test whether the disk responds. With `forValues`, also throws if there
  /// is no free space for values.
  package func probe(forValues: Bool = true) throws(StoreError) {
    try syncs.checkWritable()
    if isOpenedReadOnly {
      isRemounted.store(!dataDirectory.root.isOnReadOnlyFileSystem, ordering: .relaxed)
      throw .readOnly(reason: "Read-only file system; kvctl disk remove moves its values to other disks")
    }
    try? freeSpace.makeSpace(for: 0)
    do throws(SystemError) {
      defer { _ = try? dataDirectory.staging.removeFile(StoreName.probe) }
      let file = try dataDirectory.staging.createFile(StoreName.probe)
      try Array("probe\n".utf8).withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
      let began = Instant.now
      try syncs.syncNow(file)
      syncs.noteDuration(since: began)
      if fieldsBytesMax == nil { fieldsBytesMax = (try? file.fieldsBytesMax()) ?? nil }
    } catch {
      isRemounted.store(error.isReadOnly, ordering: .relaxed)
      throw StoreError(writing: error)
    }
    if forValues { try freeSpace.makeSpace(for: 0) }
  }

  /// The maximum size of a value's fields on this disk; nil until a probe has measured it.
  private(set) var fieldsBytesMax: Int? {
    get { state.withLock { $0.fieldsBytesMax } }
    set { state.withLock { $0.fieldsBytesMax = newValue } }
  }

  /// When `kvctl compress` and `kvctl check` each last exchanged a value's file, in nanoseconds since 1970. These
  /// exchanges do not update `usage`.
  package var lastFileExchangeTimes: [Int64?] {
    [StoreName.packing, StoreName.quarantine].map { (try? dataDirectory.root.status(of: $0))?.modifiedAtNanoseconds }
  }

  /// Whether the store was opened on a read-only file system. It then only serves its values, to clients and to the
  /// values' next owners.
  package var isOpenedReadOnly: Bool { dataDirectory.isReadOnly }

  /// False once the host has taken the disk out of service. Transfers must then stop using the store, because the disk
  /// cannot be reopened while one of them keeps the store, and with it the lock on its directory.
  package var isInService: Bool { !isOutOfService.load(ordering: .relaxed) }

  package func takeOutOfService() { isOutOfService.store(true, ordering: .relaxed) }

  /// Removes the index that a read-only store keeps in another directory, to free its space.
  package func discardTemporaryIndex() { if isOpenedReadOnly { try? index.place?.removeMap() } }

  /// The number of files in `quarantine/` when it was last scanned.
  package var quarantinedCount: Int {
    get { state.withLock { $0.quarantinedCount } }
    set { state.withLock { $0.quarantinedCount = newValue } }
  }

  /// A counter that grows as long as the disk makes progress. It counts completed syncs, because reads and writes that
  /// the page cache serves prove nothing about the disk.
  package var progressCounter: Int { syncs.finishedCount }
}
