import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// One request's view of an upload in parts, of any kind. Every change of the upload's record is a compare-and-swap, so
/// if two requests continue the same upload, one fails with 409.
struct PartUpload: Sendable {
  /// Saves are retried so that one lost response does not end an upload that has run for hours.
  private static let saveAttemptsMax = 3
  private static let removalsAtOnce = 8

  let values: ValueService
  let hosts: ClusterStatus
  let address: UploadAddress
  private(set) var record: UploadRecord
  /// The fields that are stored with the record.
  let fields: ValueFields
  /// The checksum of the stored record; nil until the record has been saved.
  private var storedChecksum: ValueChecksum?
  /// When the record was last written, as far as this request knows.
  private(set) var changedAt = HTTPDate.now
  /// Nil until a part has to be stored outside the key's slot.
  var spread: PartSpread?

  var subject: String { "PUT \(record.key)" }

  /// Stores the record of a new upload. No part may be stored earlier, because only the record protects a part from
  /// collection.
  init(
    beginning record: UploadRecord, keeping fields: ValueFields = ValueFields(), _ values: LargeValues
  ) async throws(ExchangeError) {
    (self.values, hosts, self.record, self.fields) = (values.singleFiles, values.hosts, record, fields)
    address = UploadAddress(record.handle, of: record.key)
    try await save(record)
  }

  /// Reads the record of an upload; nil if there is none.
  init?(at address: UploadAddress, _ values: LargeValues) async throws(ExchangeError) {
    try await self.init(recordedAt: address.recordKey, address, values.singleFiles, values.hosts)
  }

  /// Reads the record that is stored under `key`, or returns nil if there is none. `address` is needed only for a
  /// multipart upload.
  init?(
    recordedAt key: Key, _ address: UploadAddress?, _ values: ValueService, _ hosts: ClusterStatus
  ) async throws(ExchangeError) {
    var request = ValueRequest(.get, key)
    (request.consistency, request.options.isInternal) = (.majority, true)
    guard let answer = try await values.answerIfPresent(request), case .value(let head) = answer.response else {
      return nil
    }
    let bytes = try await values.bytes(of: answer, to: request, max: UploadRecord.encodedBytesMax)
    var found = try? UploadRecord(parsing: bytes ?? [])
    if let address, address.isMultipart, bytes == [] {
      found = UploadRecord(address.handle, of: address.key, partBytes: 1, byteCount: nil)
    }
    guard let record = found, let checksum = head.checksum else {
      throw .refused(Failure(.storeFailed, "\(request.subject): the record of the upload is damaged"))
    }
    (self.values, self.hosts, self.record, storedChecksum) = (values, hosts, record, checksum)
    (self.address, fields) = (address ?? UploadAddress(record.handle, of: record.key), head.fields)
    changedAt = head.modifiedAt
  }

  /// Replaces the record, unless another request has changed or removed it.
  mutating func save(_ next: UploadRecord, keeping fields: ValueFields? = nil) async throws(ExchangeError) {
    var request = ValueRequest(.put, address.recordKey)
    request.preconditions = Preconditions(holding: storedChecksum)
    (request.options.fields, request.options.idempotencyKey) = (fields ?? self.fields, .random())
    for attempt in 1... {
      do throws(ExchangeError) {
        let answer = try await values.answer(request, bytes: next.encoded)
        guard case .stored(_, let checksum?, _, _, _) = answer.response else { throw .broken(reason: "no checksum") }
        (record, storedChecksum, changedAt) = (next, checksum, .now)
        return
      } catch {
        guard error.kind == .unavailable, attempt < Self.saveAttemptsMax else { throw clientError(error, of: request) }
      }
    }
  }

  /// Reads the record again, to pick up other requests' changes. Returns false if it is gone or the upload was
  /// cancelled.
  mutating func reload() async throws(ExchangeError) -> Bool {
    guard let present = try await PartUpload(recordedAt: address.recordKey, address, values, hosts) else {
      return false
    }
    (record, storedChecksum) = (present.record, present.storedChecksum)
    return record.phase != .cancelled
  }

  /// Saves a changed record, and then removes the parts that it no longer names.
  mutating func change(_ edit: (inout UploadRecord) -> Void) async throws(ExchangeError) {
    var next = record
    edit(&next)
    let names = Set(next.parts.map(\.name))
    let dropped = record.disposableParts().filter { !names.contains($0.name) }
    try await save(next)
    await remove(dropped)
  }

  /// Removes the record, unless another request has changed it. Returns false if it was already gone.
  func removeRecord() async throws(ExchangeError) -> Bool {
    do throws(ExchangeError) {
      return try await values.delete(address.recordKey, if: Preconditions(holding: storedChecksum))
    } catch { throw clientError(error, of: ValueRequest(.delete, address.recordKey)) }
  }

  /// Deletes parts. Parts that cannot be deleted now are left to `UploadCollector`.
  func remove(_ parts: [ValuePart]) async {
    _ = await parts.concurrentMap(atOnce: Self.removalsAtOnce, on: .current) { [values] part in
      (try? await values.delete(part.name.key)) ?? false
    }
  }

  var conflictFailure: Failure {
    Failure(.conflict, "\(subject): the upload has expired, or another request has gone on with it")
  }

  /// Rewrites a failure about the record or a part so that it refers to the client's key, whose value has not been
  /// changed.
  func clientError(_ error: ExchangeError, of request: ValueRequest) -> ExchangeError {
    guard case .refused(let failure) = error, failure.line(about: subject).subject == nil else { return error }
    if failure.kind == .preconditionFailed { return .refused(conflictFailure) }
    let reason = failure.reason(about: request.subject)
    let outcome = failure.kind == .unavailable ? WriteOutcome.none : nil
    return .refused(Failure(failure.kind, "\(subject): \(reason)", code: failure.code, outcome: outcome))
  }
}

extension HTTPDate {
  /// The time since this date, by this host's clock.
  var age: Duration { .seconds(HTTPDate.now.secondsSince1970 - secondsSince1970) }
}
