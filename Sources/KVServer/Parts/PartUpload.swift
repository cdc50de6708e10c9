import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// An upload in parts, as one request knows it. Each change of its record is a compare-and-swap, so of two requests that go on with
/// the same upload one fails with 409.
struct PartUpload: Sendable {
  /// An upload of hours is not given up for one answer that got lost.
  private static let saveAttemptsMax = 3
  private static let removalsAtOnce = 8

  let values: ValueService
  let hosts: ClusterStatus
  private(set) var record: UploadRecord
  /// The checksum of the record as it is stored; nil before it is.
  private var stored: ValueChecksum?
  /// When the record was last changed, as far as this request has read it.
  private(set) var changedAt = HTTPDate.now
  /// Nil until a part has to lie elsewhere than beside the key.
  var spread: PartSpread?

  var subject: String { "PUT \(record.key)" }

  /// Stores the record of a new upload. No part may be stored before, since only the record keeps it.
  init(beginning record: UploadRecord, _ values: ValueService, _ hosts: ClusterStatus) async throws(ExchangeError) {
    (self.values, self.hosts, self.record) = (values, hosts, record)
    try await save(record)
  }

  /// Reads the record that is stored under a key; nil if there is none.
  init?(recordedAt key: Key, _ values: ValueService, _ hosts: ClusterStatus) async throws(ExchangeError) {
    var request = ValueRequest(.get, key)
    request.consistency = .majority
    guard let answer = try await values.answerIfPresent(request), case .value(let head) = answer.response else {
      return nil
    }
    let bytes = try await values.bytes(of: answer, to: request, max: UploadRecord.writtenBytesMax)
    guard let record = try? UploadRecord(parsing: bytes ?? []), let checksum = head.checksum else {
      throw .refused(Failure(.storeFailed, "\(request.subject): the record of the upload is damaged"))
    }
    (self.values, self.hosts, self.record, stored) = (values, hosts, record, checksum)
    changedAt = head.modifiedAt
  }

  private var recordKey: Key { UploadRecord.key(of: record.handle, at: record.key.slot) }

  /// Replaces the record, unless another request has changed or removed it.
  mutating func save(_ next: UploadRecord) async throws(ExchangeError) {
    var request = ValueRequest(.put, recordKey)
    request.preconditions = Preconditions(holding: stored)
    request.options.idempotencyKey = .random()
    for attempt in 1... {
      do throws(ExchangeError) {
        let answer = try await values.answer(request, bytes: next.written)
        guard case .stored(_, let checksum?, _, _) = answer.response else { throw .broken(reason: "no checksum") }
        (record, stored) = (next, checksum)
        return
      } catch {
        guard error.kind == .unavailable, attempt < Self.saveAttemptsMax else { throw told(error) }
      }
    }
  }

  /// Takes up what other requests have made of the record.
  mutating func reload() async throws(ExchangeError) {
    guard let present = try await PartUpload(recordedAt: recordKey, values, hosts) else { throw .refused(overtaken) }
    (record, stored) = (present.record, present.stored)
  }

  /// Saves a changed record, and then removes the parts that it names no more.
  mutating func change(_ edit: (inout UploadRecord) -> Void) async throws(ExchangeError) {
    var next = record
    edit(&next)
    let names = Set(next.parts.map(\.name))
    let dropped = record.disposableParts().filter { !names.contains($0.name) }
    try await save(next)
    await remove(dropped)
  }

  /// Removes the record, and the parts that no list can name. False if another request has removed it.
  @discardableResult
  func end() async throws(ExchangeError) -> Bool {
    let wasThere: Bool
    do throws(ExchangeError) {
      wasThere = try await values.delete(recordKey, if: Preconditions(holding: stored))
    } catch {
      throw told(error)
    }
    if wasThere { await remove(record.disposableParts()) }
    return wasThere
  }

  /// What cannot be removed now is left to `PartSweeper`.
  private func remove(_ parts: [ValuePart]) async {
    _ = await parts.concurrentMap(atOnce: Self.removalsAtOnce, on: .current) { [values] part in
      (try? await values.delete(part.name.key)) ?? false
    }
  }

  var overtaken: Failure {
    Failure(.conflict, "\(subject): the upload has expired, or another request has gone on with it")
  }

  /// A failure about the record or a part, as the client is told it. Nothing has been done to its value.
  func told(_ error: ExchangeError) -> ExchangeError {
    guard case .refused(let failure) = error, !failure.message.hasPrefix("\(subject):") else { return error }
    if failure.kind == .preconditionFailed { return .refused(overtaken) }
    let reason = failure.message.firstRange(of: ": ").map { failure.message[$0.upperBound...] } ?? failure.message[...]
    return .refused(
      Failure(failure.kind, "\(subject): \(reason)", outcome: failure.kind == .unavailable ? WriteOutcome.none : nil))
  }
}
