import KVCore
import KVLinux

/// A `Packer`'s write access to a data directory that a node may be serving. A lock on `packing/` admits one packer at
/// a time.
struct PackingDirectory: ~Copyable {
  private static let newName = "new"
  /// An allowance for the space that the file system needs for a file in addition to its bytes.
  private static let overheadBytes = 256 << 10

  private let root: Directory
  private let packing: Directory
  private let reserve: DiskAmount

  /// Locks `packing/`, and removes any file that a killed packer has left there.
  init(path: String, reserve: DiskAmount) throws(StoreOpenError) {
    let root = try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in try Directory(path: path) }
    let packing = try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in
      try root.makeAndOpen(StoreName.packing)
    }
    let isClaimed = try StoreOpenError.wrappingErrors("\(path)/\(StoreName.packing)") { () throws(SystemError) in
      try packing.give(toOwnerOf: root)
      try packing.checkWritable()
      guard try packing.lock() else { return false }
      try root.sync()
      guard try packing.status(of: Self.newName) != nil else { return true }
      // The file may be the old side of an exchange that is not durable yet, so sync before removing it.
      try root.syncFileSystem()
      return try packing.removeFile(Self.newName)
    }
    guard isClaimed else { throw .beingPacked(path: path) }
    self.root = root
    self.packing = packing
    self.reserve = reserve
  }

  /// Creates an unnamed file, which disappears unless it replaces a value's file.
  func createFile() throws(StoreError) -> File {
    try StoreError.writing { () throws(SystemError) in try packing.createUnnamedFile() }
  }

  /// Throws if writing `byteCount` more bytes would leave less than `MinFree=`.
  func checkFreeSpace(for byteCount: Int) throws(StoreError) {
    let space = try StoreError.reading { () throws(SystemError) in try packing.space() }
    guard space.freeBytes - byteCount - Self.overheadBytes >= reserve.bytes(filesystemBytes: space.totalBytes) else {
      throw .full(detail: "no space above MinFree=")
    }
  }

  /// Writes to a new file, after checking the free space again, because clients may be filling the disk meanwhile.
  func write(_ bytes: RawSpan, to file: borrowing File, at offset: Int) throws(StoreError) {
    try checkFreeSpace(for: bytes.byteCount)
    do throws(SystemError) { try file.write(bytes, at: offset) } catch { throw StoreError(writing: error) }
  }

  /// Durably replaces a value's file with `file`, which holds the same value. Returns false if the key has changed in
  /// the meantime.
  ///
  /// The new file and all its attributes are durable before it gets the name. The old file is freed only once the
  /// exchange is durable too.
  func replace(
    _ value: borrowing StoredValue, at place: Walk.Place, _ name: String, by file: borrowing File
  ) throws(SystemError) -> Bool {
    let attributes = try value.file.ownerSettableAttributes()
    // Set the attributes in the same order as a commit does, which puts the short attribute into the inode.
    for (name, bytes) in attributes.sorted(by: { $0.key < $1.key }) { try file.setAttribute(name, bytes) }
    try file.copyStatus(of: value.file)
    try packing.link(file, as: Self.newName)
    defer { _ = try? packing.removeFile(Self.newName) }
    try file.sync()
    let isReplaced = try place.directory.withExclusiveLock { () throws(SystemError) in
      // The node changes a file's attributes, for votes and fields, only under the shared lock.
      guard try value.file.ownerSettableAttributes() == attributes,
        try value.file.status().modifiedAtNanoseconds == value.status.modifiedAtNanoseconds
      else { return false }
      return try place.directory.exchange(name, ifInode: value.status.inode, with: Self.newName, in: packing)
    }
    guard let isReplaced else { throw .locked }
    if isReplaced { try place.directory.sync() }
    return isReplaced
  }

  /// Durably allows compressed values in the store's format.
  func raiseFormat() throws(SystemError) {
    guard try StoreFormat(in: root).files < .compressed else { return }
    try StoreFormat.raise(in: root, files: .compressed) { format throws(SystemError) in try writeFormat(format) }
  }

  private func writeFormat(_ format: StoreFormat) throws(SystemError) {
    guard let old = try root.openFile(StoreName.format) else { throw .absent(call: "openat") }
    let file = try packing.createUnnamedFile()
    try format.bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
    try file.copyStatus(of: old)
    // Backups detect changes by length and modification time, and the length stays the same.
    try file.setModified(atNanoseconds: Instant.wallNanoseconds)
    try packing.link(file, as: Self.newName)
    defer { _ = try? packing.removeFile(Self.newName) }
    try file.sync()
    try packing.rename(Self.newName, to: StoreName.format, in: root)
    try root.sync()
  }
}
