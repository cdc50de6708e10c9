import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// Reads stored values from the disk and compares them with the checksums that were recorded when they were written.
///
/// A scrub may run while another process serves the same directory. A damaged value is moved to `quarantine/` only if
/// its name still refers to the file that was read, so a value that was overwritten in the meantime is not affected.
package struct Scrub: ~Copyable, Sendable {
  private static let readAttemptsMax = 3

  private let root: Directory
  private let values: Directory
  private let quarantine: Quarantine
  private let repairs: Bool
  /// Whether other disks hold copies of the values. If not, a value with a read error stays in service.
  private let hasCopies: Bool
  private let bytesPerSecondMax: Int?

  /// Prepares a scrub of the data directory at `path`, as `DataDirectory=` names it.
  ///
  /// With `repairs`, damaged values are moved to `quarantine/`. `bytesPerSecondMax` limits the average read rate; nil
  /// means no limit.
  package init(dataDirectory path: String, repairs: Bool, bytesPerSecondMax: Int? = nil) throws(StoreOpenError) {
    let root = try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in try Directory(path: path) }
    try DataDirectory.checkFormat(of: root, path)
    let values = try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in
      try root.requireSubdirectory(StoreName.values)
    }
    let directory = try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in
      try root.requireSubdirectory(StoreName.quarantine)
    }
    let quarantine = Quarantine(directory: directory)
    if repairs {
      let isClaimed = try StoreOpenError.wrappingErrors("\(path)/quarantine") { () throws(SystemError) in
        try quarantine.claim()
      }
      guard isClaimed else { throw .beingRepaired(path: path) }
      // A failure can be ignored here, because the node itself reports an index that cannot be written.
      try? IndexLocation.requestAudit(in: root)
    }
    self.root = root
    self.values = values
    self.quarantine = quarantine
    self.repairs = repairs
    hasCopies = (try? LayoutFile.readWithDiskID(inDataDirectory: path))?.contents.record.known?.current.copies ?? 1 > 1
    self.bytesPerSecondMax = bytesPerSecondMax
  }

  /// The mutable state of one run.
  private struct Progress {
    var summary = ScrubSummary()
    var pace: ScrubPace
    var unreadableKeys: [Key] = []

    /// Counts and reports a path that could not be checked.
    mutating func reportUnchecked(_ path: [String], _ error: SystemError, _ report: (ScrubEvent) -> Void) {
      let event = ScrubEvent.unchecked(path: path.joined(separator: "/"), error)
      summary.count(event)
      report(event)
    }
  }

  /// Checks every value once, and calls `report` for each damaged value and each path that could not be checked. Blocks
  /// on disk I/O.
  package borrowing func run(_ report: (ScrubEvent) -> Void) async throws(CancellationError) -> ScrubSummary {
    var progress = Progress(pace: ScrubPace(bytesPerSecondMax: bytesPerSecondMax))
    do throws(SystemError) {
      progress.summary.strays = Set(try values.names()).subtracting(ValuePath.shards).count
    } catch {
      progress.reportUnchecked(["values"], error, report)
    }
    for shard in ValuePath.shards where !Task.isCancelled {
      await visit(shard, &progress, report)
    }
    if Task.isCancelled { throw CancellationError() }
    // A failure to write the file can be ignored, because the keys have already been passed to `report`.
    if repairs { try? UnreadableKeysFile.write(progress.unreadableKeys, in: root) }
    return progress.summary
  }

  private borrowing func visit(
    _ shard: String, _ progress: inout Progress, _ report: (ScrubEvent) -> Void
  ) async {
    var walk: Walk
    do throws(SystemError) {
      walk = try Walk(values: values, shard: shard)
    } catch {
      return progress.reportUnchecked(["values", shard], error, report)
    }
    while !Task.isCancelled, let entry = walk.next() {
      switch entry {
      case .unreadable(let path, let error): progress.reportUnchecked(path, error, report)
      case .value(let key, let place, let name) where ValuePath(key: key, slot: key.slot).directories[0] == shard:
        let path = place.path + [name]
        do throws(SystemError) {
          guard let event = try await check(key, path, in: place.directory, &progress) else { continue }
          progress.summary.count(event)
          report(event)
        } catch {
          progress.reportUnchecked(path, error, report)
        }
      case .value, .stray: progress.summary.strays += 1
      }
    }
  }

  /// Checks one value. Returns nil if there is nothing to report, or if the value was deleted after the directory was
  /// read.
  private borrowing func check(
    _ key: Key, _ path: [String], in directory: borrowing Directory, _ progress: inout Progress
  ) async throws(SystemError) -> ScrubEvent? {
    let name = path[path.count - 1]
    let namedPath = path.joined(separator: "/")
    var inode: UInt?
    do throws(SystemError) {
      guard let found = try directory.status(of: name) else { return nil }
      guard found.isRegular else {
        progress.summary.strays += 1
        return nil
      }
      guard let file = try directory.openFile(name) else { return nil }
      let status = try file.status()
      inode = status.inode
      // The check may run as root, which can read files that the node cannot.
      if let owner = try values.status(of: "."), !status.isReadable(byOwnerOf: owner) {
        throw .denied(call: "openat by the owner of values/")
      }
      if let markedName = try Quarantine.quarantinedFileName(file, status) {
        // Nothing was damaged, and the node's health reports the missing copy.
        if markedName == Quarantine.noSpaceName { return nil }
        return .lost(key, path: namedPath, quarantinePath: "quarantine/\(PrintableText.escape(markedName))")
      }
      if status.byteCount == 0, try ValueAttribute.read(file)?.isDeletion == true { return nil }
      let fault = try await persistentFault(of: file, status, &progress)
      progress.summary.values += 1
      guard let fault else {
        if ValueFields.isPartList(file, status) { progress.summary.partLists += 1 }
        return nil
      }
      if repairs { try? quarantineTwin(fault, key, file, inode: status.inode) }
      return handleFault(fault, key, path, in: directory, file, inode: status.inode).map { .damaged($0) }
    } catch  where error.isDiskFault {
      guard !isReplaced(name, in: directory, inode: inode) else { return nil }
      progress.summary.values += 1
      if progress.unreadableKeys.count < UnreadableKeysFile.countMax { progress.unreadableKeys.append(key) }
      return .damaged(ScrubFinding(key: key, path: namedPath, fault: .unreadable(error)))
    }
  }

  /// Returns whether the name now refers to another file or to none. Returns false if the disk fails to report the
  /// status.
  private borrowing func isReplaced(_ name: String, in directory: borrowing Directory, inode: UInt?) -> Bool {
    guard let inode else { return false }
    do throws(SystemError) { return try directory.status(of: name)?.inode != inode } catch { return false }
  }

  /// Returns the file's fault, if any. A read error counts as a fault only if it repeats, other disks have copies, and
  /// the attribute is readable so that a mark can preserve the vote. Any other error is thrown.
  private borrowing func persistentFault(of file: borrowing File, _ status: File.Status, _ progress: inout Progress)
    async throws(SystemError) -> ScrubFinding.Fault?
  {
    var attemptCount = 0
    while true {
      let summary = progress.summary
      do throws(SystemError) { return try await fault(of: file, status, &progress) } catch {
        guard hasCopies, error.isDiskFault, try ValueAttribute.read(file) != nil else { throw error }
        attemptCount += 1
        if attemptCount == Self.readAttemptsMax { return .unreadable(error) }
        progress.summary = summary
      }
    }
  }

  private borrowing func fault(
    of file: borrowing File, _ status: File.Status, _ progress: inout Progress
  ) async throws(SystemError) -> ScrubFinding.Fault? {
    let recorded = try RecordedContents(of: file, status)
    progress.summary.bytes += recorded?.label?.valueBytes ?? status.byteCount
    guard let recorded else {
      progress.summary.unverified += 1
      return nil
    }
    if let fault = recorded.lengthFault(status) { return fault }
    do throws(StoreError) {
      guard let found = try await checksum(of: file, by: DecompressingReader(recorded.label), &progress.pace) else {
        return nil
      }
      return found == recorded.checksum ? nil : .checksum(recorded: recorded.checksum, found: found)
    } catch {
      if case .failed(let error) = error { throw error }
      return .packing
    }
  }

  /// Computes the checksum of the value as it is stored on the disk. Returns nil if the task was cancelled.
  private borrowing func checksum(
    of file: borrowing File, by reader: DecompressingReader, _ pace: inout ScrubPace
  ) async throws(StoreError) -> ValueChecksum? {
    let checksum = Checksum()
    var (offset, readAhead) = (0, ReadAhead())
    // Drop cached pages before reading, because they may be intact while the disk is not, and afterwards, so that the
    // scrub does not displace other data from the page cache.
    file.dropCached()
    defer { file.dropCached() }
    while true {
      readAhead.advance(in: file, to: offset..<Int.max)
      let count = try reader.read(file, offset..<Int.max) { checksum.update($0) }
      if count == 0 { return checksum.value }
      offset += count
      guard await pace.throttle(count) else { return nil }
    }
  }

  /// Quarantines a damaged file under its second key too, if it is a version with two hard links. If that fails, the
  /// scrub finds the damage again under the second key.
  private borrowing func quarantineTwin(_ fault: ScrubFinding.Fault, _ key: Key, _ file: borrowing File, inode: UInt)
    throws(SystemError)
  {
    guard let twin = try ValueAttribute.read(file, of: key)?.versionRecord.flatMap(key.alternateStorageKey) else {
      return
    }
    let path = ValuePath(key: twin, slot: twin.slot)
    var directory = try values.requireSubdirectory(path.directories[0])
    for name in path.directories.dropFirst() { directory = try directory.requireSubdirectory(name) }
    guard try directory.status(of: path.fileName)?.inode == inode else { return }
    _ = handleFault(fault, twin, [path.fileName], in: directory, file, inode: inode)
  }

  /// Returns the finding for a damaged file, after moving the file to quarantine if `repairs` is set. Returns nil if
  /// the name now refers to another file.
  private borrowing func handleFault(
    _ fault: ScrubFinding.Fault, _ key: Key, _ path: [String], in directory: borrowing Directory,
    _ file: borrowing File, inode: UInt
  ) -> ScrubFinding? {
    let name = path[path.count - 1]
    var finding = ScrubFinding(key: key, path: path.joined(separator: "/"), fault: fault)
    do throws(SystemError) {
      guard repairs else { return try directory.status(of: name)?.inode == inode ? finding : nil }
      guard let moved = try quarantine.moveIn(name, of: key, in: directory, file) else { return nil }
      finding.quarantinePath = "quarantine/\(moved)"
      try quarantine.directory.sync()
      try directory.sync()
    } catch {
      finding.moveError = error
    }
    return finding
  }
}

extension StoreOpenError {
  /// Runs `call`, and converts its error into `unusable` for the data directory at `path`.
  static func wrappingErrors<Result: ~Copyable>(
    _ path: String, _ call: () throws(SystemError) -> Result
  ) throws(StoreOpenError) -> Result {
    try translatingError({ StoreOpenError.unusable(path: path, $0) }, call)
  }
}

extension Directory {
  /// Opens a subdirectory, and throws if it does not exist.
  func requireSubdirectory(_ name: String) throws(SystemError) -> Directory {
    guard let directory = try directory(name) else { throw .absent(call: "openat") }
    return directory
  }
}
