import KVCore
import KVHTTP
import KVLinux

/// The administrator's operations on values that the cluster has refused, and on files that the cluster is to import.
///
/// This type may be used while a node serves the data directory. It only moves files into `joining/`. The node finds
/// and stores them, and moves those that it cannot store to `refused/`.
package struct Adoption: ~Copyable, Sendable {
  /// A value in `refused/`.
  package struct Refused: Sendable {
    package let key: Key
    package let byteCount: Int
    /// When the value was stored, in nanoseconds since 1970.
    package let storedAtNanoseconds: Int64
    package let reason: String
  }

  /// The state of a value that was put into `joining/`. `taken` means that the cluster has stored it.
  package enum ImportStatus: Equatable, Sendable {
    case waiting
    case refused(reason: String)
    case taken
  }

  /// The maximum number of attempts to move a value into a directory, which the node may remove while it is empty.
  private static let attemptsMax = 16

  private let root: Directory
  private let staging: Directory

  /// Opens a data directory, as `DataDirectory=` names it.
  package init(dataDirectory path: String) throws(StoreOpenError) {
    let root = try translatingError({ StoreOpenError.unusable(path: path, $0) }) { () throws(SystemError) in
      try Directory(path: path)
    }
    try DataDirectory.checkFormat(of: root, path)
    staging = try translatingError({ StoreOpenError.unusable(path: path, $0) }) { () throws(SystemError) in
      try root.makeAndOpen(StoreName.staging)
    }
    self.root = root
  }

  /// Returns the number of values that wait in `joining/`.
  package borrowing func waitingCount() throws(SystemError) -> Int {
    var count = 0
    for group in try root.groups(in: StoreName.joining) {
      count += try root.valueCount(of: group, in: StoreName.joining)
    }
    return count
  }

  /// Returns the groups that have a directory in `refused/`.
  package borrowing func refusedGroups() throws(SystemError) -> [Int] { try root.groups(in: StoreName.refused) }

  package borrowing func hasRefused() throws(SystemError) -> Bool {
    for group in try refusedGroups() where try root.valueCount(of: group, in: StoreName.refused) > 0 { return true }
    return false
  }

  /// Returns a group's values in `refused/`.
  package borrowing func refusedValues(of group: Int) throws(SystemError) -> [Refused] {
    var found: [Refused] = []
    var walk = try root.walk(group, in: StoreName.refused)
    while let entry = walk?.next() {
      guard case .value(let key, let place, let name) = entry, let file = try place.directory.openFile(name) else {
        continue
      }
      let status = try file.status()
      let attribute = try ValueAttribute.read(file)
      found.append(
        Refused(
          key: key, byteCount: attribute?.valueBytes ?? status.byteCount,
          storedAtNanoseconds: attribute?.committedAtNanoseconds ?? status.modifiedAtNanoseconds,
          reason: try Self.reason(file)))
    }
    return found
  }

  private static func reason(_ file: borrowing File) throws(SystemError) -> String {
    let reason = try file.attribute(StoreName.refusalAttribute, bytesMax: HoldingDirectories.refusalBytesMax)
    return reason.map { PrintableText.escape($0) } ?? "unknown reason"
  }

  /// Durably removes a value from `refused/`. Returns false if the key has no value there.
  package borrowing func remove(_ key: Key) throws(SystemError) -> Bool {
    guard let (place, name) = try root.place(of: key, in: StoreName.refused) else { return false }
    let isRemoved = try place.directory.removeFile(name)
    try place.directory.sync()
    return isRemoved
  }

  /// Moves a value from `refused/` to `joining/`, so that the node stores it under `newKey`. Returns false if `key` has
  /// no value in `refused/`. With `replacing`, the value replaces the one that `newKey` has when the node first looks
  /// it up.
  package borrowing func retry(_ key: Key, as newKey: Key, replacing: Bool) throws(SystemError) -> Bool {
    guard let (place, name) = try root.place(of: key, in: StoreName.refused),
      let file = try place.directory.openFile(name)
    else { return false }
    if newKey != key { try checkNotPendingOrRefused(newKey) }
    if replacing {
      try file.setAttribute(StoreName.replacedEntityTagAttribute, [])
    } else {
      try file.removeAttribute(StoreName.replacedEntityTagAttribute)
      // A power cut may have lost the reason attribute, by which the node distinguishes an adopted value from a stale
      // one.
      if try file.attribute(StoreName.refusalAttribute, bytesMax: HoldingDirectories.refusalBytesMax) == nil {
        try? file.setAttribute(StoreName.refusalAttribute, Array("unknown reason".utf8))
      }
    }
    try file.sync()
    try put(name, in: place.directory, as: newKey)
    return true
  }

  /// Copies a file into `joining/`, so that the node stores it under `key` with the file's modification time. Shares
  /// the file's blocks if the file system can. Throws if the copy would leave less free space than `reserve`.
  package borrowing func importFile(
    _ source: borrowing File, as key: Key, leaving reserve: DiskAmount
  ) throws(StoreError) {
    // If this process dies, the node removes the staged file at its next start.
    let name = "\(Self.stagedPrefix)\(UInt64.random(in: .min ... .max))"
    defer { _ = try? staging.removeFile(name) }
    let space = try StoreError.reading { () throws(SystemError) in try root.space() }
    do throws(SystemError) {
      let status = try source.status()
      guard status.isRegular else { throw .notRegularFile(call: "open") }
      try checkNotPendingOrRefused(key)
      let file = try staging.createFile(name)
      let sharedTo = file.shareBlocks(of: source, 0..<status.byteCount, at: 0)
      guard space.freeBytes - (status.byteCount - sharedTo) >= reserve.bytes(filesystemBytes: space.totalBytes) else {
        throw .full(call: "write")
      }
      try Self.copy(source, from: sharedTo, to: file)
      try Self.writeAttribute(file, storedAtNanoseconds: status.modifiedAtNanoseconds)
      try file.setModified(atNanoseconds: status.modifiedAtNanoseconds)
      try file.give(toOwnerOf: root)
      try file.sync()
      try put(name, in: staging, as: key)
    } catch {
      throw StoreError(writing: error)
    }
  }

  private static let stagedPrefix = "adopted-"

  /// Throws if the key already has a value in `joining/` or `refused/`, because one of the two values would be
  /// overlooked.
  private borrowing func checkNotPendingOrRefused(_ key: Key) throws(SystemError) {
    for name in [StoreName.joining, StoreName.refused] where try root.place(of: key, in: name) != nil {
      throw .nameTaken(call: name)
    }
  }

  private static func copy(
    _ source: borrowing File, from start: Int, to target: borrowing File
  ) throws(SystemError) {
    var offset = start
    while true {
      let count = try ThreadBuffer.withBytes { bytes throws(SystemError) in
        let count = try source.read(into: &bytes, at: offset)
        try target.write(bytes.bytes.extracting(first: count), at: offset)
        return count
      }
      if count == 0 { return }
      offset += count
    }
  }

  /// Records a file's length and checksum in its attribute. Without the attribute, a file whose content resembles a
  /// compressed value or a part list would be treated as one.
  private static func writeAttribute(_ file: borrowing File, storedAtNanoseconds: Int64) throws(SystemError) {
    let checksum = Checksum()
    var byteCount = 0
    while true {
      let count = try ThreadBuffer.withBytes { bytes throws(SystemError) in
        let count = try file.read(into: &bytes, at: byteCount)
        checksum.update(bytes.bytes.extracting(first: count))
        return count
      }
      if count == 0 { break }
      byteCount += count
    }
    let (upload, ballot) = ValueAttribute.implicitBlobAndBallot(committedAtNanoseconds: storedAtNanoseconds)
    let attribute = ValueAttribute(
      valueBytes: byteCount, committedAtNanoseconds: storedAtNanoseconds, checksum: checksum.value, blob: upload,
      ballot: ballot)
    try file.setAttribute(ValueAttribute.name, attribute.encoded)
  }

  /// Renames a file into `joining/`.
  private borrowing func put(
    _ name: String, in directory: borrowing Directory, as key: Key
  ) throws(SystemError) {
    for _ in 0..<Self.attemptsMax {
      do throws(SystemError) {
        let (place, newName) = try root.makePlace(of: key, in: StoreName.joining, forOwner: true)
        try directory.rename(name, to: newName, in: place.directory)
        try place.directory.sync()
        return try directory.sync()
      } catch {
        guard error.isAbsent else { throw error }
      }
    }
    throw .absent(call: "rename")
  }

  /// Returns the present state of a value that was put into `joining/`.
  package borrowing func importStatus(of key: Key) throws(SystemError) -> ImportStatus {
    if try root.place(of: key, in: StoreName.joining) != nil { return .waiting }
    guard let (place, name) = try root.place(of: key, in: StoreName.refused),
      let file = try place.directory.openFile(name)
    else { return .taken }
    return .refused(reason: try Self.reason(file))
  }
}
