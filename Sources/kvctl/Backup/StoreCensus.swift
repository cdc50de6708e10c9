import KVCore
import KVLinux
import KVStore

/// What the files of a store or of its copy add up to, including their extended attributes.
struct StoreCensus {
  private static let ownFileBytesMax = 16 << 20

  private(set) var tally = StoreTally()
  /// The bytes of all files. In a directory of this host, a file with two names counts once.
  private(set) var distinctBytes = 0
  /// The keys of clients that have a value. Tombstones, old versions and parts do not count.
  private(set) var liveCount = 0
  /// The files in `values/` without any attribute of kvnode's.
  private(set) var bareCount = 0
  /// Whether the file `id` has its attribute, which shows that the copy was made with attributes.
  private(set) var hasMarkedIdentifier = false
  private(set) var digests = BackupInventory.Digests()
  /// The inodes with several names in the directory that is being read.
  private var linked = (directory: [String](), inodes: Set<UInt>())

  /// Counts a directory of this host.
  init(at path: String) throws(CommandError) {
    try StoreFiles.forEach(at: path) { path, file, status throws(SystemError) in _ = try add(path, file, status) }
  }

  /// Counts a store in a backup, and passes the fingerprint of each live value on.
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
    let attributes = try file.ownAttributes().filter { $0.key.hasPrefix(ValueAttribute.name) }
    // The sums do not depend on the order of the files.
    for (kind, value) in attributes { digests.attributes &+= Self.hash(name, Array(kind.utf8), value) }
    if path.count == 1 { digests.ownFiles &+= Self.hash(name, try file.contents(bytesMax: Self.ownFileBytesMax)) }
    if path == [StoreName.identifier] { hasMarkedIdentifier = !attributes.isEmpty }
    guard isValue else { return nil }
    if attributes.isEmpty { bareCount += 1 }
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
    if !linked.directory.elementsEqual(path.prefix(2)) { linked = (Array(path.prefix(2)), []) }
    if status.linkCount == 1 || linked.inodes.insert(status.inode).inserted { distinctBytes &+= status.byteCount }
  }

  /// The key of a file such as `values/3f/photo`.
  static func key(at path: [String]) -> Key? { path.count > 2 ? ValuePath.key(names: Array(path.dropFirst(2))) : nil }

  private static func hash(_ parts: [UInt8]...) -> UInt64 {
    UInt64(bitPattern: BigEndian.integer(SHA256.digest(Array(parts.joined(separator: [0]))).prefix(8)))
  }

  /// Such as `12 values, 3.4 GiB`.
  var summary: String { "\(Quantity.values(liveCount)), \(Quantity.bytes(distinctBytes))" }

  /// Fails if a store in a backup lacks files, or if those at its top have changed. Its attributes are not compared.
  func verify(against store: BackupManifest.Store, _ recorded: BackupInventory.Digests?, in place: BackupPlace)
    throws(CommandError)
  {
    try store.tally.verify(tally, in: "\(place)")
    guard let recorded, recorded.ownFiles != digests.ownFiles else { return }
    throw CommandError(.failure, "a file at the top of \(place) has changed since the backup")
  }

  static func lossOfAttributes(in place: BackupPlace) -> String {
    "\(place) has lost extended attributes, which hold checksums, headers, deletions and locks; "
      + "copy the backup again with rsync -aHX, cp -a or tar --xattrs"
  }

  /// Whether a store in a backup has lost attributes. Without `recorded` digests, as in a backup of 0.10.0, that must be inferred:
  /// only values that an administrator has put into a store by hand have no attributes.
  func hasLostAttributes(recorded: BackupInventory.Digests?) -> Bool {
    recorded.map { $0.attributes != digests.attributes } ?? (2 * bareCount > tally.valueCount && !hasMarkedIdentifier)
  }
}
