import KVCluster
import KVCore
import KVLinux

extension AcceptorFiles {
  /// Durably stores a version without a vote, unless the disk has a later one. Returns false if the version could not
  /// be stored, or if the disk's later version lacks bytes that this one has. The caller must hold the key's lock in
  /// `Registers.keyLocks`.
  func putSalvaged(_ version: AcceptedValue, of key: Key, for reason: ChangeReason) async throws(StoreError) -> Bool {
    let own = try await blobs.records.acceptedValue(key)
    try await files.pendingSyncs.wait(for: key)
    try files.syncs.checkWritable()
    if let own, own.ballot >= version.ballot {
      if own.hasBytes || !version.hasBytes { return true }
      if own.ballot > version.ballot { return false }
    }
    try StoreError.writing { () throws(SystemError) in try writer.votes.extendHorizon(version.ballot.counter) }
    let isInPlace = AcceptorState(held: own, floor: .none).hasBytes(of: version.registerValue)
    if isInPlace || version.registerValue.kind == .deletion {
      let intact = AcceptedValue(ballot: version.ballot, registerValue: version.registerValue, hasBytes: true)
      return try await put(intact, of: key, from: .place, over: own?.ballot, for: reason)
    }
    guard version.hasBytes else {
      let attribute = try raisingFormatIfNeeded(ValueAttribute(version))
      let name = try freeSpace.retryingIfDiskFull { () throws(SystemError) in
        try quarantinePlaceholder(attribute, of: key)
      }
      return try await putMark(attribute, of: key, naming: Array(name.utf8), over: own?.ballot, for: reason)
    }
    guard try blobs.isStaged(version.registerValue, key, trustingTwin: false) else { return false }
    return try await put(version, of: key, from: .staging, over: own?.ballot, for: reason)
  }

  /// Creates an empty file in `quarantine/` and returns its name, so that the status and the check report the loss here
  /// as they did on the former owner.
  private func quarantinePlaceholder(_ attribute: ValueAttribute, of key: Key) throws(SystemError) -> String {
    let name = "\(StoreName.blob(attribute.blob, of: key)).0"
    _ = try dataDirectory.quarantine.removeFile(name)
    let file = try dataDirectory.quarantine.createFile(name)
    try file.setAttribute(StoreName.quarantinedKeyAttribute, key.bytes)
    try file.setAttribute(ValueAttribute.name, attribute.encoded)
    return name
  }
}
