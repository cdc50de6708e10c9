import KVCore
import KVLinux

/// A data directory as a packer changes it, beside the node that serves it. One packer has it at a time.
struct PackingDirectory: ~Copyable {
  private static let newName = "new"
  /// What the file system may need for a file beside its bytes.
  private static let overheadBytes = 256 << 10

  private let root: Directory
  private let packing: Directory
  private let reserve: DiskAmount

  /// Takes the directory's lock, and removes what a packer that was killed has left.
  init(path: String, reserve: DiskAmount) throws(StoreOpenError) {
    let root = try StoreOpenError.naming(path) { () throws(SystemError) in try Directory(path: path) }
    let packing = try StoreOpenError.naming(path) { () throws(SystemError) in try root.makeAndOpen(StoreName.packing) }
    let isClaimed = try StoreOpenError.naming("\(path)/\(StoreName.packing)") { () throws(SystemError) in
      try packing.give(toOwnerOf: root)
      try packing.checkWritable()
      guard try packing.lock() else { return false }
      try root.sync()
      guard try packing.status(of: Self.newName) != nil else { return true }
      // It may be the old file of an exchange that is not durable yet.
      try root.syncFileSystem()
      return try packing.removeFile(Self.newName)
    }
    guard isClaimed else { throw .beingPacked(path: path) }
    self.root = root
    self.packing = packing
    self.reserve = reserve
  }

  /// A file that leaves nothing behind unless it replaces a value's.
  func createFile() throws(StoreError) -> File {
    try StoreError.writing { () throws(SystemError) in try packing.createUnnamedFile() }
  }

  /// Fails if so many further bytes would leave less than `MinFree=`.
  func checkRoom(for byteCount: Int) throws(StoreError) {
    let space = try StoreError.reading { () throws(SystemError) in try packing.space() }
    guard space.freeBytes - byteCount - Self.overheadBytes >= reserve.bytes(filesystemBytes: space.totalBytes) else {
      throw .full(detail: "no space above MinFree=")
    }
  }

  /// Writes to a new file, if there is room: clients may be filling the disk meanwhile.
  func write(_ bytes: RawSpan, to file: borrowing File, at offset: Int) throws(StoreError) {
    try checkRoom(for: bytes.byteCount)
    do throws(SystemError) { try file.write(bytes, at: offset) } catch { throw StoreError(writing: error) }
  }

  /// Puts a file with the same value in the place of the old one, durably. False if the key has changed meanwhile.
  ///
  /// The new file is durable, with all attributes, before it takes the name. The old one is freed only once that is durable too.
  func replace(
    _ value: borrowing StoredValue, at place: Walk.Place, _ name: String, by file: borrowing File
  ) throws(SystemError) -> Bool {
    let attributes = try value.file.ownAttributes()
    // In the order of a commit, which puts the short attribute into the inode.
    for (name, bytes) in attributes.sorted(by: { $0.key < $1.key }) { try file.setAttribute(name, bytes) }
    try file.copyStatus(of: value.file)
    try packing.link(file, as: Self.newName)
    defer { _ = try? packing.removeFile(Self.newName) }
    try file.sync()
    let isReplaced = try place.directory.withExclusiveLock { () throws(SystemError) in
      // The node records votes and fields beside the bytes, under the shared lock.
      guard try value.file.ownAttributes() == attributes,
        try value.file.status().modifiedAtNanoseconds == value.status.modifiedAtNanoseconds
      else { return false }
      return try place.directory.exchange(name, ifInode: value.status.inode, with: Self.newName, in: packing)
    }
    guard let isReplaced else { throw .locked }
    if isReplaced { try place.directory.sync() }
    return isReplaced
  }

  /// Says durably whether values may be packed. While some wait in `joining/`, that stays so.
  func setFormat(allowsPacked: Bool) throws(SystemError) {
    guard try DataDirectory.allowsPacked(root) != allowsPacked else { return }
    try DataDirectory.changingFormat(in: root) { () throws(SystemError) in try writeFormat(allowsPacked: allowsPacked) }
  }

  private func writeFormat(allowsPacked: Bool) throws(SystemError) {
    if try DataDirectory.allowsVersions(root) { return }
    if !allowsPacked, try !root.groups(in: StoreName.joining).isEmpty { return }
    guard let old = try root.openFile(StoreName.format) else { throw .absent(call: "openat") }
    let file = try packing.createUnnamedFile()
    let text = allowsPacked ? DataDirectory.packedFormat : DataDirectory.format
    try Array(text.utf8).withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
    try file.copyStatus(of: old)
    // Backups compare length and time, and the length stays.
    try file.setModified(atNanoseconds: Instant.wallNanoseconds)
    try packing.link(file, as: Self.newName)
    defer { _ = try? packing.removeFile(Self.newName) }
    try file.sync()
    try packing.rename(Self.newName, to: StoreName.format, in: root)
    try root.sync()
  }
}
