import KVCluster
import KVCore
import KVHTTP
import KVLinux

extension StoreName {
  /// The prefix of the names of staged uploads.
  static let uploadPrefix = "upload-"

  /// Returns the name that an upload's file has in `staging/` once all its bytes have arrived.
  static func blob(_ blobID: BlobID, of key: Key) -> String {
    "\(uploadPrefix)\(blobID.member.number)-\(blobID.counter)-\(Hexadecimal.digits(Array(MD5.digest(key.bytes).prefix(8))))"
  }

  /// Parses the upload id from the name of a staged upload.
  static func blob(in name: String) -> BlobID? {
    let words = name.dropFirst(uploadPrefix.count).split(separator: "-")
    guard words.count > 2, let member = UInt16(words[0]), let counter = UInt64(words[1]) else { return nil }
    return BlobID(member: Member(member), counter: counter)
  }
}

/// Access to the uploads that wait in the staging area until the owners of their keys have voted on them.
package final class StagedBlobs: Sendable {
  let staging: StagingArea
  let records: KeyRecords
  let verifier: Verifier
  let freeSpace: FreeSpace
  let clock: TimestampClock

  init(
    _ staging: StagingArea, _ records: KeyRecords, _ verifier: Verifier, _ freeSpace: FreeSpace, _ clock: TimestampClock
  ) {
    (self.staging, self.records, self.verifier) = (staging, records, verifier)
    (self.freeSpace, self.clock) = (freeSpace, clock)
  }

  var files: ValueFiles { records.files }
  var dataDirectory: DataDirectory { files.dataDirectory }

  /// Returns whether a version's bytes are staged. If necessary, stages a verified copy from the version's other key or
  /// from `aside/`.
  package func stageLocalBytes(of registerValue: RegisterValue, _ key: Key) async throws(StoreError) -> Bool {
    try await files.perform { () async throws(StoreError) in
      if try isStaged(registerValue, key, trustingTwin: false) { return true }
      if (try? await stageVerifiedTwin(registerValue, of: key)) == true { return true }
      return (try? await restageFromAside(registerValue, of: key)) == true
    }
  }

  /// Moves an upload from `aside/` back into the staging area, if its bytes match the descriptor, so that it need not
  /// be fetched from another host. Returns false if there is no such intact file.
  func restageFromAside(_ registerValue: RegisterValue, of key: Key) async throws(StoreError) -> Bool {
    guard registerValue.kind == .value else { return false }
    do throws(SystemError) {
      let name = StoreName.asideFileName(ValuePath(key: key, slot: key.slot).fileName, registerValue.blob)
      guard let aside = try dataDirectory.root.directory(StoreName.aside), let file = try aside.openFile(name),
        try MovedFileKeyRecord.read(of: name, in: aside) == key,
        let attribute = try ValueAttribute.read(file), attribute.checksum == registerValue.checksum,
        attribute.valueBytes == registerValue.valueBytes, try attribute.matchesFileLength(file, file.status())
      else { return false }
      let label = try CompressedFileHeader.read(file, file.status(), attribute)
      // Earlier releases lowered the format in `kvctl compress --undo`, but left the files in `aside/` compressed.
      if label != nil, try StoreFormat(in: dataDirectory.root).files < .compressed { return false }
      guard (try? await DecompressingReader(label).checksum(of: file)) == registerValue.checksum else { return false }
      try MovedFileKeyRecord.remove(of: name, in: aside)
      try file.removeAttribute(StoreName.quarantinedKeyAttribute)
      let stagedName = StoreName.blob(registerValue.blob, of: key)
      try aside.rename(name, to: stagedName, in: dataDirectory.staging)
      staging.restagedFileNames.withLock { _ = $0.insert(stagedName) }
      return true
    } catch {
      throw .failed(error)
    }
  }

  /// Returns whether a version's bytes are ready to be accepted. With `trustingTwin`, unverified bytes under the
  /// version's other key count too.
  func isStaged(_ registerValue: RegisterValue?, _ key: Key, trustingTwin: Bool) throws(StoreError) -> Bool {
    guard let registerValue else { return false }
    if registerValue.valueBytes > SmallContent.bytesMax, let value = try openFieldsUpload(registerValue.blob, of: key),
      value.status.linkCount == 1, value.head.checksum == registerValue.checksum
    {
      return true
    }
    if trustingTwin, hasBytesUnderTwinKey(registerValue, of: key) { return true }
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(StoreName.blob(registerValue.blob, of: key)),
        let attribute = try ValueAttribute.read(file)
      else { return false }
      // Compare the content too, because files that were added by hand at the same time have the same upload id.
      return attribute.valueBytes == registerValue.valueBytes && attribute.checksum == registerValue.checksum
    } catch {
      throw .failed(error)
    }
  }

  /// Removes the bytes of an upload that no round has accepted.
  package func dropUpload(_ blob: BlobID, of key: Key) async {
    await files.perform { staging.unlink(blob, of: key) }
  }

  /// Returns whether an upload is already the key's value. Returns false if the value cannot be read.
  package func hasAccepted(_ blob: BlobID, of key: Key) async -> Bool {
    await files.perform { (try? files.open(key))?.attribute?.blob == blob }
  }

  /// Returns the bytes and fields of a staged upload. Returns nil if it is missing or larger than
  /// `SmallContent.bytesMax`.
  package func smallContent(of registerValue: RegisterValue, _ key: Key) async throws(StoreError) -> SmallContent? {
    guard registerValue.valueBytes <= SmallContent.bytesMax else { return nil }
    return try await files.perform { () throws(StoreError) in try readContent(of: registerValue, key) }
  }

  private func readContent(of registerValue: RegisterValue, _ key: Key) throws(StoreError) -> SmallContent? {
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(StoreName.blob(registerValue.blob, of: key)) else {
        return nil
      }
      var content: [UInt8] = []
      while content.count < registerValue.valueBytes {
        let count = try ThreadBuffer.withBytes { bytes throws(SystemError) in
          let count = try file.read(into: &bytes, at: content.count)
          content.append(copying: bytes.bytes.extracting(first: count))
          return count
        }
        // The file has the wrong length. Without content, an owner that is asked to accept the value fetches it or
        // reports that it cannot.
        guard count > 0, content.count <= registerValue.valueBytes else { return nil }
      }
      return SmallContent(bytes: content, fields: try ValueFields.read(file) ?? ValueFields())
    } catch {
      throw .failed(error)
    }
  }

  /// Opens an upload, whether it is still staged or is already the key's value.
  package func openUpload(_ blob: BlobID, of key: Key) async throws(StoreError) -> Handoff<StoredValue>? {
    try await files.perform { () throws(StoreError) in
      guard let value = try open(blob, of: key) else { return nil }
      return Handoff(value)
    }
  }

  /// Opens an upload on which no round will vote, and removes it from the staging area. The open file stays readable.
  package func openAndUnlinkUpload(_ blob: BlobID, of key: Key) async throws(StoreError) -> Handoff<StoredValue>? {
    try await files.perform { () async throws(StoreError) in
      defer { staging.unlink(blob, of: key) }
      return try await openUpload(blob, of: key)
    }
  }

  /// Returns the head of an upload, or nil if its bytes are not here or cannot be read.
  package func head(of blob: BlobID, _ key: Key) async -> ValueHead? {
    await files.perform { try? open(blob, of: key)?.head }
  }

  func open(_ blob: BlobID, of key: Key) throws(StoreError) -> StoredValue? {
    let staged = try StoreError.reading { () throws(SystemError) in
      try dataDirectory.staging.openFile(StoreName.blob(blob, of: key))
    }
    if let file = staged {
      let status = try StoreError.reading { () throws(SystemError) in try file.status() }
      return try StoredValue.read(file, status)
    }
    if let value = try openFieldsUpload(blob, of: key) { return value }
    guard let value = try files.open(key) else { return nil }
    // A read-only disk cannot write a missing attribute, so derive the upload id from the file's status.
    let found =
      value.attribute?.blob
      ?? (dataDirectory.isReadOnly ? records.derivedBlobAndBallot(ofUnrecorded: value.status).0 : nil)
    guard found == blob else { return nil }
    return value
  }
}
