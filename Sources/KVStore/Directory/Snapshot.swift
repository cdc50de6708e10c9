import KVCluster
import KVCore
import KVLinux

/// An unchanging copy of a data directory, made of hard links while the node runs.
///
/// A program that copies the live directory reads a file's attributes and its bytes at different moments, and may
/// combine those of two versions. It also copies a part list and its parts at different moments, on different hosts. A
/// snapshot therefore takes two steps: `begin` links all values, and `finish`, which runs once every host has begun,
/// adds the parts that have arrived since. Each part list was current during its host's first step, so its parts were
/// stored before any second step and are kept for `PartRetention=`.
package struct Snapshot: ~Copyable, Sendable {
  /// Why a snapshot cannot be made, in one line.
  package struct Failure: DataDirectoryError, CustomStringConvertible {
    package let description: String
    package var isPermissionDenied = false
  }

  /// The name of a finished snapshot's directory in the data directory.
  package static let name = "snapshot"
  /// The name prefix of the snapshots that `kvctl backup` makes. Each run has its own snapshot, so no run copies or
  /// finishes another run's.
  private static let backupPrefix = "snapshot-"
  /// The maximum number of attempts to link a file that keeps being replaced between opening and linking.
  private static let attemptsMax = 100
  private static let copiedBytesMax = 16 << 20
  /// The directories to link, in an order in which values move, so that a moving value is not missed. `quarantine/` is
  /// included because marks in `values/` refer to it.
  private static let linkedDirectoryNames = [
    StoreName.joining, StoreName.refused, StoreName.aside, StoreName.values, StoreName.quarantine,
  ]

  private let root: Directory
  private let path: String
  private let finishedName: String
  private var unfinishedName: String { "\(finishedName).new" }

  /// Opens a data directory, as `DataDirectory=` names it. `backup` names a run of `kvctl backup`.
  package init(dataDirectory path: String, backup: BackupName? = nil) throws(StoreOpenError) {
    let root = try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in try Directory(path: path) }
    try DataDirectory.checkFormat(of: root, path)
    self.root = root
    self.path = path
    finishedName = backup.map { "\(Self.backupPrefix)\($0)" } ?? Self.name
  }

  /// The path of the snapshot once it is finished.
  package var finishedPath: String { "\(path)/\(finishedName)" }

  /// Returns whether a name in a data directory is that of a snapshot, finished or not.
  static func isSnapshot(_ name: String) -> Bool {
    name == Self.name || name == "\(Self.name).new" || isBackupSnapshot(name)
  }

  /// Returns whether a name is that of a snapshot of `kvctl backup`. An administrator's own `snapshot-monday` does not
  /// match.
  private static func isBackupSnapshot(_ name: String) -> Bool {
    let rest = name.dropFirst(backupPrefix.count).dropLast(name.hasSuffix(".new") ? ".new".count : 0)
    return name.hasPrefix(backupPrefix) && BackupName(String(rest)) != nil
  }

  /// Removes this snapshot, whether it is finished or not.
  package borrowing func discard() throws(Failure) {
    try wrappingErrors { () throws(SystemError) in for name in [finishedName, unfinishedName] { try discard(name) } }
  }

  /// Removes the snapshots of all runs of `kvctl backup`.
  package borrowing func discardBackups() throws(Failure) {
    try wrappingErrors { () throws(SystemError) in
      for name in try root.names() where Self.isBackupSnapshot(name) { try discard(name) }
    }
  }

  /// Discards any earlier snapshot of this name, links all values, and returns the number of linked files.
  package borrowing func begin() throws(Failure) -> Int {
    guard try layout(in: root)?.next == nil else { throw Self.layoutChangeFailure }
    try discard()
    return try wrappingErrors { () throws(SystemError) in
      let target = try make(unfinishedName, in: root)
      // Copy these files first, so that the snapshot's recorded progress is never ahead of its values.
      for name in [
        StoreName.identifier, StoreName.node, StoreName.layout, StoreName.standaloneMarker, StoreName.growth,
        StoreName.label,
        StoreName.disks, StoreName.settings,
      ] {
        try copy(name, to: target)
      }
      try RestoreMark.set(in: target)
      try target.openFile(StoreName.restored)?.give(toOwnerOf: root)
      var count = 0
      for name in Self.linkedDirectoryNames {
        count += try link(name, in: root, to: target, [name]) { _ throws(SystemError) in true }
      }
      count += try linkVersionsCreatedDuringFirstPass(to: target)
      try root.syncFileSystem()
      // Copy `format` last: it may have changed to allow compressed files, and its presence shows that this step is
      // complete.
      try copy(StoreName.format, to: target)
      return count
    }
  }

  /// Links the parts that have arrived since `begin`, and renames the snapshot to its final name. Returns the number of
  /// added parts.
  package borrowing func finish(partRetention: Duration) throws(Failure) -> Int {
    guard let target = try wrappingErrors({ () throws(SystemError) in try root.directory(unfinishedName) }),
      (try? target.status(of: StoreName.format)) != nil, let first = try? target.status(of: StoreName.identifier)
    else {
      throw Failure(description: "\(path) has no snapshot to finish: run kvctl snapshot begin on every host first")
    }
    let count = try wrappingErrors { () throws(SystemError) in
      try link(StoreName.values, in: root, to: target, [StoreName.values]) { path throws(SystemError) in
        Self.key(at: path)?.isPart == true
      }
    }
    guard .nanoseconds(Instant.wallNanoseconds - first.modifiedAtNanoseconds) < partRetention else {
      throw Failure(
        description:
          "the snapshot was begun longer ago than PartRetention=, and may lack parts: begin again on every host")
    }
    guard try layout(in: root)?.version == layout(in: target)?.version else { throw Self.layoutChangeFailure }
    try wrappingErrors { () throws(SystemError) in
      try copy(StoreName.format, to: target)
      try root.syncFileSystem()
      try root.rename(unfinishedName, to: finishedName, in: root)
      try root.sync()
    }
    return count
  }

  /// Links the old versions that were created during the first pass, and returns their number. If a key is replaced
  /// after its directory was read, the first pass links the new version and misses the earlier ones.
  private borrowing func linkVersionsCreatedDuringFirstPass(to target: borrowing Directory) throws(SystemError) -> Int {
    guard try StoreFormat(in: root).files == .versions else { return 0 }
    let linked = try make(StoreName.values, in: target)
    return try link(StoreName.values, in: root, to: target, [StoreName.values]) { path throws(SystemError) in
      guard case (let key, let number?)? = Self.key(at: path)?.clientKeyAndVersion else { return false }
      let place = ValuePath(key: key, slot: key.slot)
      let current = try Self.attribute(at: (place.directories + [place.fileName])[...], in: linked)?.versionRecord
      return current.map { number < $0.number } ?? true
    }
  }

  /// Returns the key of a file below `values/`.
  private static func key(at path: [String]) -> Key? { ValuePath.key(names: Array(path.dropFirst(2))) }

  private static func attribute(at path: ArraySlice<String>, in parent: borrowing Directory) throws(SystemError)
    -> ValueAttribute?
  {
    guard let name = path.first else { return nil }
    if path.count > 1 {
      guard let directory = try parent.directory(name) else { return nil }
      return try attribute(at: path.dropFirst(), in: directory)
    }
    guard let file = try parent.openFile(name) else { return nil }
    return try ValueAttribute.read(file)
  }

  /// The failure during a layout change, when a value could leave one host before its snapshot and reach another host
  /// after that host's snapshot.
  private static let layoutChangeFailure = Failure(
    description: "the list of hosts is changing, so a snapshot may lack values: begin again after kvctl status --wait")

  private borrowing func layout(in directory: borrowing Directory) throws(Failure) -> Layout? {
    do throws(LayoutFile.Unusable) { return try LayoutFile.read(in: directory, path).record.known } catch {
      throw Failure(description: "\(error)", isPermissionDenied: error.isPermissionDenied)
    }
  }

  private borrowing func wrappingErrors<Result: ~Copyable>(_ calls: () throws(SystemError) -> Result) throws(Failure)
    -> Result
  {
    try translatingError(
      { Failure(description: "data directory \(path): \($0)", isPermissionDenied: $0.isPermissionDenied) }, calls)
  }

  // MARK: Files

  private borrowing func make(_ name: String, in parent: borrowing Directory) throws(SystemError) -> Directory {
    let directory = try parent.makeAndOpen(name)
    try directory.give(toOwnerOf: root)
    return directory
  }

  /// Copies a file of the data directory into the snapshot. The node rewrites these files in place, so a hard link
  /// would not preserve their contents.
  private borrowing func copy(_ name: String, to target: borrowing Directory) throws(SystemError) {
    guard let bytes = try root.contents(of: name, bytesMax: Self.copiedBytesMax) else { return }
    try target.replaceFile(name, by: "\(name).new", bytes)
    try target.openFile(name)?.give(toOwnerOf: root)
    let (attribute, bytesMax) = (LetterCaseCheck.attribute, LetterCaseCheck.attributeBytesMax)
    guard name == StoreName.identifier, let value = try root.openFile(name)?.attribute(attribute, bytesMax: bytesMax)
    else { return }
    try target.openFile(name)?.setAttribute(attribute, value)
  }

  /// Recursively links the files that `isWanted` selects and that have no link yet. Returns the number of new links.
  private borrowing func link(
    _ name: String, in parent: borrowing Directory, to targetParent: borrowing Directory, _ path: [String],
    where isWanted: ([String]) throws(SystemError) -> Bool
  ) throws(SystemError) -> Int {
    guard let source = try parent.directory(name) else { return 0 }
    let target = try make(name, in: targetParent)
    // On btrfs, a name that is replaced while the directory is read may be skipped. It is very unlikely to be skipped
    // twice.
    let names = Set(try source.names()).union(try source.names())
    var count = 0
    for name in names {
      if try source.status(of: name)?.isDirectory == true {
        count += try link(name, in: source, to: target, path + [name], where: isWanted)
      } else if try isWanted(path + [name]), try target.status(of: name) == nil {
        do throws(SystemError) { count += try Self.link(name, in: source, to: target) ? 1 : 0 } catch {
          throw error.addingPath(path + [name])
        }
      }
    }
    return count
  }

  /// Links one file. Returns false if the file has been deleted or is not a regular file.
  private static func link(
    _ name: String, in source: borrowing Directory, to target: borrowing Directory
  ) throws(SystemError) -> Bool {
    for _ in 0..<attemptsMax {
      guard try source.status(of: name)?.isRegular == true, let file = try source.openFile(name) else { return false }
      do throws(SystemError) {
        try target.link(file, as: name)
        return true
      } catch {
        guard error.isAbsent else { throw error }
      }
    }
    throw .absent(call: "linkat")
  }

  private borrowing func discard(_ name: String) throws(SystemError) {
    if try root.status(of: name)?.isDirectory == true, let directory = try root.directory(name) {
      // Remove `format` first, so that the remains after a crash are not mistaken for a store.
      _ = try directory.removeFile(StoreName.format)
      try directory.sync()
    }
    try Self.remove(name, in: root)
  }

  static func remove(_ name: String, in parent: borrowing Directory) throws(SystemError) {
    guard try parent.status(of: name)?.isDirectory == true, let directory = try parent.directory(name) else {
      return _ = try parent.removeFile(name)
    }
    for inner in try directory.names() { try remove(inner, in: directory) }
    _ = try parent.removeDirectory(name)
  }
}
