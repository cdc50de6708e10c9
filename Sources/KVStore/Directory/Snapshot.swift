import KVCluster
import KVCore
import KVLinux

/// A copy of a data directory that does not change, made of hard links while the node runs.
///
/// A program that copies the live directory reads a file's attributes and its bytes at different moments, and may pair those of
/// two versions. It also copies a list and its parts at different moments, on different hosts. So a snapshot takes two steps:
/// `begin` links all values, and `finish`, once every host has begun, adds the parts that have come since. Each list was in force
/// at its host's first step, so its parts were stored before any second step, and stay for `PartRetention=`.
package struct Snapshot: ~Copyable, Sendable {
  /// Why a snapshot cannot be made, in one line.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  /// The directory of a finished one, in the data directory.
  package static let name = "snapshot"
  /// How the names of those of `kvctl backup` begin. Each run has its own, so no run copies or finishes another's.
  private static let backupPrefix = "snapshot-"
  /// How often a file is opened again because it was replaced before it got its link.
  private static let attemptsMax = 100
  private static let copiedBytesMax = 16 << 20
  /// Values may be on their way from the first of these to the others. Quarantine is for the marks among the values.
  private static let linkedNames = [
    StoreName.joining, StoreName.refused, StoreName.aside, StoreName.values, StoreName.quarantine,
  ]

  private let root: Directory
  private let path: String
  private let finishedName: String
  private var begunName: String { "\(finishedName).new" }

  /// Opens a data directory, as `DataDirectory=` names it. `backup` names a run of `kvctl backup`.
  package init(dataDirectory path: String, backup: BackupName? = nil) throws(StoreOpenError) {
    let root = try StoreOpenError.naming(path) { () throws(SystemError) in try Directory(path: path) }
    try DataDirectory.checkFormat(of: root, path)
    self.root = root
    self.path = path
    finishedName = backup.map { "\(Self.backupPrefix)\($0)" } ?? Self.name
  }

  /// Where it is once it is finished.
  package var finishedPath: String { "\(path)/\(finishedName)" }

  /// Whether a name in a data directory is that of a snapshot, finished or not.
  static func isSnapshot(_ name: String) -> Bool {
    name == Self.name || name == "\(Self.name).new" || isOfBackup(name)
  }

  /// An administrator's own `snapshot-monday` is none.
  private static func isOfBackup(_ name: String) -> Bool {
    let rest = name.dropFirst(backupPrefix.count).dropLast(name.hasSuffix(".new") ? ".new".count : 0)
    return name.hasPrefix(backupPrefix) && BackupName(String(rest)) != nil
  }

  /// Removes it, finished or not.
  package borrowing func discard() throws(Failure) {
    try naming { () throws(SystemError) in for name in [finishedName, begunName] { try discard(name) } }
  }

  /// Removes those of all runs of `kvctl backup`.
  package borrowing func discardBackups() throws(Failure) {
    try naming { () throws(SystemError) in
      for name in try root.names() where Self.isOfBackup(name) { try discard(name) }
    }
  }

  /// Links all values, in place of any earlier snapshot. Returns how many files they are.
  package borrowing func begin() throws(Failure) -> Int {
    guard try layout(in: root)?.next == nil else { throw Self.moved }
    try discard()
    return try naming { () throws(SystemError) in
      let target = try make(begunName, in: root)
      // These come first: the disk must not seem to have come further than its values.
      for name in [
        StoreName.identifier, StoreName.node, StoreName.layout, StoreName.alone, StoreName.growth, StoreName.label,
        StoreName.disks, StoreName.settings,
      ] {
        try copy(name, to: target)
      }
      try RestoreMark.set(in: target)
      try target.openFile(StoreName.restored)?.give(toOwnerOf: root)
      var count = 0
      for name in Self.linkedNames {
        count += try link(name, in: root, to: target, [name]) { _ throws(SystemError) in true }
      }
      count += try linkVersionsKeptMeanwhile(to: target)
      try root.syncFileSystem()
      // It comes last, as it may have changed to allow packed files, and shows that this step is complete.
      try copy(StoreName.format, to: target)
      return count
    }
  }

  /// Adds the parts that have come since `begin`, and gives the snapshot its name. Returns how many they are.
  package borrowing func finish(partRetention: Duration) throws(Failure) -> Int {
    guard let target = try naming({ () throws(SystemError) in try root.directory(begunName) }),
      (try? target.status(of: StoreName.format)) != nil, let first = try? target.status(of: StoreName.identifier)
    else {
      throw Failure(description: "\(path) has no snapshot to finish: run kvctl snapshot begin on every host first")
    }
    let count = try naming { () throws(SystemError) in
      try link(StoreName.values, in: root, to: target, [StoreName.values]) { path throws(SystemError) in
        Self.key(at: path)?.isPart == true
      }
    }
    guard .nanoseconds(Instant.wallNanoseconds - first.modifiedAtNanoseconds) < partRetention else {
      throw Failure(
        description:
          "the snapshot was begun longer ago than PartRetention=, and may lack parts: begin again on every host")
    }
    guard try layout(in: root)?.version == layout(in: target)?.version else { throw Self.moved }
    try naming { () throws(SystemError) in
      try copy(StoreName.format, to: target)
      try root.syncFileSystem()
      try root.rename(begunName, to: finishedName, in: root)
      try root.sync()
    }
    return count
  }

  /// A key that is replaced after its directory was read gets a link to the new version, so the earlier ones are looked for again.
  private borrowing func linkVersionsKeptMeanwhile(to target: borrowing Directory) throws(SystemError) -> Int {
    let format = Array(DataDirectory.versionsFormat.utf8)
    guard try root.contents(of: StoreName.format, bytesMax: Self.copiedBytesMax) == format else { return 0 }
    let linked = try make(StoreName.values, in: target)
    return try link(StoreName.values, in: root, to: target, [StoreName.values]) { path throws(SystemError) in
      guard case (let key, let number?)? = Self.key(at: path)?.versionOf else { return false }
      let place = ValuePath(key: key, slot: key.slot)
      let current = try Self.attribute(at: (place.directories + [place.fileName])[...], in: linked)?.versionRecord
      return current.map { number < $0.number } ?? true
    }
  }

  /// The key of a file below `values/`.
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

  /// A value could leave one host before its snapshot, and reach the other after that one's.
  private static let moved = Failure(
    description: "the list of hosts is changing, so a snapshot may lack values: begin again after kvctl status --wait")

  private borrowing func layout(in directory: borrowing Directory) throws(Failure) -> Layout? {
    do throws(LayoutFile.Unusable) { return try LayoutFile.read(in: directory, path).record.known } catch {
      throw Failure(description: "\(error)")
    }
  }

  private borrowing func naming<Result: ~Copyable>(_ calls: () throws(SystemError) -> Result) throws(Failure) -> Result
  {
    try translatingError({ Failure(description: "data directory \(path): \($0)") }, calls)
  }

  // MARK: Files

  private borrowing func make(_ name: String, in parent: borrowing Directory) throws(SystemError) -> Directory {
    let directory = try parent.makeAndOpen(name)
    try directory.give(toOwnerOf: root)
    return directory
  }

  /// The node writes these files in place, so a link would not keep them as they are.
  private borrowing func copy(_ name: String, to target: borrowing Directory) throws(SystemError) {
    guard let bytes = try root.contents(of: name, bytesMax: Self.copiedBytesMax) else { return }
    try target.replaceFile(name, by: "\(name).new", bytes)
    try target.openFile(name)?.give(toOwnerOf: root)
    let (attribute, bytesMax) = (HostConfiguration.attribute, HostConfiguration.attributeBytesMax)
    guard name == StoreName.identifier, let value = try root.openFile(name)?.attribute(attribute, bytesMax: bytesMax)
    else { return }
    try target.openFile(name)?.setAttribute(attribute, value)
  }

  /// Links the files below a directory that are wanted and have no link yet. Returns how many they are.
  private borrowing func link(
    _ name: String, in parent: borrowing Directory, to targetParent: borrowing Directory, _ path: [String],
    where isWanted: ([String]) throws(SystemError) -> Bool
  ) throws(SystemError) -> Int {
    guard let source = try parent.directory(name) else { return 0 }
    let target = try make(name, in: targetParent)
    // On btrfs a name that is replaced while the directory is read may be skipped. Twice in a row it hardly is.
    let names = Set(try source.names()).union(try source.names())
    var count = 0
    for name in names {
      if try source.status(of: name)?.isDirectory == true {
        count += try link(name, in: source, to: target, path + [name], where: isWanted)
      } else if try isWanted(path + [name]), try target.status(of: name) == nil {
        do throws(SystemError) { count += try Self.link(name, in: source, to: target) ? 1 : 0 } catch {
          throw error.naming(path + [name])
        }
      }
    }
    return count
  }

  /// False if the key has been deleted, or the name is not that of a regular file.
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
      // First, so that what is left after a crash is not taken for a store.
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
