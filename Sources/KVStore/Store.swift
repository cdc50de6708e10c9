import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The values that this node keeps, one plain file each. docs/internals/formats.md specifies the layout.
///
/// A value is staged where no reader sees it and committed by one rename, so that a reader sees the old value
/// or the new one, whole. `StoreThreads.swift` says where its calls may block.
///
/// The store opens the directory and puts its parts together. Each part is given those that it uses, and none knows the store.
package final class Store: Sendable {
  private struct State {
    var quarantinedCount = 0
    /// The most bytes of fields that a file can have; nil if that has not been found out yet.
    var fieldsBytesMax: Int?
  }

  package let dataDirectory: DataDirectory
  package let features: StoreFeatures
  /// How many values there are, and of how many bytes.
  package let usage = StoreUsage()
  /// Copies of values that other hosts own, which give way to those of this one.
  package let cache = ValueCache()
  /// When values count as stored.
  package let clock: StampClock
  /// What there is, in order.
  package let index: ValueIndex
  package let staging: StagingArea
  package let vanishedValues: VanishedValues
  /// What makes changes durable.
  package let syncs: Syncs
  /// How the disk votes about its keys.
  package let votes: BallotStore
  package let reserve: Reserve
  package let cacheFiles: CacheFiles
  package let freeSpace: FreeSpace
  package let files: ValueFiles
  package let records: KeyRecords
  package let keyLogWriter: KeyLogWriter
  package let indexer: Indexer
  package let shelves: Shelves
  package let writer: ValueWriter
  package let verifier: Verifier
  package let blobs: StagedBlobs
  package let acceptor: AcceptorFiles
  package let groupFiles: GroupFiles
  /// Whether the file system has turned read-only or writable since the store was opened.
  package let isRemounted = Atomic(false)
  /// What the file system's options cost, in a line; nil if there is nothing to tell.
  package let mountNotice: String?
  /// Why the file system is unfit for values.
  package let fileSystemProblems: [Problem]
  /// Where calls may block on the disk; nil if the thread that calls may as well wait.
  let threads: StoreThreads?
  /// Which groups have other owners too.
  let gates = OwnershipFence()
  /// Held while the disk gets ready to vote.
  let preparation = Mutex(())
  /// Held while the file `layout` changes.
  let layoutChanges = Mutex(())
  private let state = Mutex(State())

  package var audit: IndexAudit { IndexAudit(indexer: indexer) }
  package var joining: Joining { Joining(shelves: shelves, indexer: indexer, keyLog: keyLogWriter.keyLog) }

  /// Opens the data directory, makes what is missing in it and empties `staging/`. Without `threads`, calls
  /// block where they are made. So many small values stay open at most. A read-only file system is opened only with a directory for its index.
  package init(
    path: String, durability: Durability, minimumFree: DiskAmount, stateDirectory: String? = nil,
    threads: StoreThreads? = nil, closer: FileCloser? = nil, keptOpenMax: Int = 128, clock: StampClock = StampClock(),
    readOnlyIndexPath: String? = nil
  ) throws(StoreOpenError) {
    (self.threads, self.clock) = (threads, clock)
    dataDirectory = try DataDirectory.open(
      path: path, stateDirectory: stateDirectory, mayBeReadOnly: readOnlyIndexPath != nil)
    let isReadOnly = dataDirectory.isReadOnly
    fileSystemProblems = Self.problems(
      ofFileSystemAt: path, lacking: isReadOnly ? [] : try dataDirectory.tryFileSystem(path))
    votes = try BallotStore(in: dataDirectory.root, path: path, memory: dataDirectory.memory, isReadOnly: isReadOnly)
    do throws(SystemError) { features = try StoreFeatures(dataDirectory) } catch { throw .unusable(path: path, error) }
    index = ValueIndex(in: dataDirectory.root, path: path, elsewhere: isReadOnly ? readOnlyIndexPath : nil)
    let isOrdered = dataDirectory.values.syncsInOrder
    let keyLog = isReadOnly ? nil : index.place.flatMap { try? KeyLog(in: $0, syncsInOrder: isOrdered) }
    let commitsAsynchronously = dataDirectory.values.commitsAsynchronously == true
    mountNotice = commitsAsynchronously ? Self.asynchronousCommitNotice(path) : nil

    syncs = Syncs(durability, isOrdered: isOrdered, threads: threads?.sync)
    staging = StagingArea(dataDirectory)
    shelves = Shelves(dataDirectory: dataDirectory, syncs: syncs, threads: threads)
    vanishedValues = VanishedValues(dataDirectory, features, path: path)
    reserve = Reserve(dataDirectory, features, cache, minimumFree: minimumFree)
    cacheFiles = CacheFiles(dataDirectory, cache, reserve, threads: threads)
    freeSpace = FreeSpace(reserve, cacheFiles, syncs, closer: closer, threads: threads)
    files = ValueFiles(dataDirectory, syncs, KnownValues(openCountMax: keptOpenMax), threads: threads)
    records = KeyRecords(files, features, index, gates)
    keyLogWriter = KeyLogWriter(keyLog, records, features, index, reserve, vanishedValues)
    indexer = Indexer(index, records, features, usage, reserve, keyLogWriter, vanishedValues)
    let changes = KeyChanges(
      indexer, votes, gates, freeSpace, shelves, keptOpenBytesMin: commitsAsynchronously ? 0 : 1 << 20)
    writer = ValueWriter(changes, staging, freeSpace, votes, gates, clock)
    verifier = Verifier(changes, features)
    blobs = StagedBlobs(staging, records, verifier, freeSpace, clock)
    acceptor = AcceptorFiles(writer, blobs, features)
    groupFiles = GroupFiles(indexer, acceptor, changes, shelves, keyLog)

    // What the last process had yet to log has gone with it.
    if index.isOnProbation { keyLog?.postpone(groups: Array(ValuePath.shards.indices)) }
    indexer.lookAtDirectories()
    vanishedValues.record()
    if isReadOnly { return }
    // The last process may have died between a rename and its sync. Where syncs are in order, that of the votes was enough.
    guard durability == .full, !isOrdered else { return }
    do throws(SystemError) { try dataDirectory.values.syncFileSystem() } catch { throw .unusable(path: path, error) }
  }

  private static func problems(ofFileSystemAt path: String, lacking lacks: [String]) -> [Problem] {
    let shown = PrintableText.escape(Array(path.utf8))
    let objection = try? MountTable().objection(to: path)
    return lacks.map { Problem(.fileSystemUnfit, "the file system of \(shown) \($0)") }
      + (objection.map { [Problem(.fileSystemUnfit, "\(shown) \($0)", severity: .note)] } ?? [])
  }

  private static func asynchronousCommitNotice(_ path: String) -> String {
    let shown = PrintableText.escape(Array(path.utf8))
    return "\(shown) is mounted with journal_async_commit, so that each value is synced twice: mount it without"
  }

  /// What the cluster knows the disk by.
  package var disk: DiskID { votes.record.disk ?? DiskID(dataDirectory.identifier) }

  /// A ballot for a value of this node's.
  package func stamp() async throws(SystemError) -> Ballot {
    if let ballot = votes.stampAtOnce() { return ballot }
    return try await threads.perform { () async throws(SystemError) in try votes.stamp() }
  }

  /// A ballot for a round of this node's own; nil if the disk cannot say that it was given.
  package func ballot(above highest: Ballot) async -> Ballot? {
    if let ballot = votes.ballotAtOnce(above: highest) { return ballot }
    do throws(SystemError) {
      return try await threads.perform { () async throws(SystemError) in try votes.ballot(above: highest) }
    } catch {
      return nil
    }
  }

  /// Takes part in nothing any more that the disk may have promised before it was put back. False if that cannot be written.
  package func skipBallotsAfterRestore(_ remembered: DiskHistory) async -> Bool {
    await threads.perform { (try? votes.skipBallotsAfterRestore(remembered)) != nil }
  }

  /// Notes that the disk's votes do not count. If that cannot be written, the next process is told again.
  package func withholdVotes() async { await threads.perform { _ = try? votes.withhold() } }

  /// Leaves the directory in order: the next start finds what it needs. Nothing is stored after this.
  package func close() throws(SystemError) {
    indexer.closeIndex()
    try votes.close()
  }

  /// A page of the values of the keys that `isOwn` lets through.
  package func page(_ request: ListRequest, isOwn: (Key) -> Bool) async throws(ValueIndex.Unusable) -> ListPage {
    try await threads.perform { () throws(ValueIndex.Unusable) in try indexPage(request, isOwn: isOwn) }
  }

  /// The same on this thread.
  func indexPage(_ request: ListRequest, isOwn: (Key) -> Bool) throws(ValueIndex.Unusable) -> ListPage {
    indexer.update()
    return try index.page(request, isOwn: isOwn)
  }

  /// `open` that waits until what it finds is durable. Inside a transfer.
  package func openDurable(_ key: Key) async throws(StoreError) -> StoredValue? {
    let value = try files.open(key)
    if value == nil { audit.noteAbsence(of: key) }
    try await files.pendingSyncs.wait(for: key)
    return value
  }

  /// Writes, syncs and removes a small file, to find out whether the disk answers and, with `forValues`, would take a value.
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
      try syncs.now(file)
      syncs.noteDuration(since: began)
      if fieldsBytesMax == nil { fieldsBytesMax = (try? file.fieldsBytesMax()) ?? nil }
    } catch {
      isRemounted.store(error.isReadOnly, ordering: .relaxed)
      throw StoreError(writing: error)
    }
    if forValues { try freeSpace.makeSpace(for: 0) }
  }

  /// The most bytes of fields that can be kept beside a value here, once a probe has found out.
  private(set) var fieldsBytesMax: Int? {
    get { state.withLock { $0.fieldsBytesMax } }
    set { state.withLock { $0.fieldsBytesMax = newValue } }
  }

  /// When a packer and a check last exchanged a value's file, in nanoseconds since 1970. The counts do not follow these exchanges.
  package var exchangeTimes: [Int64?] {
    [StoreName.packing, StoreName.quarantine].map { (try? dataDirectory.root.status(of: $0))?.modifiedAtNanoseconds }
  }

  /// Whether the store was opened on a read-only file system. It then only serves its values, to clients and to their next owners.
  package var isOpenedReadOnly: Bool { dataDirectory.isReadOnly }

  /// Frees the room that the index of a read-only store takes elsewhere.
  package func discardTemporaryIndex() { if isOpenedReadOnly { try? index.place?.removeMap() } }

  /// How many files were in `quarantine/` at the last look.
  package var quarantinedCount: Int {
    get { state.withLock { $0.quarantinedCount } }
    set { state.withLock { $0.quarantinedCount = newValue } }
  }

  /// Counts what the disk has made durable: while it grows, the store gets on. What the page cache takes or gives proves
  /// nothing of the disk.
  package var progress: Int { syncs.finishedCount }
}
