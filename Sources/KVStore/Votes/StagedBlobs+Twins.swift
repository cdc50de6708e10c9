import KVCluster
import KVCore
import KVLinux

/// Moving a version between its key and its old-version key, each of which is the other's *twin*. The file gets a hard
/// link that is staged like an upload. Each of the two names has its own attribute, so a vote on one key does not
/// affect the other.
extension StagedBlobs {
  /// Returns whether this disk holds a version's bytes under the twin of `key`.
  func hasBytesUnderTwinKey(_ registerValue: RegisterValue, of key: Key) -> Bool {
    guard let twin = registerValue.twinKey(of: key), case .held(let held?)? = try? records.recordedState(twin) else {
      return false
    }
    return held.hasBytes && held.registerValue.hasBytes(of: registerValue)
  }

  /// Verifies the twin's bytes and stages them for a repair. Returns false if they are gone or damaged, which is likely
  /// if the twin shares the file that is being repaired.
  func stageVerifiedTwin(_ registerValue: RegisterValue, of key: Key) async throws(StoreError) -> Bool {
    guard hasBytesUnderTwinKey(registerValue, of: key), let twin = registerValue.twinKey(of: key) else { return false }
    try await verifier.verify(registerValue.blob, of: twin)
    return try linkTwin(registerValue, of: key, as: StoreName.blob(registerValue.blob, of: key))
  }

  /// Links the twin's file into `staging/` as `name`. Returns false if the twin no longer has the version's bytes.
  func linkTwin(_ registerValue: RegisterValue, of key: Key, as name: String) throws(StoreError) -> Bool {
    guard let twin = registerValue.twinKey(of: key), let place = try files.openPlace(of: twin) else { return false }
    return try freeSpace.retryingIfDiskFull { () throws(SystemError) in
      // Fields are changed in place only under this lock, and only in a file with one name.
      try files.locks.withLock(for: twin) { () throws(SystemError) in
        guard let file = try place.directory.openFile(place.path.fileName),
          let attribute = try ValueAttribute.read(file, of: twin), RegisterValue(attribute).hasBytes(of: registerValue)
        else { return false }
        // An old version with only the ordinary attribute needs its own copy, because the key is about to overwrite the
        // ordinary one.
        if twin.isOldVersion { try attribute.write(to: file, of: twin) }
        try dataDirectory.staging.link(file, as: name)
        return true
      }
    }
  }

  /// Returns the name of a version's file in quarantine, according to a mark under `key` or its twin.
  func quarantinedName(of registerValue: RegisterValue, _ key: Key) -> [UInt8]? {
    guard let twin = registerValue.twinKey(of: key) else { return nil }
    for key in [key, twin] {
      guard let place = try? files.openPlace(of: key), let file = try? place.directory.openFile(place.path.fileName),
        let status = try? file.status(), let name = try? Quarantine.quarantinedFileName(file, status),
        (try? records.quarantinedAcceptedValue(name, file, status, of: key))?.registerValue.hasBytes(of: registerValue)
          == true
      else { continue }
      return name
    }
    return nil
  }
}

extension RegisterValue {
  /// Returns the other key under which this version's bytes may be stored: the old-version key for a current key, or
  /// the reverse.
  package func twinKey(of key: Key) -> Key? { kind == .value ? versionRecord.flatMap(key.alternateStorageKey) : nil }
}
