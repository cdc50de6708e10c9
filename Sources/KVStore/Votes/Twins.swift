import KVCluster
import KVCore
import KVLinux

/// How a version gets from its key to its old-version key, or back: by a hard link, which is staged like an upload. The two names have
/// an attribute each, so a vote about one is none about the other.
extension StagedBlobs {
  /// Whether the bytes of a version lie here under its other key.
  func hasTwin(_ descriptor: ValueVersion, of key: Key) -> Bool {
    guard let twin = descriptor.twin(of: key), case .held(let held?)? = try? records.recorded(twin) else {
      return false
    }
    return held.hasBytes && held.descriptor.hasBytes(of: descriptor)
  }

  /// Stages those bytes for a repair. False if they are gone or damaged: they may be the very file that is to be replaced.
  func stageVerifiedTwin(_ descriptor: ValueVersion, of key: Key) async throws(StoreError) -> Bool {
    guard hasTwin(descriptor, of: key), let twin = descriptor.twin(of: key) else { return false }
    try await verifier.verify(descriptor.upload, of: twin)
    return try linkTwin(descriptor, of: key, as: StoreName.upload(descriptor.upload, of: key))
  }

  /// Gives those bytes a name in `staging/`. False if they are gone.
  func linkTwin(_ descriptor: ValueVersion, of key: Key, as name: String) throws(StoreError) -> Bool {
    guard let twin = descriptor.twin(of: key), let place = try files.openPlace(of: twin) else { return false }
    return try freeSpace.freeingSpace { () throws(SystemError) in
      // Fields are changed in place only under this lock, and only in a file with one name.
      try files.locks.withLock(for: twin) { () throws(SystemError) in
        guard let file = try place.directory.openFile(place.path.fileName),
          let attribute = try ValueAttribute.read(file, of: twin), ValueVersion(attribute).hasBytes(of: descriptor)
        else { return false }
        // An old version that came with one attribute needs its own before the key gets that one.
        if twin.isOldVersion { try attribute.write(to: file, of: twin) }
        try dataDirectory.staging.link(file, as: name)
        return true
      }
    }
  }

  /// Where in quarantine a version lies, by the mark under one of its two keys.
  func quarantinedName(of descriptor: ValueVersion, _ key: Key) -> [UInt8]? {
    guard let twin = descriptor.twin(of: key) else { return nil }
    for key in [key, twin] {
      guard let place = try? files.openPlace(of: key), let file = try? place.directory.openFile(place.path.fileName),
        let status = try? file.status(), let name = try? Quarantine.markedName(file, status),
        (try? records.heldInQuarantine(name, file, status, of: key))?.descriptor.hasBytes(of: descriptor) == true
      else { continue }
      return name
    }
    return nil
  }
}

extension ValueVersion {
  /// The other key under which its bytes may lie.
  package func twin(of key: Key) -> Key? { kind == .value ? versionRecord.flatMap(key.twin) : nil }
}
