import KVCluster
import KVCore
import KVHTTP
import KVLinux

extension RegisterValue {
  init(_ attribute: ValueAttribute) {
    self.init(
      blob: attribute.blob, kind: attribute.isDeletion ? .deletion : .value, valueBytes: attribute.valueBytes,
      committedAtNanoseconds: attribute.committedAtNanoseconds, checksum: attribute.checksum,
      request: attribute.requestToken, versionRecord: attribute.versionRecord)
  }
}

extension AcceptedValue {
  fileprivate init(_ attribute: ValueAttribute, _ status: File.Status, _ label: CompressedFileHeader?) {
    self.init(
      ballot: attribute.ballot, registerValue: RegisterValue(attribute),
      hasBytes: status.byteCount == label?.fileBytes ?? attribute.valueBytes)
  }
}

extension ValueAttribute {
  init(_ held: AcceptedValue) {
    self.init(
      valueBytes: held.registerValue.valueBytes, committedAtNanoseconds: held.registerValue.committedAtNanoseconds,
      checksum: held.registerValue.checksum, blob: held.registerValue.blob, ballot: held.ballot,
      isDeletion: held.registerValue.kind == .deletion, requestToken: held.registerValue.request,
      versionRecord: held.registerValue.versionRecord)
  }
}

/// Reads the voting state in a key's file: its ballot, its version, and whether it has the value's bytes.
package final class KeyRecords: Sendable {
  let files: ValueFiles
  private let features: StoreFeatures
  private let index: ValueIndex
  private let ownershipFence: OwnershipFence

  init(_ files: ValueFiles, _ features: StoreFeatures, _ index: ValueIndex, _ gates: OwnershipFence) {
    (self.files, self.features, self.index) = (files, features, index)
    self.ownershipFence = gates
  }

  var dataDirectory: DataDirectory { files.dataDirectory }

  /// Returns the version that the disk holds of a key, or nil if it holds none. A file that was not written by kvnode
  /// first gets its attribute.
  package func acceptedValue(_ key: Key) async throws(StoreError) -> AcceptedValue? {
    try await files.perform { () async throws(StoreError) in
      if case .held(let held) = try recordedState(key) { return held }
      guard let file = try openFile(of: key) else { return nil }
      return try await acceptedValue(file, of: key)
    }
  }

  /// The voting state that is recorded in a key's file.
  enum RecordedState {
    case held(AcceptedValue?)
    /// The file was not written by kvnode, and has no attribute yet.
    case nothing(File.Status)
  }

  /// Returns the recorded state of a key, without writing a missing attribute.
  func recordedState(_ key: Key) throws(StoreError) -> RecordedState {
    let recorded = try files.notingFailure(of: key) { () throws(StoreError) in try readRecord(of: key) }
    guard case .held(var held?) = recorded, treatsBytesAsLost(of: key) else { return recorded }
    held.hasBytes = false
    return .held(held)
  }

  /// Returns whether the disk votes as if a key's bytes were lost, because its only copy is unreadable but still in
  /// place. A move then transfers a mark instead of the bytes.
  private func treatsBytesAsLost(of key: Key) -> Bool {
    guard !features.isReplicated, files.readFailures.isPersistentlyUnreadable(key),
      ownershipFence.isShared(key.slot.group)
    else {
      return false
    }
    // Schedule an early retry, because the fault may have gone away.
    files.readFailures.note(.failed(.damaged(call: "read")), of: key)
    return true
  }

  private func readRecord(of key: Key) throws(StoreError) -> RecordedState {
    let changeStamp = files.valueFileCache.changeStamp(of: key)
    guard let file = try openFile(of: key) else { return .held(nil) }
    let recorded = try StoreError.reading { () throws(SystemError) in
      try self.recordedState(file, file.status(), of: key) {
        files.valueFileCache.keep($0, of: key, since: changeStamp)
      }
    }
    // The file may have been truncated by something other than this node. Update the index, so that comparisons show
    // it.
    if case .held(let held?) = recorded, !held.hasBytes, !index.isBehind { index.note(key) }
    return recorded
  }

  /// Returns the recorded state of a key, or nil if determining it would need disk I/O.
  func recordedStateWithoutIO(_ key: Key) -> RecordedState? {
    guard !treatsBytesAsLost(of: key) else { return nil }
    let path = ValuePath(key: key, slot: key.slot)
    switch dataDirectory.values.lookUpCached(path.directories + [path.fileName]) {
    case .unknown: return nil
    case .absent:
      // If the group's directory is gone, its keys must not be reported as absent.
      guard case .found = dataDirectory.values.lookUpCached([path.directories[0]]) else { return nil }
      return .held(nil)
    case .found(let file):
      // Reading the attribute may need disk I/O, so use only a cached record.
      guard let status = try? file.status(), let record = files.valueFileCache.record(of: key, status) else {
        return nil
      }
      return record.attribute.map { .held(AcceptedValue($0, status, record.label)) }
    }
  }

  /// Returns whether the key has no file. Takes the key's lock, so that no change is in progress.
  func isAbsent(_ key: Key) -> Bool {
    files.locks.withLock(for: key) { if case .held(nil)? = try? recordedState(key) { true } else { false } }
  }

  private func openFile(of key: Key) throws(StoreError) -> File? {
    guard let place = try files.openPlace(of: key) else { return nil }
    return try StoreError.reading { () throws(SystemError) in
      try place.directory.openFile(place.path.fileName)
    }
  }

  /// Returns the recorded state of an open file, and passes its metadata to `keep` for caching.
  func recordedState(
    _ file: borrowing File, _ status: File.Status, of key: Key, _ keep: (ValueFileCache.Record) -> Void = { _ in }
  ) throws(SystemError) -> RecordedState {
    guard status.isRegular else { return .held(nil) }
    // A mark is not cached, because its state may depend on the file in quarantine.
    if let markedName = try Quarantine.quarantinedFileName(file, status) {
      return .held(try quarantinedAcceptedValue(markedName, file, status, of: key))
    }
    guard let attribute = try ValueAttribute.read(file, of: key) else { return .nothing(status) }
    let label: CompressedFileHeader?
    do throws(SystemError) { label = try CompressedFileHeader.read(file, status, attribute) } catch {
      guard error.isDiskFault else { throw error }
      // As with any other bad sector, the attribute still holds the vote, and the value can be replaced.
      files.readFailures.note(.failed(error), of: key)
      return .held(AcceptedValue(ballot: attribute.ballot, registerValue: RegisterValue(attribute), hasBytes: true))
    }
    keep(ValueFileCache.Record(status: status, attribute: attribute, head: nil, label: label))
    return .held(AcceptedValue(attribute, status, label))
  }

  /// Returns the version that an open file holds, and first writes its attribute if it has none.
  func acceptedValue(_ file: borrowing File, of key: Key) async throws(StoreError) -> AcceptedValue? {
    switch try StoreError.reading({ () throws(SystemError) in try recordedState(file, file.status(), of: key) }) {
    case .held(let held): held
    case .nothing(let status): try await writeMissingAttribute(file, status)
    }
  }

  /// Returns the version that a mark stands for, because the disk's vote must outlive the bytes. If an older mark has
  /// no copy of the attribute and an operator has removed the quarantined file, the version is derived from the mark's
  /// time.
  func quarantinedAcceptedValue(
    _ markedName: [UInt8], _ markFile: borrowing File, _ mark: File.Status, of key: Key
  ) throws(SystemError) -> AcceptedValue {
    for name in [SharedMarks.attributeName(of: key), StoreName.markedRecordAttribute] {
      guard let record = try markFile.attribute(name, bytesMax: ValueAttribute.byteCountMax),
        let attribute = try? ValueAttribute(decoding: record)
      else { continue }
      return AcceptedValue(ballot: attribute.ballot, registerValue: RegisterValue(attribute), hasBytes: false)
    }
    let name = String(decoding: markedName, as: UTF8.self)
    if let file = try dataDirectory.quarantine.openFile(name), let attribute = try ValueAttribute.read(file) {
      return AcceptedValue(ballot: attribute.ballot, registerValue: RegisterValue(attribute), hasBytes: false)
    }
    let (upload, ballot) = derivedBlobAndBallot(ofUnrecorded: mark)
    let registerValue = RegisterValue(
      blob: upload, kind: .value, valueBytes: 0, committedAtNanoseconds: mark.modifiedAtNanoseconds,
      checksum: ValueChecksum(high: 0, low: 0))
    return AcceptedValue(ballot: ballot, registerValue: registerValue, hasBytes: false)
  }

  /// Returns the upload id and the ballot for a file without attributes. With several copies, such a file must lose
  /// against every real write, however new it is. Its ballot then counts milliseconds instead of microseconds, which
  /// still orders such files among themselves.
  func derivedBlobAndBallot(ofUnrecorded status: File.Status) -> (BlobID, Ballot) {
    let (upload, ballot) = ValueAttribute.implicitBlobAndBallot(committedAtNanoseconds: status.modifiedAtNanoseconds)
    guard features.isReplicated else { return (upload, ballot) }
    return (upload, Ballot(counter: max(ballot.counter / 1000, 1), member: ballot.member))
  }

  /// Computes the attribute that a PUT would have written for a file, and stores it durably unless the disk is
  /// read-only.
  private func writeMissingAttribute(_ file: borrowing File, _ status: File.Status) async throws(StoreError)
    -> AcceptedValue
  {
    let label = try StoreError.reading { () throws(SystemError) in try CompressedFileHeader.read(file, status, nil) }
    let checksum = if let label { label.checksum } else { try await DecompressingReader(nil).checksum(of: file) }
    let (upload, ballot) = derivedBlobAndBallot(ofUnrecorded: status)
    let attribute = ValueAttribute(
      valueBytes: label?.valueBytes ?? status.byteCount, committedAtNanoseconds: status.modifiedAtNanoseconds,
      checksum: checksum, blob: upload, ballot: ballot)
    if dataDirectory.isReadOnly { return AcceptedValue(attribute, status, label) }
    let recovered = try ValueFields.recovered(from: file, status, label)
    do throws(SystemError) {
      // Set the fields first, because a file that has its attribute is no longer tested for being a part list.
      if let recovered, try ValueFields.read(file) == nil {
        try file.setAttribute(ValueFields.attributeName, recovered.encoded)
      }
      try file.setAttribute(ValueAttribute.name, attribute.encoded)
      try await files.syncs.sync(file)
    } catch {
      throw .failed(error)
    }
    return AcceptedValue(attribute, status, label)
  }
}
