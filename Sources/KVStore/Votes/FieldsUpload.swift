import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// An upload that changes only the fields of its key's value, so that the bytes are not staged. In `staging/`, it is a
/// file that has the upload's attributes and contains the key.
///
/// Accepting the upload sets two attributes of the value's file. A crash between the two would leave one version with
/// different fields here than on the other owners. A durable copy of the upload is therefore written first, from which
/// the next start completes the change.
struct FieldsUpload {
  static let acceptedPrefix = "accepted-"

  let key: Key
  let attribute: ValueAttribute
  let fields: ValueFields

  static func name(_ blob: BlobID, of key: Key) -> String { "\(StoreName.blob(blob, of: key))-fields" }

  /// Reads a staged fields upload. Returns nil if the file is missing or incomplete.
  static func read(_ name: String, in staging: borrowing Directory) throws(SystemError) -> FieldsUpload? {
    guard let file = try staging.openFile(name), let attribute = try ValueAttribute.read(file) else { return nil }
    let bytes = try file.contents(bytesMax: Key.bytesMax + 1)
    guard let key = try? Key(bytes) else { return nil }
    return FieldsUpload(key: key, attribute: attribute, fields: try ValueFields.read(file) ?? ValueFields())
  }

  func write(_ name: String, in staging: borrowing Directory) throws(SystemError) -> File {
    _ = try staging.removeFile(name)
    let file = try staging.createFile(name)
    try key.bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
    try file.set(fields)
    try file.setAttribute(ValueAttribute.name, attribute.encoded)
    return file
  }

  /// Completes an acceptance that a crash interrupted, by setting the fields if the key's value has this upload's
  /// version.
  func complete(in dataDirectory: DataDirectory) throws(SystemError) {
    let path = ValuePath(key: key, slot: key.slot)
    guard let directory = try dataDirectory.directory(at: path.directories[...]) else { return }
    // The lock prevents `kvctl compress`, which is another process, from exchanging the file meanwhile.
    let done: Void? = try directory.withSharedLock(waiting: true) { () throws(SystemError) in
      guard let file = try directory.openFile(path.fileName), try ValueAttribute.read(file)?.blob == attribute.blob
      else { return }
      try file.set(fields)
      try file.sync()
    }
    guard done != nil else { throw .busy(call: "flock") }
  }
}

extension StagedBlobs {
  /// Stages a change of fields for the key's owners to vote on. Returns nil if the caller must rewrite the whole value
  /// instead.
  package func seal(
    _ change: FieldsChange, of key: Key, as blob: BlobID
  ) throws(StoreError) -> (descriptor: RegisterValue, fields: ValueFields)? {
    try files.syncs.checkWritable()
    guard !key.isOldVersion, let value = try openValueMatching(change.checksum, change.byteCount, of: key),
      value.status.linkCount == 1,
      var attribute = value.attribute, let fields = change.fields(replacing: value.head.fields)
    else { return nil }
    attribute.committedAtNanoseconds = change.storedAt(replacing: attribute.committedAtNanoseconds, clock)
    (attribute.blob, attribute.requestToken, attribute.versionRecord) = (blob, nil, nil)
    let sealed = FieldsUpload(key: key, attribute: attribute, fields: fields)
    try freeSpace.retryingIfDiskFull { () throws(SystemError) in
      _ = try sealed.write(FieldsUpload.name(blob, of: key), in: dataDirectory.staging)
    }
    return (RegisterValue(attribute), fields)
  }

  /// Opens the key's value with the metadata of a staged fields upload. Returns nil if there is no such upload, or if
  /// the key's bytes have changed.
  func openFieldsUpload(_ blob: BlobID, of key: Key) throws(StoreError) -> StoredValue? {
    let sealed = try StoreError.reading { () throws(SystemError) in
      try FieldsUpload.read(FieldsUpload.name(blob, of: key), in: dataDirectory.staging)
    }
    guard let sealed, var value = try openValueMatching(sealed.attribute.checksum, sealed.attribute.valueBytes, of: key)
    else {
      return nil
    }
    value.overrideMetadata(as: sealed.attribute, sealed.fields)
    return value
  }

  /// Opens the key's value if it has the given checksum and length and is not known to be damaged.
  private func openValueMatching(_ checksum: ValueChecksum, _ byteCount: Int, of key: Key) throws(StoreError)
    -> StoredValue?
  {
    do throws(StoreError) {
      guard let value = try files.open(key), value.attribute?.checksum == checksum, value.head.byteCount == byteCount
      else {
        return nil
      }
      return value
    } catch {
      guard case .damaged = error else { throw error }
      return nil
    }
  }
}

extension AcceptorFiles {
  /// Durably accepts a staged fields upload. Returns false if the upload is gone, or if the key's file no longer has
  /// the ballot `before`.
  func acceptFields(
    _ attribute: ValueAttribute, of key: Key, over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    guard let value = try blobs.openFieldsUpload(attribute.blob, of: key),
      let place = try files.openPlace(of: key)
    else {
      return false
    }
    let accepted = FieldsUpload(key: key, attribute: attribute, fields: value.head.fields)
    let name = FieldsUpload.acceptedPrefix + StoreName.blob(attribute.blob, of: key)
    blobs.staging.discarded.withLock { _ = $0.remove(name) }
    // Keep the file after a failed sync, because the next start may need it to complete the change.
    defer { if syncs.failedReason == nil { blobs.staging.discard(name) } }
    do throws(SystemError) {
      let file = try accepted.write(name, in: dataDirectory.staging)
      try await syncs.sync(file)
      try await syncs.sync(dataDirectory.staging)
    } catch {
      throw StoreError(writing: error)
    }
    let shared = SharedFile(value.file)
    let made = try changes.change(key, in: place, for: reason) {
      .setFields(shared) { present, _ in
        present.ballot == before ? ChangedFields(attribute: attribute, fields: accepted.fields) : nil
      }
    }
    guard let made else { return false }
    try await changes.makeDurable(made, in: place)
    return true
  }
}
