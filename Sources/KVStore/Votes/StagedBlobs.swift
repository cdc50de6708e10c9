import KVCluster
import KVCore
import KVHTTP
import KVLinux

extension StoreName {
  /// What such names begin with.
  static let uploadPrefix = "upload-"

  /// Where the bytes of an upload lie in `staging/` once all of them are there.
  static func upload(_ upload: VersionID, of key: Key) -> String {
    "\(uploadPrefix)\(upload.member.number)-\(upload.counter)-\(Hexadecimal.digits(Array(MD5.digest(key.bytes).prefix(8))))"
  }

  /// The upload in such a name.
  static func upload(in name: String) -> VersionID? {
    let words = name.dropFirst(uploadPrefix.count).split(separator: "-")
    guard words.count > 2, let member = UInt16(words[0]), let counter = UInt64(words[1]) else { return nil }
    return VersionID(member: Member(member), counter: counter)
  }
}

/// The bytes that wait in the staging area until the owners of their key have decided about them.
package final class StagedBlobs: Sendable {
  let staging: StagingArea
  let records: KeyRecords
  let verifier: Verifier
  let freeSpace: FreeSpace
  let clock: StampClock

  init(_ staging: StagingArea, _ records: KeyRecords, _ verifier: Verifier, _ freeSpace: FreeSpace, _ clock: StampClock)
  {
    (self.staging, self.records, self.verifier) = (staging, records, verifier)
    (self.freeSpace, self.clock) = (freeSpace, clock)
  }

  var files: ValueFiles { records.files }
  var dataDirectory: DataDirectory { files.dataDirectory }

  /// Whether the bytes of a descriptor wait to be accepted, if need be after verified ones were taken from its other key or `aside/`.
  package func findBytes(of descriptor: ValueVersion, _ key: Key) async throws(StoreError) -> Bool {
    try await files.perform { () async throws(StoreError) in
      if try isStaged(descriptor, key, trustingTwin: false) { return true }
      if (try? await stageVerifiedTwin(descriptor, of: key)) == true { return true }
      return (try? await recall(descriptor, of: key)) == true
    }
  }

  /// Takes the bytes of an upload that were set aside back into the staging area, if they are what was recorded of them: what
  /// the owners of the key have decided need not come from another host then. False if they are not there.
  func recall(_ descriptor: ValueVersion, of key: Key) async throws(StoreError) -> Bool {
    guard descriptor.kind == .value else { return false }
    do throws(SystemError) {
      let name = StoreName.nameAside(ValuePath(key: key, slot: key.slot).fileName, descriptor.upload)
      guard let aside = try dataDirectory.root.directory(StoreName.aside), let file = try aside.openFile(name),
        try MovedKey.read(of: name, in: aside) == key,
        let attribute = try ValueAttribute.read(file), attribute.checksum == descriptor.checksum,
        attribute.valueBytes == descriptor.valueBytes, try attribute.fits(file, file.status())
      else { return false }
      let label = try PackedLabel.read(file, file.status(), attribute)
      if label != nil, try !DataDirectory.allowsPacked(dataDirectory.root) { return false }
      guard (try? await PlainReader(label).checksum(of: file)) == descriptor.checksum else { return false }
      try MovedKey.remove(of: name, in: aside)
      try file.removeAttribute(StoreName.quarantinedKeyAttribute)
      let stagedName = StoreName.upload(descriptor.upload, of: key)
      try aside.rename(name, to: stagedName, in: dataDirectory.staging)
      staging.recalled.withLock { _ = $0.insert(stagedName) }
      return true
    } catch {
      throw .failed(error)
    }
  }

  /// Whether the bytes of a descriptor wait to be accepted.
  func isStaged(_ descriptor: ValueVersion?, _ key: Key, trustingTwin: Bool) throws(StoreError) -> Bool {
    guard let descriptor else { return false }
    if descriptor.valueBytes > SmallContent.bytesMax, let value = try openFieldsUpload(descriptor.upload, of: key),
      value.status.linkCount == 1, value.head.checksum == descriptor.checksum
    {
      return true
    }
    if trustingTwin, hasTwin(descriptor, of: key) { return true }
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(StoreName.upload(descriptor.upload, of: key)),
        let attribute = try ValueAttribute.read(file)
      else { return false }
      // Values that came by other means at one time have one upload id.
      return attribute.valueBytes == descriptor.valueBytes && attribute.checksum == descriptor.checksum
    } catch {
      throw .failed(error)
    }
  }

  /// Removes the bytes of an upload that no round has accepted.
  package func dropUpload(_ upload: VersionID, of key: Key) async {
    await files.perform { staging.unlink(upload, of: key) }
  }

  /// Whether an upload is the key's value already. False if that cannot be told.
  package func hasAccepted(_ upload: VersionID, of key: Key) async -> Bool {
    await files.perform { (try? files.open(key))?.attribute?.upload == upload }
  }

  /// The bytes of an upload that waits to be accepted, where they are few.
  package func smallContent(of descriptor: ValueVersion, _ key: Key) async throws(StoreError) -> SmallContent? {
    guard descriptor.valueBytes <= SmallContent.bytesMax else { return nil }
    return try await files.perform { () throws(StoreError) in try readContent(of: descriptor, key) }
  }

  private func readContent(of descriptor: ValueVersion, _ key: Key) throws(StoreError) -> SmallContent? {
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(StoreName.upload(descriptor.upload, of: key)) else {
        return nil
      }
      var content: [UInt8] = []
      while content.count < descriptor.valueBytes {
        let count = try ThreadBuffer.withBytes { bytes throws(SystemError) in
          let count = try file.read(into: &bytes, at: content.count)
          content.append(copying: bytes.bytes.extracting(first: count))
          return count
        }
        // An owner that is asked to accept the value fetches what is here, or says that it cannot.
        guard count > 0, content.count <= descriptor.valueBytes else { return nil }
      }
      return SmallContent(bytes: content, fields: try ValueFields.read(file) ?? ValueFields())
    } catch {
      throw .failed(error)
    }
  }

  /// Opens the bytes of an upload, whether they wait to be accepted or are the key's value.
  package func openUpload(_ upload: VersionID, of key: Key) async throws(StoreError) -> Handoff<StoredValue>? {
    try await files.perform { () throws(StoreError) in
      guard let value = try open(upload, of: key) else { return nil }
      return Handoff(value)
    }
  }

  /// Opens an upload that no round is to decide about, and takes it out of the staging area. What is open stays readable.
  package func takeUpload(_ upload: VersionID, of key: Key) async throws(StoreError) -> Handoff<StoredValue>? {
    try await files.perform { () async throws(StoreError) in
      defer { staging.unlink(upload, of: key) }
      return try await openUpload(upload, of: key)
    }
  }

  /// What is known of an upload; nil if its bytes are not here or cannot be read.
  package func head(of upload: VersionID, _ key: Key) async -> ValueHead? {
    await files.perform { try? open(upload, of: key)?.head }
  }

  func open(_ upload: VersionID, of key: Key) throws(StoreError) -> StoredValue? {
    let staged = try StoreError.reading { () throws(SystemError) in
      try dataDirectory.staging.openFile(StoreName.upload(upload, of: key))
    }
    if let file = staged {
      let status = try StoreError.reading { () throws(SystemError) in try file.status() }
      return try StoredValue.read(file, status)
    }
    if let value = try openFieldsUpload(upload, of: key) { return value }
    guard let value = try files.open(key) else { return nil }
    // A read-only disk cannot give a file its attribute.
    let found =
      value.attribute?.upload ?? (dataDirectory.isReadOnly ? records.versions(ofUnrecorded: value.status).0 : nil)
    guard found == upload else { return nil }
    return value
  }
}
