import KVCore
import KVLinux
import KVStore

/// A file below `values/` that is no tombstone, as the simulation finds it without asking the node.
struct StoredFile: Sendable {
  let key: Key
  let path: String
  /// Whether it has attributes, as each value and each mark must.
  let isDescribed: Bool
  /// Whether it records a version for whose bytes the disk had no room.
  let lacksRoom: Bool
  /// Nil if the file is a mark, or has not the bytes that its attribute records.
  let content: Content?

  /// Whether it is a key's current delete marker, which is no value.
  var isCurrentMarker: Bool { !key.isOldVersion && content?.record?.isMarker == true }

  /// What all copies of a version have in common.
  struct Content: Equatable, Sendable {
    let version: BlobID
    let fields: ValueFields
    let checksum: ValueChecksum
    let bytes: [UInt8]
    /// A lock changes it without a new upload, so it may differ between copies until they are at rest.
    let record: VersionRecord?

    var parts: [ValuePart]? { fields.isPartList ? PartList(parsing: bytes)?.parts : nil }

    static func == (left: Content, right: Content) -> Bool {
      left.version == right.version && left.fields == right.fields && left.checksum == right.checksum
    }
  }
}

extension SimulatedHost {
  /// The values on the disks. A node must run.
  func storedFiles() throws -> [StoredFile] { try storePaths.flatMap(storedFiles) }

  private func storedFiles(in store: String) throws -> [StoredFile] {
    let values = try Directory(path: "\(store)/\(StoreName.values)")
    let allowed = try StoreFormat(in: Directory(path: store)).files
    let (allowsPacked, allowsVersions) = (allowed >= .compressed, allowed == .versions)
    var files: [StoredFile] = []
    for shard in ValuePath.shards {
      var walk = try Walk(values: values, shard: shard)
      while let entry = walk.next() {
        guard case .value(let key, let place, let name) = entry, let file = try place.directory.openFile(name) else {
          throw Violation("\(self.name) has a stray file in values/\(shard)")
        }
        let attribute = try ValueAttribute.read(file, of: key)
        if let attribute, attribute.isDeletion, attribute.versionRecord == nil { continue }
        let path = ([store] + place.path + [name]).joined(separator: "/")
        if !allowsPacked, (try? CompressedFileHeader.read(file, file.status(), attribute)) != nil {
          throw Violation("\(path) is packed, which the file 'format' does not allow")
        }
        if !allowsVersions, attribute?.versionRecord != nil {
          throw Violation("\(path) is a version, which the file 'format' does not allow")
        }
        let isDescribed = try !file.ownerSettableAttributes().isEmpty
        let lacksRoom = try Quarantine.quarantinedFileName(file, file.status()) == Quarantine.noSpaceName
        files.append(
          StoredFile(
            key: key, path: path, isDescribed: isDescribed, lacksRoom: lacksRoom,
            content: try? Self.content(of: file, key)))
      }
    }
    return files
  }

  /// A power cut can bring the last probe back on a disk that is removed, and no node opens that disk again.
  func stagedNames(removedDisks: [String] = []) throws -> [String] {
    try storePaths.flatMap { path in
      let isRemoved = removedDisks.contains { DiskFiles.storePath(on: $0) == path }
      return try Directory(path: "\(path)/\(StoreName.staging)").names().filter { !isRemoved || !$0.hasPrefix("probe") }
    }
  }

  private static func content(of file: consuming File, _ key: Key) throws -> StoredFile.Content? {
    let status = try file.status()
    if let marker = try ValueAttribute.read(file, of: key), marker.isDeletion {
      return StoredFile.Content(
        version: marker.blob, fields: ValueFields(), checksum: marker.checksum, bytes: [],
        record: marker.versionRecord)
    }
    guard let value = try StoredValue.read(file, status, of: key), let attribute = value.attribute else { return nil }
    let bytes = try DecompressingReader(value.compressionLabel).bytes(value.file, 0..<attribute.valueBytes)
    guard Values.checksum(of: bytes) == attribute.checksum else { return nil }
    return StoredFile.Content(
      version: attribute.blob, fields: value.head.fields, checksum: attribute.checksum, bytes: bytes,
      record: attribute.versionRecord)
  }
}

extension SimulatedDisk {
  func holds(_ file: StoredFile) -> Bool { file.path.hasPrefix("\(path)/") }
}
