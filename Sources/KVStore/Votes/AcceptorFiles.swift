import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// Carries out an `Acceptor`'s decisions on the disk, by durably storing, updating or removing a key's file.
package final class AcceptorFiles: Sendable {
  let writer: ValueWriter
  let blobs: StagedBlobs
  private let features: StoreFeatures
  private let sharedMarks = SharedMarks()

  init(_ writer: ValueWriter, _ blobs: StagedBlobs, _ features: StoreFeatures) {
    (self.writer, self.blobs, self.features) = (writer, blobs, features)
  }

  var changes: KeyChanges { writer.changes }
  var freeSpace: FreeSpace { writer.freeSpace }
  var files: ValueFiles { writer.files }
  var dataDirectory: DataDirectory { files.dataDirectory }
  var syncs: Syncs { files.syncs }

  /// Durably makes `held` the key's version. Returns false if the key's file no longer has the ballot `before`, or if
  /// the staged bytes are gone.
  func put(
    _ held: AcceptedValue, of key: Key, from source: Acceptor.Source, over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    try syncs.checkWritable()
    let attribute = try raisingFormatIfNeeded(ValueAttribute(held))
    switch (source, held.registerValue.kind) {
    case (.staging, _):
      let name = StoreName.blob(held.registerValue.blob, of: key)
      let hasBytes =
        try StoreError.reading { () throws(SystemError) in try dataDirectory.staging.status(of: name) } != nil
      let isPut =
        if hasBytes {
          try await rename(name, attribute, to: key, over: before, for: reason)
        } else if try blobs.linkTwin(held.registerValue, of: key, as: name) {
          try await renameLink(name, attribute, to: key, over: before, for: reason)
        } else {
          try await acceptFields(attribute, of: key, over: before, for: reason)
        }
      if isPut { _ = try? dataDirectory.staging.removeFile(FieldsUpload.name(attribute.blob, of: key)) }
      return isPut
    case (.place, .deletion):
      let name = "\(StoreName.blob(held.registerValue.blob, of: key))-deletion"
      defer { _ = try? dataDirectory.staging.removeFile(name) }
      _ = try freeSpace.retryingIfDiskFull { () throws(SystemError) in try stageEmptyFile(name) }
      return try await rename(name, attribute, to: key, over: before, for: reason)
    case (.place, .value) where held.hasBytes:
      return try await recordBallot(attribute, of: key, over: before, for: reason)
    case (.place, .value):
      let markedName = blobs.quarantinedName(of: held.registerValue, key) ?? Quarantine.noSpaceName
      return try await putMark(attribute, of: key, naming: markedName, over: before, for: reason)
    }
  }

  /// Returns `attribute` unchanged, after raising the store's format if the attribute has a version record.
  func raisingFormatIfNeeded(_ attribute: ValueAttribute) throws(StoreError) -> ValueAttribute {
    if attribute.versionRecord != nil {
      try freeSpace.retryingIfDiskFull { () throws(SystemError) in try features.allowVersions() }
    }
    return attribute
  }

  private func renameLink(
    _ name: String, _ attribute: ValueAttribute, to key: Key, over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    defer { _ = try? dataDirectory.staging.removeFile(name) }
    return try await rename(name, attribute, to: key, over: before, for: reason)
  }

  private func stageEmptyFile(_ name: String) throws(SystemError) -> File {
    _ = try dataDirectory.staging.removeFile(name)
    return try dataDirectory.staging.createFile(name)
  }

  private func stageMark(
    _ attribute: ValueAttribute, of key: Key, naming markedName: [UInt8], as name: String
  ) throws(SystemError) -> SharedFile {
    let space = try dataDirectory.values.space()
    func create(_ record: ValueAttribute) throws(SystemError) -> File {
      guard space.hasInodeForMark else { throw .full(call: "openat") }
      let mark = try stageEmptyFile(name)
      try mark.setAttribute(StoreName.quarantineMarkAttribute, markedName)
      try mark.setAttribute(StoreName.markedRecordAttribute, record.encoded)
      return mark
    }
    guard markedName == Quarantine.noSpaceName, freeSpace.reserve.lacksInodes(space) else {
      return SharedFile(try create(attribute))
    }
    return try sharedMarks.stage(attribute, of: key, as: name, in: dataDirectory.staging, create: create)
  }

  /// Records a version whose bytes are damaged or do not fit on the disk. The key's file becomes a mark, which repair
  /// later replaces.
  func putMark(
    _ attribute: ValueAttribute, of key: Key, naming markedName: [UInt8], over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    let name = "\(StoreName.blob(attribute.blob, of: key))-mark"
    defer { _ = try? dataDirectory.staging.removeFile(name) }
    let mark = try freeSpace.retryingIfDiskFull { () throws(SystemError) in
      try stageMark(attribute, of: key, naming: markedName, as: name)
    }
    let modifiedAt: HTTPDate
    do throws(SystemError) {
      try await syncs.syncBeforeRename(mark.file)
      modifiedAt = HTTPDate(nanosecondsSince1970: try mark.file.status().modifiedAtNanoseconds)
    } catch {
      throw StoreError(writing: error)
    }
    let listed = ListedValue(damaged: key.bytes, byteCount: 0, modifiedAt: modifiedAt)
    return try await rename(name, nil, listed, to: key, over: before, for: reason) { true }
  }

  /// Durably makes `held` the key's version, with bytes that came inside the request. The bytes are written once, and
  /// the rename records the vote. Returns false if the key's file no longer has the ballot `before`.
  func put(
    _ held: AcceptedValue, of key: Key, _ content: SmallContent, over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    let attribute = try raisingFormatIfNeeded(ValueAttribute(held))
    var value = try writer.stage(key, byteCount: content.bytes.count)
    let listed = try await value.writeSmallContent(content, as: attribute)
    let isPut = try await rename(value.name, attribute, listed, to: key, over: before, for: reason) { true }
    if isPut { value.markCommitted() }
    return isPut
  }

  private func rename(
    _ name: String, _ attribute: ValueAttribute, to key: Key, over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    let listed = try await writeStagedAttribute(name, attribute, key)
    return try await rename(name, attribute, listed, to: key, over: before, for: reason) { () throws(StoreError) in
      try stagedBallot(name, of: key) == attribute.ballot
    }
  }

  /// Durably renames a staged file into the key's place, if the key still has the ballot `before` and `isStaged` holds.
  /// `attribute` is nil for a mark.
  private func rename(
    _ name: String, _ attribute: ValueAttribute?, _ listed: ListedValue?, to key: Key, over before: Ballot?,
    for reason: ChangeReason, isStaged: () throws(StoreError) -> Bool
  ) async throws(StoreError) -> Bool {
    for _ in 0..<ValueFiles.placeAttemptsMax {
      let place = try await files.makePlace(of: key)
      do throws(StoreError) {
        var markedName: [UInt8]?
        let made = try changes.change(key, in: place, for: reason) { () throws(StoreError) in
          let present = try currentFileState(in: place)
          guard present.ballot == before, try isStaged() else { return nil }
          markedName = present.markedName
          return .replace(staged: name, listed: listed, version: attribute?.versionRecord)
        }
        guard let made else { return false }
        try await changes.makeDurable(made, in: place)
        if let markedName, let attribute { removeRepairedFromQuarantine(markedName, attribute) }
        return true
      } catch {
        guard case .failed(let failure) = error, failure.isAbsent else { throw error }
      }
    }
    throw .failed(.absent(call: "renameat"))
  }

  /// Returns the ballot of the file in `place`, or nil if there is no file or attribute. For a mark, also returns the
  /// name of its value in quarantine.
  private func currentFileState(in place: borrowing ValueFiles.Place) throws(StoreError) -> (
    ballot: Ballot?, markedName: [UInt8]?
  ) {
    do throws(SystemError) {
      guard let file = try place.directory.openFile(place.path.fileName) else { return (nil, nil) }
      let status = try file.status()
      if let markedName = try Quarantine.quarantinedFileName(file, status) {
        return (try blobs.records.quarantinedAcceptedValue(markedName, file, status, of: place.key).ballot, markedName)
      }
      return (try ValueAttribute.read(file, of: place.key)?.ballot, nil)
    } catch {
      throw .failed(error)
    }
  }

  /// Returns the ballot in a staged file's attribute. It differs from the ballot just written if the same upload has
  /// arrived again and replaced the file.
  private func stagedBallot(_ name: String, of key: Key) throws(StoreError) -> Ballot? {
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(name) else { return nil }
      return try ValueAttribute.read(file, of: key)?.ballot
    } catch {
      throw .failed(error)
    }
  }

  /// Removes a damaged value from quarantine after an intact copy of the same upload has replaced its mark. If the
  /// removal fails, the file stays, as it does when its key is overwritten.
  private func removeRepairedFromQuarantine(_ markedName: [UInt8], _ attribute: ValueAttribute) {
    let name = String(decoding: markedName, as: UTF8.self)
    do throws(SystemError) {
      guard let file = try dataDirectory.quarantine.openFile(name), let damaged = try ValueAttribute.read(file),
        damaged.blob == attribute.blob, damaged.checksum == attribute.checksum
      else { return }
      try MovedFileKeyRecord.remove(of: name, in: dataDirectory.quarantine)
      _ = try dataDirectory.quarantine.removeFile(name)
    } catch { return }
  }

  /// Writes the accepted attribute, with its ballot, to a staged file. Returns the value's listing entry, or nil for a
  /// deletion.
  private func writeStagedAttribute(
    _ name: String, _ attribute: ValueAttribute, _ key: Key
  ) async throws(StoreError) -> ListedValue? {
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(name) else { throw .absent(call: "openat") }
      try attribute.write(to: file, of: key)
      try await syncs.syncBeforeRename(file)
      guard !attribute.isDeletion else { return nil }
      return ListedValue(key, attribute, try ValueFields.read(file) ?? ValueFields())
    } catch {
      throw StoreError(writing: error)
    }
  }

  /// Durably records a new ballot for the value that the key already has. Returns false if the key's file no longer has
  /// the ballot `before`.
  private func recordBallot(
    _ attribute: ValueAttribute, of key: Key, over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    guard let place = try files.openPlace(of: key) else { return false }
    let opened = try StoreError.writing { () throws(SystemError) in
      try place.directory.openFile(place.path.fileName)
    }
    guard let file = opened else { return false }
    let edit = KeyEdit.setBallot(SharedFile(file), attribute, over: before)
    guard let made = try changes.change(key, in: place, for: reason, decide: { edit }) else { return false }
    try await changes.makeDurable(made, in: place)
    return true
  }

  /// Durably removes a key's file, if it still has the given ballot.
  package func remove(_ key: Key, holding ballot: Ballot, if isCurrent: @escaping () -> Bool) async throws(StoreError) {
    _ = try await removeOrSetAside(key, holding: ballot, by: .remove, for: .owners(isCurrent: isCurrent))
  }

  /// Durably moves a key's value to `aside/`, or removes its tombstone. Returns false if the key's file no longer has
  /// the given ballot.
  package func setAside(
    _ key: Key, holding ballot: Ballot, if isCurrent: @escaping () -> Bool
  ) async throws(StoreError) -> Bool {
    try await removeOrSetAside(key, holding: ballot, by: .moveAside, for: .owners(isCurrent: isCurrent))
  }

  private func removeOrSetAside(
    _ key: Key, holding ballot: Ballot, by edit: KeyEdit, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    try await files.perform { () async throws(StoreError) in
      try syncs.checkWritable()
      guard let place = try files.openPlace(of: key) else { return false }
      let made = try changes.change(key, in: place, for: reason, removing: ballot) { () throws(StoreError) in
        try currentFileState(in: place).ballot == ballot ? edit : nil
      }
      guard let made else { return false }
      try await changes.makeDurable(made, in: place)
      try files.pruneDirectories(of: place.path)
      return true
    }
  }
}
