import KVCore
import KVLinux
import KVStore

/// Counts and digests of the files of a store or its copy, including their extended attributes. Comparing them shows
/// whether a copy is complete.
struct StoreCensus {
  private static let ownFileBytesMax = 16 << 20

  private(set) var tally = StoreTally()
  /// The total size of all files. In a local directory, a file with two hard links counts once.
  private(set) var distinctBytes = 0
  /// The number of client keys that have a value. Tombstones, old versions and parts do not count.
  private(set) var liveCount = 0
  /// The number of files in `values/` that have none of kvnode's extended attributes.
  private(set) var withoutAttributesCount = 0
  /// Whether the file `id` has its attribute, which shows that the copy was made with attributes.
  private(set) var hasMarkedIdentifier = false
  private(set) var digests = BackupInventory.Digests()
  /// The inodes with several hard links that have been seen in the current directory.
  private var seenHardLinks = (directory: [String](), inodes: Set<UInt>())

  /// Counts the store in a local directory.
  init(at path: String) throws(CommandError) {
    try StoreFiles.forEach(at: path) { path, file, status throws(SystemError) in _ = try add(path, file, status) }
  }

  /// Counts a store in a backup, and calls `onValue` with the fingerprint of each live value.
  init(of place: BackupPlace, onValue: (UInt64) -> Void = { _ in }) throws(CommandError) {
    try StoreFiles.forEach(in: place, needsValues: false) { path, file, status throws(SystemError) in
      try add(path, file, status).map(onValue)
    }
  }

  init() {}

  /// Counts a file. Returns a fingerprint of its key and its contents if it is a live value.
  mutating func add(_ path: [String], _ file: borrowing File, _ status: File.Status) throws(SystemError) -> UInt64? {
    let (name, isValue) = (Array(path.joined(separator: "/").utf8), path[0] == StoreName.values)
    count(path, status, isValue: isValue)
    let attributes = try file.ownerSettableAttributes().filter { $0.key.hasPrefix(ValueAttribute.name) }
    // The sums do not depend on the order of the files.
    for (kind, value) in attributes { digests.attributes &+= Self.hash(name, Array(kind.utf8), value) }
    if path.count == 1 { digests.ownFiles &+= Self.hash(name, try file.contents(bytesMax: Self.ownFileBytesMax)) }
    if path == [StoreName.identifier] { hasMarkedIdentifier = !attributes.isEmpty }
    guard isValue else { return nil }
    if attributes.isEmpty { withoutAttributesCount += 1 }
    let record = attributes[ValueAttribute.name].flatMap { try? ValueAttribute(decoding: $0) }
    guard let key = Self.key(at: path), !key.isReserved, record?.isDeletion != true else { return nil }
    liveCount += 1
    return Self.hash(key.bytes, record?.checksum.bytes ?? Array("\(status.byteCount)".utf8))
  }

  private mutating func count(_ path: [String], _ status: File.Status, isValue: Bool) {
    tally.valueCount += isValue ? 1 : 0
    tally.fileCount += 1
    tally.byteCount &+= status.byteCount
    // A value and its version, which may be one file, are in the same group's directory.
    if !seenHardLinks.directory.elementsEqual(path.prefix(2)) { seenHardLinks = (Array(path.prefix(2)), []) }
    if status.linkCount == 1 || seenHardLinks.inodes.insert(status.inode).inserted {
      distinctBytes &+= status.byteCount
    }
  }

  /// Returns the key that is stored at a path such as `values/3f/photo`.
  static func key(at path: [String]) -> Key? { path.count > 2 ? ValuePath.key(names: Array(path.dropFirst(2))) : nil }

  private static func hash(_ parts: [UInt8]...) -> UInt64 {
    UInt64(bitPattern: BigEndian.integer(SHA256.digest(Array(parts.joined(separator: [0]))).prefix(8)))
  }

  /// A summary for the user, such as `12 values, 3.4 GiB`.
  var summary: String { "\(Quantity.values(liveCount)), \(Quantity.bytes(distinctBytes))" }

  /// Fails if a store in a backup differs from the manifest's counts, or if its top-level files have changed. Extended
  /// attributes are not compared.
  func verify(against store: BackupManifest.Store, _ recorded: BackupInventory.Digests?, in place: BackupPlace)
    throws(CommandError)
  {
    try store.tally.verify(tally, in: "\(place)")
    guard let recorded, recorded.ownFiles != digests.ownFiles else { return }
    throw CommandError(.failure, "a file at the top of \(place) has changed since the backup")
  }

  static func lostAttributesMessage(in place: BackupPlace) -> String {
    "\(place) has lost extended attributes, which hold checksums, headers, deletions and locks; "
      + "copy the backup again with rsync -aHX, cp -a or tar --xattrs"
  }

  /// Returns whether a store in a backup has lost extended attributes. Without `recorded` digests, as in a backup made
  /// by 0.10.0, the loss is inferred: normally only values that an administrator placed in a store by hand have no
  /// attributes.
  func hasLostAttributes(recorded: BackupInventory.Digests?) -> Bool {
    recorded.map { $0.attributes != digests.attributes }
      ?? (2 * withoutAttributesCount > tally.valueCount && !hasMarkedIdentifier)
  }
}
