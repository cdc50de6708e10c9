import KVCore
import KVHTTP
import KVLinux

/// An open and locked data directory, with handles for its main subdirectories.
package final class DataDirectory: Sendable {
  package let root: Directory
  package let values: Directory
  package let staging: Directory
  package let quarantine: Directory
  /// The store's permanent identifier.
  package let identifier: StoreIdentifier
  /// The host's record of this store in the state directory; nil without a state directory.
  let hostRecord: HostStoreRecord?
  /// Whether the directory was opened without being modified, because its file system is read-only.
  let isReadOnly: Bool
  /// Whether the directory is read-only and not known to be as recent as this host left it. It may then be a restored
  /// backup, which other hosts cannot detect.
  package let mayBeUnmarkedBackup: Bool

  private init(
    _ root: consuming Directory, _ path: String, _ identifier: StoreIdentifier, _ memory: HostStoreRecord?,
    isReadOnly: Bool = false, mayBeUnmarkedBackup: Bool = false
  ) throws(StoreOpenError) {
    let values = try Self.subdirectory(StoreName.values, of: root, path)
    let staging = try Self.subdirectory(StoreName.staging, of: root, path)
    quarantine = try Self.subdirectory(StoreName.quarantine, of: root, path)
    self.values = values
    self.staging = staging
    self.root = root
    (self.identifier, self.hostRecord) = (identifier, memory)
    (self.isReadOnly, self.mayBeUnmarkedBackup) = (isReadOnly, mayBeUnmarkedBackup)
  }

  /// Opens and locks the data directory, creates whatever is missing in it, and empties `staging/`.
  ///
  /// If a state directory is given, it records which store was opened, and later calls refuse any other store at this
  /// path.
  package static func open(path: String, stateDirectory: String? = nil, mayBeReadOnly: Bool = false)
    throws(StoreOpenError) -> DataDirectory
  {
    let root = try openRoot(path)
    let memory = stateDirectory.map { HostStoreRecord(statePath: $0, dataPath: path) }
    let found = try StoreIdentifier.read(in: root, path)
    if let memory { try memory.check(root, hasFormat: try hasFormat(root, path), found) }
    try checkOrCreateFormat(path, root)
    let isRecent = memory?.confirmsRecency(for: root)
    if mayBeReadOnly, let found, root.isOnReadOnlyFileSystem {
      return try DataDirectory(root, path, found, nil, isReadOnly: true, mayBeUnmarkedBackup: isRecent != true)
    }
    try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in
      // File system snapshots and those of release 0.2.0 have no `RestoreMark`. The latter also lack `staging/`.
      if try root.status(of: StoreName.staging) == nil || isRecent == false { try RestoreMark.set(in: root) }
    }
    let identifier = if let found { found } else { try newIdentifier(in: root, path) }
    if let memory { try memory.remember(identifier) }
    let dataDirectory = try DataDirectory(root, path, identifier, memory)
    try dataDirectory.prepare(path)
    return dataDirectory
  }

  /// When the store got its identifier, in seconds since 1970; nil if that cannot be read.
  package var createdAtSeconds: Double? {
    (try? root.status(of: StoreName.identifier)).map { Double($0.modifiedAtNanoseconds / 1_000_000_000) }
  }

  /// Opens a directory below `values/`. Returns nil if it does not exist, and throws if the group's own directory is
  /// missing.
  func directory(at names: ArraySlice<String>) throws(SystemError) -> Directory? {
    guard let first = names.first else { return nil }
    // The group's directory existed at startup. If it is gone, its keys must not be reported as absent.
    guard var directory = try values.directory(first) else { throw .absent(call: "openat") }
    for name in names.dropFirst() {
      guard let next = try directory.directory(name) else { return nil }
      directory = next
    }
    return directory
  }

  private static func subdirectory(
    _ name: String, of root: borrowing Directory, _ path: String
  ) throws(StoreOpenError) -> Directory {
    do throws(SystemError) { return try root.makeAndOpen(name) } catch { throw .unusable(path: path, error) }
  }

  private func prepare(_ path: String) throws(StoreOpenError) {
    do throws(SystemError) {
      for shard in ValuePath.shards { _ = try values.makeDirectory(shard) }
      try values.sync()
      try root.sync()
      // Remove the other files first, because completing the accepted changes of fields may need the space.
      for name in try staging.names() where !name.hasPrefix(FieldsUpload.acceptedPrefix) {
        _ = try staging.removeFile(name)
      }
      for name in try staging.names() {
        try FieldsUpload.read(name, in: staging)?.complete(in: self)
        _ = try staging.removeFile(name)
      }
    } catch {
      throw .unusable(path: path, error)
    }
  }

  private static func openRoot(_ path: String) throws(StoreOpenError) -> Directory {
    do throws(SystemError) {
      let root = try Directory(path: path, making: true)
      if try root.lock() { return root }
    } catch {
      throw .unusable(path: path, error)
    }
    throw .inUse(path: path)
  }

  private static func hasFormat(_ root: borrowing Directory, _ path: String) throws(StoreOpenError) -> Bool {
    do throws(SystemError) {
      return try root.status(of: StoreName.format) != nil
    } catch {
      throw .unusable(path: path, error)
    }
  }

  private static func newIdentifier(
    in root: borrowing Directory, _ path: String
  ) throws(StoreOpenError) -> StoreIdentifier {
    let identifier = StoreIdentifier.random()
    do throws(SystemError) {
      try root.replaceFile(StoreName.identifier, by: StoreName.newIdentifier, Array("\(identifier)\n".utf8))
    } catch {
      throw .unusable(path: path, error)
    }
    return identifier
  }

  private static func checkOrCreateFormat(_ path: String, _ root: borrowing Directory) throws(StoreOpenError) {
    let found: [UInt8]?
    do throws(SystemError) {
      found = try root.contents(of: StoreName.format, bytesMax: StoreFormat.bytesMax)
      if found == nil { try root.replaceFile(StoreName.format, by: StoreName.newFormat, StoreFormat().bytes) }
    } catch {
      throw .unusable(path: path, error)
    }
    if let found { try check(format: found, path) }
  }

  private static func check(format found: [UInt8], _ path: String) throws(StoreOpenError) {
    guard let format = StoreFormat(parsing: found) else {
      throw .unknownFormat(path: path, found: PrintableText.escape(found))
    }
    guard format.levels.store <= .current else { throw .laterLevel(path: path, format.levels.store) }
  }

  /// Throws unless the directory already holds a store in a known format. Creates nothing.
  package static func checkFormat(of root: borrowing Directory, _ path: String) throws(StoreOpenError) {
    let found: [UInt8]?
    do throws(SystemError) {
      found = try root.contents(of: StoreName.format, bytesMax: StoreFormat.bytesMax)
    } catch {
      throw .unusable(path: path, error)
    }
    guard let found else { throw .noStore(path: path) }
    try check(format: found, path)
  }

  /// Tests the file system features that the store needs. Throws if extended attributes are unsupported. Returns a
  /// description of each other missing feature and its effect.
  func probeFileSystem(_ path: String) throws(StoreOpenError) -> [String] {
    let (second, link) = ("\(StoreName.probe)-second", "\(StoreName.probe)-link")
    func lacks(_ call: () throws(SystemError) -> Void) -> Bool {
      do throws(SystemError) { try call() } catch { return error.isUnsupported || error.isInvalidOrNotPermitted }
      return false
    }
    defer { for name in [StoreName.probe, second, link] { _ = try? staging.removeFile(name) } }
    do throws(SystemError) {
      let probe = try staging.createFile(StoreName.probe)
      try probe.setAttribute(ValueAttribute.name, [0])
      let lacksLinks = lacks { () throws(SystemError) in try staging.link(probe, as: link) }
      let lacksExchange = lacks { () throws(SystemError) in
        _ = try staging.createFile(second)
        _ = try staging.exchange(StoreName.probe, with: second, in: staging)
      }
      return (lacksLinks ? ["has no hard links, so versions and backups fail"] : [])
        + (lacksExchange ? ["has no RENAME_EXCHANGE, so damaged values stay in service"] : [])
    } catch {
      // A full disk must still be opened, so that values can be deleted from it.
      if error.isDiskFull { return [] }
      throw error.isUnsupported ? .withoutAttributes(path: path) : .unusable(path: path, error)
    }
  }
}

/// The reason why a data directory cannot be opened. Each case is shown as one line to the operator who starts the
/// node.
package enum StoreOpenError: Error, Sendable, CustomStringConvertible {
  case unusable(path: String, SystemError)
  case inUse(path: String)
  case beingRepaired(path: String)
  case beingPacked(path: String)
  case noStore(path: String)
  case unknownFormat(path: String, found: String)
  /// A later release has recorded its level in the store.
  case laterLevel(path: String, ProtocolLevel)
  case withoutAttributes(path: String)
  case unknownIdentifier(path: String, found: String)
  case unknownNode(path: String, found: String)
  /// The directory holds no store, although the host has served one from it.
  case vanished(path: String, StoreIdentifier, marker: String)
  /// The directory holds a different store than the host last served.
  case replaced(path: String, found: StoreIdentifier?, StoreIdentifier, marker: String)
  /// The store is in an older state than the host last served.
  case older(path: String, marker: String)
  /// The store was copied, usually to another file system.
  case copied(path: String, marker: String)
  case unknownMarker(String, found: String)
  case unknownProgress(String, found: String)
  case stateUnusable(path: String, SystemError)

  /// Whether only an administrator can repair the cause or decide what is correct, so that retrying is pointless.
  package var needsAdministrator: Bool {
    switch self {
    case .unusable(_, let error), .stateUnusable(_, let error): error.needsAdministrator
    // These errors are temporary: they end when the other process does.
    case .inUse, .beingRepaired, .beingPacked: false
    case .noStore, .unknownFormat, .laterLevel, .withoutAttributes, .unknownIdentifier, .unknownNode, .vanished,
      .replaced,
      .older, .copied, .unknownMarker, .unknownProgress:
      true
    }
  }

  /// One line that names the directory.
  package var description: String { PrintableText.sanitize(text.utf8) }

  private var text: String {
    switch self {
    case .unusable(let path, let error): "data directory \(path): \(error)"
    case .inUse(let path): "data directory \(path): another kvnode is using it"
    case .beingRepaired(let path): "data directory \(path): another check is repairing it"
    case .beingPacked(let path): "data directory \(path): another kvctl compress is at work in it"
    case .noStore(let path): "data directory \(path): holds no store of kvnode's: it has no file 'format'"
    case .unknownFormat(let path, let found):
      "data directory \(path): its file 'format' says '\(found)', which release \(Version.current) does not know"
    case .laterLevel(let path, let level):
      "data directory \(path): a later release (level \(level)) has upgraded it; install that release again"
    case .withoutAttributes(let path):
      "data directory \(path): its file system has no user extended attributes (xattr(7)), which kvnode needs"
    case .unknownIdentifier(let path, let found):
      "data directory \(path): its file 'id' says '\(found)', expected 32 hexadecimal digits"
    case .unknownNode(let path, let found):
      "data directory \(path): its file 'node' says '\(found)', which this version did not write"
    case .vanished(let path, let known, let marker):
      "data directory \(path): holds no store, but had the store \(known): mount its disk, or remove \(marker) to begin"
        + " an empty one"
    case .replaced(let path, let found, let known, let marker):
      "data directory \(path): holds the store \(found?.description ?? "without an id"), but had the store \(known):"
        + " mount the right disk, or remove \(marker) to serve this one"
    case .older(let path, let marker):
      "data directory \(path): holds an older state of its store than this host has served: mount the right disk, or, if"
        + " you have restored a backup, remove \(marker)"
    case .copied(let path, let marker):
      "data directory \(path): lies on another file system than before, or is a copy: mount the right disk, or, if you"
        + " have moved or restored it, remove \(marker)"
    case .unknownProgress(let file, let found):
      "\(file): says '\(found)', which this version did not write; remove it to serve the store as it is"
    case .unknownMarker(let marker, let found):
      "\(marker): says '\(found)', expected a store's id and its directory; remove it to serve whichever store is there"
    case .stateUnusable(let path, let error): "state directory \(path): \(error)"
    }
  }
}
