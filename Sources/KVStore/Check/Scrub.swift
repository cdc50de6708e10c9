import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// Reads stored values from the disk and compares them with the checksums that were recorded when they came.
///
/// It may run while another process serves the same directory. A damaged value is moved to `quarantine/` only while its
/// name still leads to the very file that was read: a value that was stored anew meanwhile is another one.
package struct Scrub: ~Copyable, Sendable {
  private static let readAttemptsMax = 3

  private let root: Directory
  private let values: Directory
  private let quarantine: Quarantine
  private let repairs: Bool
  /// Whether other disks have the values too. An only copy with a read error stays in service.
  private let hasCopies: Bool
  private let bytesPerSecondMax: Int?

  /// A scrub of a data directory.
  ///
  /// - Parameters:
  ///   - path: The data directory, as `DataDirectory=` names it.
  ///   - repairs: Whether damaged values are moved to `quarantine/`.
  ///   - bytesPerSecondMax: How fast it reads at most, on the average; nil for as fast as the disk is.
  package init(dataDirectory path: String, repairs: Bool, bytesPerSecondMax: Int? = nil) throws(StoreOpenError) {
    let root = try StoreOpenError.naming(path) { () throws(SystemError) in try Directory(path: path) }
    try DataDirectory.checkFormat(of: root, path)
    let values = try StoreOpenError.naming(path) { () throws(SystemError) in try root.existing(StoreName.values) }
    let directory = try StoreOpenError.naming(path) { () throws(SystemError) in try root.existing(StoreName.quarantine)
    }
    let quarantine = Quarantine(directory: directory)
    if repairs {
      let isClaimed = try StoreOpenError.naming("\(path)/quarantine") { () throws(SystemError) in try quarantine.claim()
      }
      guard isClaimed else { throw .beingRepaired(path: path) }
      // The node reports an index that cannot be written.
      try? IndexPlace.requestAudit(in: root)
    }
    self.root = root
    self.values = values
    self.quarantine = quarantine
    self.repairs = repairs
    hasCopies = (try? LayoutFile.found(inDataDirectory: path))?.contents.record.known?.current.copies ?? 1 > 1
    self.bytesPerSecondMax = bytesPerSecondMax
  }

  /// How far a run has got.
  private struct Progress {
    var summary = ScrubSummary()
    var pace: ScrubPace
    var unreadableKeys: [Key] = []

    /// Goes past what cannot be looked at.
    mutating func leave(_ path: [String], _ error: SystemError, _ report: (ScrubEvent) -> Void) {
      let event = ScrubEvent.unchecked(path: path.joined(separator: "/"), error)
      summary.count(event)
      report(event)
    }
  }

  /// Goes through all values once, and calls `report` with each that is damaged and all that it could not look at. It
  /// blocks on the disk.
  package borrowing func run(_ report: (ScrubEvent) -> Void) async throws(CancellationError) -> ScrubSummary {
    var progress = Progress(pace: ScrubPace(bytesPerSecondMax: bytesPerSecondMax))
    do throws(SystemError) {
      progress.summary.strays = Set(try values.names()).subtracting(ValuePath.shards).count
    } catch {
      progress.leave(["values"], error, report)
    }
    for shard in ValuePath.shards where !Task.isCancelled {
      await visit(shard, &progress, report)
    }
    if Task.isCancelled { throw CancellationError() }
    // They have been reported to the caller in any case.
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
      return progress.leave(["values", shard], error, report)
    }
    while !Task.isCancelled, let entry = walk.next() {
      switch entry {
      case .unreadable(let path, let error): progress.leave(path, error, report)
      case .value(let key, let place, let name) where ValuePath(key: key, slot: key.slot).directories[0] == shard:
        let path = place.path + [name]
        do throws(SystemError) {
          guard let event = try await check(key, path, in: place.directory, &progress) else { continue }
          progress.summary.count(event)
          report(event)
        } catch {
          progress.leave(path, error, report)
        }
      case .value, .stray: progress.summary.strays += 1
      }
    }
  }

  /// Looks at one value. Nil if nothing is to be said of it, and where it was deleted since the directory was read.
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
      // Root reads it all the same.
      if let owner = try values.status(of: "."), !status.isReadable(byOwnerOf: owner) {
        throw .denied(call: "openat by the owner of values/")
      }
      if let markedName = try Quarantine.markedName(file, status) {
        // Nothing was damaged, and the node's health reports the missing copy.
        if markedName == Quarantine.noRoomName { return nil }
        return .lost(key, path: namedPath, quarantinePath: "quarantine/\(PrintableText.escape(markedName))")
      }
      if status.byteCount == 0, try ValueAttribute.read(file)?.isDeletion == true { return nil }
      let fault = try await lastingFault(of: file, status, &progress)
      progress.summary.values += 1
      guard let fault else {
        if ValueFields.isPartList(file, status) { progress.summary.lists += 1 }
        return nil
      }
      if repairs { try? settleTwin(fault, key, file, inode: status.inode) }
      return settle(fault, key, path, in: directory, file, inode: status.inode).map { .damaged($0) }
    } catch  where error.isDiskFault {
      guard !isReplaced(name, in: directory, inode: inode) else { return nil }
      progress.summary.values += 1
      if progress.unreadableKeys.count < UnreadableKeysFile.countMax { progress.unreadableKeys.append(key) }
      return .damaged(ScrubFinding(key: key, path: namedPath, fault: .unreadable(error)))
    }
  }

  /// Whether the name leads to another file by now, or to none. A disk that does not tell has not replaced anything.
  private borrowing func isReplaced(_ name: String, in directory: borrowing Directory, inode: UInt?) -> Bool {
    guard let inode else { return false }
    do throws(SystemError) { return try directory.status(of: name)?.inode != inode } catch { return false }
  }

  /// A read error is a fault of the copy if it comes again, and a mark can keep the vote. Any other is thrown.
  private borrowing func lastingFault(of file: borrowing File, _ status: File.Status, _ progress: inout Progress)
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
      guard let found = try await checksum(of: file, by: PlainReader(recorded.label), &progress.pace) else {
        return nil
      }
      return found == recorded.checksum ? nil : .checksum(recorded: recorded.checksum, found: found)
    } catch {
      if case .failed(let error) = error { throw error }
      return .packing
    }
  }

  /// The checksum of the value as it is on the disk, or nil if the task was cancelled.
  private borrowing func checksum(
    of file: borrowing File, by reader: PlainReader, _ pace: inout ScrubPace
  ) async throws(StoreError) -> ValueChecksum? {
    let checksum = Checksum()
    var (offset, readAhead) = (0, ReadAhead())
    // What the kernel still holds of the file may be better than what the disk has; and a scrub leaves its memory
    // to others.
    file.dropCached()
    defer { file.dropCached() }
    while true {
      readAhead.advance(in: file, to: offset..<Int.max)
      let count = try reader.read(file, offset..<Int.max) { checksum.update($0) }
      if count == 0 { return checksum.value }
      offset += count
      guard await pace.moved(count) else { return nil }
    }
  }

  /// Takes a damaged file out of service under its other name too. If that fails, the check finds it again under that name.
  private borrowing func settleTwin(_ fault: ScrubFinding.Fault, _ key: Key, _ file: borrowing File, inode: UInt)
    throws(SystemError)
  {
    guard let twin = try ValueAttribute.read(file, of: key)?.versionRecord.flatMap(key.twin) else { return }
    let path = ValuePath(key: twin, slot: twin.slot)
    var directory = try values.existing(path.directories[0])
    for name in path.directories.dropFirst() { directory = try directory.existing(name) }
    guard try directory.status(of: path.fileName)?.inode == inode else { return }
    _ = settle(fault, twin, [path.fileName], in: directory, file, inode: inode)
  }

  /// What is to be said of a damaged file, or nil if its name leads to another file by now.
  private borrowing func settle(
    _ fault: ScrubFinding.Fault, _ key: Key, _ path: [String], in directory: borrowing Directory,
    _ file: borrowing File, inode: UInt
  ) -> ScrubFinding? {
    let name = path[path.count - 1]
    var finding = ScrubFinding(key: key, path: path.joined(separator: "/"), fault: fault)
    do throws(SystemError) {
      guard repairs else { return try directory.status(of: name)?.inode == inode ? finding : nil }
      guard let moved = try quarantine.take(name, of: key, in: directory, file) else { return nil }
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
  /// Runs a call whose error is about a data directory.
  static func naming<Result: ~Copyable>(
    _ path: String, _ call: () throws(SystemError) -> Result
  ) throws(StoreOpenError) -> Result {
    try translatingError({ StoreOpenError.unusable(path: path, $0) }, call)
  }
}

extension Directory {
  /// Opens a directory in this one that must be there.
  func existing(_ name: String) throws(SystemError) -> Directory {
    guard let directory = try directory(name) else { throw .absent(call: "openat") }
    return directory
  }
}
