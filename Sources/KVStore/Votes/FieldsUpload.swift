import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// An upload that has other fields than its key's value and the same bytes, which are therefore not staged. In `staging/` it is a
/// file with the upload's attributes whose content is the key.
///
/// Accepting it sets two attributes of the value's file. A crash between them would leave one version with other fields here than
/// on the other owners. So the upload is first written once more, durably, and the next start completes it from there.
struct FieldsUpload {
  static let acceptedPrefix = "accepted-"

  let key: Key
  let attribute: ValueAttribute
  let fields: ValueFields

  static func name(_ upload: VersionID, of key: Key) -> String { "\(StoreName.upload(upload, of: key))-fields" }

  /// Nil if there is none, or it is not complete.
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

  /// Sets the fields of a value that has the upload's version, after a crash.
  func complete(in dataDirectory: DataDirectory) throws(SystemError) {
    let path = ValuePath(key: key, slot: key.slot)
    guard let directory = try dataDirectory.directory(at: path.directories[...]) else { return }
    // The packer, another process, must not exchange the file meanwhile.
    let done: Void? = try directory.withSharedLock(waiting: true) { () throws(SystemError) in
      guard let file = try directory.openFile(path.fileName), try ValueAttribute.read(file)?.upload == attribute.upload
      else { return }
      try file.set(fields)
      try file.sync()
    }
    guard done != nil else { throw .busy(call: "flock") }
  }
}

extension StagedBlobs {
  /// Keeps a change of fields ready for what the key's owners decide. Nil if the value must be written anew for it.
  package func seal(
    _ change: FieldsChange, of key: Key, as upload: VersionID
  ) throws(StoreError) -> (descriptor: ValueVersion, fields: ValueFields)? {
    try files.syncs.checkWritable()
    guard !key.isOldVersion, let value = try valueWith(change.checksum, change.byteCount, of: key),
      value.status.linkCount == 1,
      var attribute = value.attribute, let fields = change.fields(replacing: value.head.fields)
    else { return nil }
    attribute.committedAtNanoseconds = change.storedAt(replacing: attribute, clock)
    (attribute.upload, attribute.request, attribute.versionRecord) = (upload, nil, nil)
    let sealed = FieldsUpload(key: key, attribute: attribute, fields: fields)
    try freeSpace.freeingSpace { () throws(SystemError) in
      _ = try sealed.write(FieldsUpload.name(upload, of: key), in: dataDirectory.staging)
    }
    return (ValueVersion(attribute), fields)
  }

  /// The key's value with the fields of such an upload; nil if there is none, or the key has other bytes by now.
  func openFieldsUpload(_ upload: VersionID, of key: Key) throws(StoreError) -> StoredValue? {
    let sealed = try StoreError.reading { () throws(SystemError) in
      try FieldsUpload.read(FieldsUpload.name(upload, of: key), in: dataDirectory.staging)
    }
    guard let sealed, var value = try valueWith(sealed.attribute.checksum, sealed.attribute.valueBytes, of: key) else {
      return nil
    }
    value.describe(as: sealed.attribute, sealed.fields)
    return value
  }

  /// The key's value if it has these bytes and is not known to be damaged.
  private func valueWith(_ checksum: ValueChecksum, _ byteCount: Int, of key: Key) throws(StoreError) -> StoredValue? {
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
  /// Accepts such an upload, durably. False if it is gone, or the key's file is no longer the one of the ballot before.
  func acceptFields(
    _ attribute: ValueAttribute, of key: Key, over before: Ballot?, for reason: ChangeReason
  ) async throws(StoreError) -> Bool {
    guard let value = try blobs.openFieldsUpload(attribute.upload, of: key),
      let place = try files.openPlace(of: key)
    else {
      return false
    }
    let accepted = FieldsUpload(key: key, attribute: attribute, fields: value.head.fields)
    let name = FieldsUpload.acceptedPrefix + StoreName.upload(attribute.upload, of: key)
    blobs.staging.discarded.withLock { _ = $0.remove(name) }
    // After a failure of the disk, the next start may need it.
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
