import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Composes a value from other values in the same slot, without sending their bytes over the network.
extension LocalValues {
  /// Composes a value from the sources listed in the request body, and seals it for the owners' vote. Must be called
  /// inside `Store.runIncomingTransfer`.
  func composeToSeal(
    _ request: ValueRequest, _ limits: Limits, as blob: BlobID, _ body: inout RequestBody
  ) async throws(ExchangeError) -> ReceivedValue {
    let composition = try await body.receiveComposition(request, limits)
    do throws(ExchangeError) { return try await seal(composition, request, as: blob, body) } catch {
      await store.blobs.dropUpload(blob, of: request.key)
      // No round has begun, so the caller may stream the bytes instead.
      guard case .refused(let failure) = error, failure.kind == .storeFailed else { throw error }
      throw .refused(failure.withNothingWritten)
    }
  }

  private func seal(
    _ composition: Composition, _ request: ValueRequest, as blob: BlobID, _ body: borrowing RequestBody
  ) async throws(ExchangeError) -> ReceivedValue {
    // The version that is replaced keeps its file.
    let mayEditFile = request.options.versionTerms.updatesMetadataOnly || !request.changesHistory(versionRules())
    if mayEditFile, composition.byteCount > SmallContent.bytesMax, let change = FieldsChange(composition, request),
      let sealed = try mappingStoreErrors(
        request, { () throws(StoreError) in try store.blobs.seal(change, of: request.key, as: blob) })
    {
      return ReceivedValue(registerValue: sealed.descriptor, digests: sealed.fields.digests)
    }
    var value = try mappingStoreErrors(request) { () throws(StoreError) in
      try store.writer.stage(request.key, byteCount: nil)
    }
    value.request = request.token
    value.storedAtNanoseconds = request.options.storedAtNanoseconds
    let fields = try await compose(composition, request, into: &value, body)
    return try await seal(&value, fields, request, as: blob)
  }

  /// Composes a value from the sources listed in the request body, and commits it if this node decides alone. Must be
  /// called inside `Store.runIncomingTransfer`.
  func putComposed(
    _ request: ValueRequest, _ limits: Limits, _ condition: WriteCondition, _ epoch: UInt64,
    _ body: inout RequestBody
  ) async throws(ExchangeError) -> LocalOutcome {
    let composition = try await body.receiveComposition(request, limits)
    if let answer = try await changeFields(request, composition, condition, epoch) { return .done(answer) }
    var value = try await stage(request, epoch)
    let fields = try await compose(composition, request, into: &value, body)
    return try await finishPut(&value, fields, condition, request, epoch)
  }

  /// Changes only the fields of a value that is composed of its own complete contents. Returns nil if the bytes must be
  /// rewritten instead.
  private func changeFields(
    _ request: ValueRequest, _ composition: Composition, _ condition: WriteCondition, _ epoch: UInt64
  ) async throws(ExchangeError) -> Answer? {
    guard let change = FieldsChange(composition, request) else { return nil }
    let changed: ChangedFields?
    do throws(StoreError) {
      changed = try await store.writer.change(change, of: request.key, if: condition, epoch: epoch)
    } catch {
      // The key needs a vote, so the caller composes a full copy for the owners to decide on.
      if error == .shared || error == .versioned { return nil }
      throw .refused(error.failure(request.operation, request.key))
    }
    guard let changed else { return nil }
    return Answer(
      .stored(request.key, checksum: changed.attribute.checksum, created: false, digests: changed.fields.digests))
  }

  /// Copies the parts into `value` while sending progress reports to the waiting client. Returns the fields to store.
  private func compose(
    _ composition: Composition, _ request: ValueRequest, into value: inout StagedValue, _ body: borrowing RequestBody
  ) async throws(ExchangeError) -> ValueFields {
    let digests = BodyDigests(request)
    let byteCount = composition.byteCount
    var turn = TimeSlice()
    var progress = InterimProgress()
    for part in composition.parts {
      var source = try await source(of: part, request)
      while !source.isComplete {
        let count: Int
        do throws(StoreError) {
          count = try source.copyNextPiece(into: &value, of: byteCount) { digests.update($0) }
        } catch {
          throw .refused(Failure(composing: request, error))
        }
        await turn.moved(count)
        try await progress.reportIfDue(body)
      }
    }
    return try mappingFailures { () throws(Failure) in request.options.fields.with(try digests.finish(request)) }
  }

  private func source(of part: Composition.Part, _ request: ValueRequest) async throws(ExchangeError) -> ComposedPart {
    let present: StoredValue?
    do throws(StoreError) { present = try await store.openDurable(part.key) } catch {
      throw .refused(Failure(composing: request, error))
    }
    if let value = present, let source = ComposedPart(part, of: value) { return source }
    throw .refused(.missingSource(part, of: request))
  }
}

extension RequestBody {
  /// Reads and checks the list of sources that is the body of a compose request.
  mutating func receiveComposition(_ request: ValueRequest, _ limits: Limits) async throws(ExchangeError) -> Composition
  {
    let text = try await receiveText(about: request.subject, bytesMax: Composition.encodedBytesMax)
    let composition: Composition
    do throws(HTTPSyntaxError) { composition = try Composition(parsing: text) } catch {
      throw .refused(Failure(.badRequest, "\(request.subject): what it is made of: \(error.reason)"))
    }
    if let stray = composition.parts.first(where: { $0.key.slot != request.key.slot }) {
      throw .refused(Failure(.badRequest, "\(request.subject): '\(stray.key)' lies at another slot"))
    }
    try mappingFailures { () throws(Failure) in
      try ValueSizeCheck(of: request, limits: limits).check(composition.byteCount)
    }
    return composition
  }
}

extension ExchangeError {
  /// Whether no owner could compose a value from its own files, so that the caller should stream the sources instead.
  var callsForStreaming: Bool { kind == .conflict || isCausedByDamagedSource }

  /// Whether a source could not be read or copied, although other owners may hold it intact. Nothing was stored.
  var isCausedByDamagedSource: Bool {
    guard case .refused(let failure) = self else { return false }
    return failure.kind == .storeFailed && failure.outcome == WriteOutcome.none
  }
}

extension ValueRequest {
  /// Returns this PUT with the value's bytes as its body, instead of the list of sources.
  func withStreamedBody(_ byteCount: Int) -> ValueRequest {
    var request = self
    (request.options.peerOperation, request.body, request.valueBytes) = (nil, .length(byteCount), byteCount)
    return request
  }
}

extension Failure {
  /// Creates the failure for a store error that occurred before the composed value was complete.
  fileprivate init(composing request: ValueRequest, _ error: StoreError) {
    let failure = error.failure(request.operation, request.key)
    self = failure.withNothingWritten
  }

  /// Returns the failure for a listed source that is missing or has another checksum or size.
  fileprivate static func missingSource(_ part: Composition.Part, of request: ValueRequest) -> Failure {
    let wanted = "\(part.checksum.entityTag) with so many bytes"
    return Failure(.conflict, "\(request.subject): '\(part.key)' is not there, or is not \(wanted)")
  }
}

extension FieldsChange {
  /// Creates the change if the value is composed only of itself; otherwise returns nil.
  init?(_ composition: Composition, _ request: ValueRequest) {
    let options = request.options
    guard let part = composition.parts.first, composition.parts.count == 1, part.key == request.key,
      part.offsets.lowerBound == 0, options.digests.isEmpty, request.token == nil
    else { return nil }
    self.init(
      ofValueWith: part.checksum, byteCount: part.offsets.count, to: options.fields, digests: options.wantedDigests,
      storedAtNanoseconds: options.storedAtNanoseconds)
  }
}

/// Sends a progress report every few seconds to a client that is waiting for a slow request.
struct InterimProgress {
  private let interval: Duration
  private var last = Instant.now

  init(every interval: Duration = .seconds(5)) { self.interval = interval }

  /// Sends a progress report if the interval has elapsed.
  mutating func reportIfDue(_ body: borrowing RequestBody) async throws(ExchangeError) {
    guard Instant.now.since(last) >= interval else { return }
    last = .now
    try await body.sendProgressInExchange()
  }
}
