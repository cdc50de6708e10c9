import KVCluster
import KVCore
import KVLinux
import KVReplica

/// A lease on the record of an upload that only one request can continue. The record is valid only while that request
/// renews it, so the space is reclaimed even if the request's node is killed. A completion renews the record of any
/// upload while it writes, so that an abort can distinguish it from an interrupted one.
enum UploadLease {
  /// How long a record must remain unchanged before its upload is abandoned.
  static let duration = Duration.seconds(45)
  static let fields = ValueFields(contentType: UploadRecord.leaseType) ?? ValueFields()
  private static let renewalPause = Duration.seconds(10)

  /// Runs the work, and renews the record meanwhile.
  static func withRenewal<Outcome>(
    of upload: PartUpload, _ work: () async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    let end = Mailbox<Void>()
    async let renewing: Void = renew(upload, until: end)
    let outcome = await Result(of: work)
    end.put(())
    await renewing
    return try outcome.get()
  }

  /// Periodically stores the same record again, which does not disturb the request's own compare-and-swap.
  private static func renew(_ first: PartUpload, until end: Mailbox<Void>) async {
    let address = first.address
    while case .timedOut = await end.next(until: .after(renewalPause)) {
      guard var upload = try? await PartUpload(recordedAt: address.recordKey, address, first.values, first.hosts),
        upload.record.phase != .cancelled
      else { continue }
      try? await upload.save(upload.record)
    }
  }
}

extension LargeValues {
  /// Aborts an upload that another request may have completed. Returns false if it was already finished, or if another
  /// request has ended it. The record must have no open attempt, or `advance` must have returned true for it.
  ///
  /// The record alone does not prove that no part list names the parts: it may come from an older backup than the list,
  /// and an earlier release did not record each attempt in it.
  @discardableResult
  func abort(_ upload: PartUpload, isRefused: Bool = false) async throws(ExchangeError) -> Bool {
    var upload = upload
    let (key, isUnfinished) = (upload.record.key, upload.record.isUnfinished)
    if isUnfinished, !upload.address.isMultipart {
      guard await singleFiles.replicated.coordinator.acceptors.isUnanimous(about: key) else {
        let reason = "the upload stays until all hosts with copies of its key answer, and agree (kvctl status)"
        throw .refused(Failure(.unavailable, "\(upload.subject): \(reason)", outcome: WriteOutcome.none))
      }
      let handle = upload.record.handle
      if try await hasList(key, where: { list, _ in list.upload == handle }) {
        _ = try await upload.removeRecord()
        return false
      }
    }
    guard try await upload.end(isRefused: isRefused) else { return false }
    // Parts that cannot be removed now are left to `UploadCollector`.
    if upload.address.isMultipart { try? await deleteMultipartParts(below: upload.address.partPrefix) }
    return isUnfinished
  }

  /// Deletes the parts of an S3 multipart upload. A part that was too large for its owners is itself a part list; the
  /// parts that it names are deleted too, because no reader needs them.
  func deleteMultipartParts(below prefix: [UInt8]) async throws(ExchangeError) {
    try await singleFiles.forEachPage(below: prefix, isOwnOnly: false) { page throws(ExchangeError) in
      let isList = { (listed: ListedValue) in PartListMetadata(parsing: listed.contentType) != nil }
      try await singleFiles.deleteListed(page.filter { !isList($0) })
      let lists = page.filter(isList).compactMap { try? Key($0.key) }
      for outcome in await lists.requestEach(deleteWithParts) { try outcome.get() }
    }
  }

  private func deleteWithParts(_ key: Key) async throws(ExchangeError) {
    var list: PartList?
    do throws(ExchangeError) { list = try await partList(of: key)?.list } catch {
      // `UploadCollector` finds the parts of a damaged list.
      guard error.kind == .storeFailed else { throw error }
    }
    try await singleFiles.delete(key)
    try await singleFiles.deleteEach(list?.parts.map(\.name.key) ?? [])
  }

  /// Returns the part list that a key holds, even if the value is not labelled as one.
  private func anyList(of key: Key) async throws(ExchangeError) -> PartList? {
    if let list = try await partList(of: key)?.list { return list }
    // An earlier release mistook a list whose file was copied without attributes for a client's value. The parts are
    // then all that is left of the real value.
    guard let head = try await singleFiles.head(key, consistency: .majority),
      (1...PartList.encodedBytesMax).contains(head.byteCount)
    else { return nil }
    var get = ValueRequest(.get, key)
    (get.consistency, get.options.isInternal) = (.majority, true)
    guard let answer = try await singleFiles.answerIfPresent(get) else { return nil }
    return try await singleFiles.bytes(of: answer, to: get, max: PartList.encodedBytesMax)
      .flatMap(PartList.init(parsing:))
  }

  /// Returns whether any version of the key is a part list that satisfies `isEnough`, which also receives whether that
  /// version is an old one. Fails if this cannot be determined. Any client's value can look like a list, so no single
  /// list proves that a part is unneeded.
  ///
  /// The current version is read first, because a version is saved as an old version before it is replaced.
  func hasList(_ key: Key, where isEnough: (PartList, _ isOld: Bool) -> Bool) async throws(ExchangeError) -> Bool {
    if let list = try await anyList(of: key), isEnough(list, false) { return true }
    return try await singleFiles.firstOldVersion(of: key) { old, listed throws(ExchangeError) in
      guard listed.checksum == nil || PartListMetadata(parsing: listed.contentType) != nil else { return nil }
      return try await anyList(of: old).flatMap { isEnough($0, true) ? true : nil }
    } ?? false
  }
}

/// Ends an upload of any kind.
extension PartUpload {
  /// Removes the record, and the parts that no list can name. Returns false if another request has ended the upload.
  /// `isRefused` means that every attempt to store the value is known to have failed.
  @discardableResult
  mutating func end(isRefused: Bool = false) async throws(ExchangeError) -> Bool {
    guard !address.isMultipart, record.phase != .complete, isRefused || !record.mayHaveReferencedParts() else {
      return try await endAtOnce()
    }
    // Without a record, the parts would be kept for possible readers of a list. The record therefore stays, marked as
    // cancelled, until the parts are gone.
    let isFirst = record.phase != .cancelled
    do throws(ExchangeError) {
      if isFirst { try await save(record.cancelled, keeping: UploadLease.fields) }
    } catch {
      guard error.kind == .diskFull else { throw error }
      return try await endAtOnce()
    }
    await remove(record.parts)
    // The record does not name a part that was stored just before its node was killed.
    if (try? await values.deleteAll(below: address.partPrefix)) != nil { _ = try? await removeRecord() }
    return isFirst
  }

  private func endAtOnce() async throws(ExchangeError) -> Bool {
    guard try await removeRecord() else { return false }
    await remove(record.disposableParts())
    return true
  }

  /// Removes a part that could not be added, if the record shows that it was not.
  func removeUnlessAdded(_ part: ValuePart) async {
    var present = self
    guard let isThere = try? await present.reload(),
      !isThere || present.record.phase != .complete && !present.record.parts.contains(part)
    else { return }
    await remove([part])
  }
}
