import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

extension LocalValues {
  /// Receives a value and commits it. Must be called inside `Store.runIncomingTransfer`.
  func put(
    _ request: ValueRequest, _ limits: Limits, _ epoch: UInt64, _ body: inout RequestBody
  ) async throws(ExchangeError) -> LocalOutcome {
    let size = try checkHead(of: request, limits)
    let condition = WriteCondition(request.preconditions, for: .put, repeating: request.token)
    do throws(StoreError) { try await store.writer.check(condition, request.key) } catch {
      // The local value may be stale. No bytes have been received yet, so the request can be retried.
      if case .preconditionFailed = error, !store.isSoleOwner(request.key, since: epoch) {
        throw .staleLayout(about: request.subject)
      }
      throw .refused(error.failure(request.operation, request.key))
    }
    if request.options.isComposed { return try await putComposed(request, limits, condition, epoch, &body) }
    var value = try await stage(request, epoch)
    let partBytes = body.limitToOneFile(in: space)
    defer { body.reader.resume() }
    let fields = try await receive(&value, request, size, &body)
    guard body.reader.isPaused else { return try await finishPut(&value, fields, condition, request, epoch) }
    return .outgrown(
      try await takeFirstFile(try await seal(&value, fields, request), of: request, partBytes: partBytes))
  }

  /// Creates a staged value. This node may commit it without a vote if it has decided about the key alone since
  /// `epoch`.
  func stage(_ request: ValueRequest, _ epoch: UInt64) async throws(ExchangeError) -> StagedValue {
    var value = try await mappingStoreErrors(request) { () async throws(StoreError) in
      if let roomBytes = request.options.requiredFreeBytes { try await store.freeSpace.checkCapacity(for: roomBytes) }
      return try store.writer.stage(request.key, byteCount: request.storedBytes, epoch: epoch)
    }
    value.request = request.token
    value.storedAtNanoseconds = request.options.storedAtNanoseconds
    return value
  }

  /// Commits a fully received value, or seals it if the key's owners must vote on it.
  func finishPut(
    _ value: inout StagedValue, _ fields: ValueFields, _ condition: WriteCondition, _ request: ValueRequest,
    _ epoch: UInt64
  ) async throws(ExchangeError) -> LocalOutcome {
    guard let commit = try await commit(&value, fields, condition, request, epoch) else {
      return .shared(try await seal(&value, fields, request))
    }
    let response = Response.stored(
      request.key, checksum: commit.attribute.checksum, created: commit.created, digests: fields.digests)
    return .done(Answer(response, receivedBytes: value.byteCount))
  }

  /// Commits a value without a vote; all such commits go through this function. Returns nil if the key has versions or
  /// has gained other owners.
  func commit(
    _ value: inout StagedValue, _ fields: ValueFields, _ condition: WriteCondition, _ request: ValueRequest,
    _ epoch: UInt64
  ) async throws(ExchangeError) -> StagedValue.Commit? {
    while true {
      if request.changesHistory(versionRules()) { return nil }
      do throws(StoreError) { return try await value.commit(fields: fields, if: condition) } catch {
        if case .versioned = error { return nil }
        guard case .shared = error else { throw .refused(error.failure(request.operation, request.key)) }
      }
      guard await awaitFirstLayout() else { throw .refused(.firstLayoutPending(request.subject)) }
      if !store.isSoleOwner(request.key, since: epoch) { return nil }
    }
  }

  /// Receives a value and seals it for the owners' vote. Must be called inside `Store.runIncomingTransfer`.
  func receiveToSeal(
    _ request: ValueRequest, _ limits: Limits, as blobID: BlobID, _ body: inout RequestBody
  ) async throws(ExchangeError) -> ReceivedValue {
    let size = try checkHead(of: request, limits)
    var value = try await stage(request, 0)
    let fields = try await receive(&value, request, size, &body)
    return try await seal(&value, fields, request, as: blobID)
  }

  /// Receives into memory a value that is small enough to travel with the vote request to all owners, including this
  /// disk.
  func receiveToSend(
    _ request: ValueRequest, _ limits: Limits, as blob: BlobID, _ body: inout RequestBody
  ) async throws(ExchangeError) -> (ReceivedValue, SmallContent) {
    let size = try checkHead(of: request, limits)
    let checksum = Checksum()
    var value: [UInt8] = []
    let fields = try await receive(request, size, &body) { bytes in
      checksum.update(bytes)
      value.append(copying: bytes)
      return nil
    }
    let registerValue = RegisterValue(
      blob: blob, kind: .value, valueBytes: value.count,
      committedAtNanoseconds: request.options.storedAtNanoseconds ?? store.clock.nanoseconds, checksum: checksum.value,
      request: request.token)
    return (
      ReceivedValue(registerValue: registerValue, digests: fields.digests), SmallContent(bytes: value, fields: fields)
    )
  }

  /// Refuses a value before its first byte if its stated length or its fields are too large. Returns the check for its
  /// bytes.
  func checkHead(of request: ValueRequest, _ limits: Limits) throws(ExchangeError) -> ValueSizeCheck {
    let size = ValueSizeCheck(of: request, limits: limits)
    try mappingFailures { () throws(Failure) in try size.checkDeclaredSize() }
    let options = request.options
    if options.fields.isEmpty, options.wantedDigests.isEmpty { return size }
    try mappingStoreErrors(request) { () throws(StoreError) in
      try store.checkFields(byteCount: options.fields.byteCount(with: options.wantedDigests))
    }
    return size
  }

  /// Seals a staged value for a vote. A large value is made durable now, and a small one shortly afterwards, when it is
  /// accepted.
  func seal(
    _ value: inout StagedValue, _ fields: ValueFields, _ request: ValueRequest, as blob: BlobID? = nil
  ) async throws(ExchangeError) -> ReceivedValue {
    let isDurable = value.byteCount > SmallContent.bytesMax
    do throws(StoreError) {
      let registerValue = try await value.seal(fields, as: blob, isDurable: isDurable)
      return ReceivedValue(registerValue: registerValue, digests: fields.digests)
    } catch {
      throw .refused(error.failure(request.operation, request.key))
    }
  }

  /// Receives the rest of a value.
  func receive(
    _ value: inout StagedValue, _ request: ValueRequest, _ size: ValueSizeCheck, _ body: inout RequestBody,
    growing blob: GrowingBlob? = nil
  ) async throws(ExchangeError) -> ValueFields {
    try await receive(request, size, &body, into: value.sharedFile, from: value.byteCount, blob) { bytes in
      guard store.isInService else {
        return Failure(.unavailable, "\(request.subject): the disk is out of service").withNothingWritten
      }
      do throws(StoreError) { try value.append(bytes) } catch { return error.failure(.put, request.key) }
      return nil
    }
  }

  /// Receives the rest of a value and checks it. `store` is called with each piece and returns a failure to abort.
  /// Returns the fields to store with the value.
  private func receive(
    _ request: ValueRequest, _ size: ValueSizeCheck, _ body: inout RequestBody, into file: SharedFile? = nil,
    from offset: Int = 0, _ blob: GrowingBlob? = nil, store: (RawSpan) -> Failure?
  ) async throws(ExchangeError) -> ValueFields {
    try await body.sendContinue()
    let digests = ArrivingDigests(request, of: file.map { .file($0) }, on: digestThreads)
    var turn = TimeSlice()
    var byteCount = offset
    while !body.reader.isComplete {
      var failure: Failure?
      let moved: Int?
      do throws(BodyError) {
        moved = try body.reader.consumeAvailable(from: &body.stream, at: byteCount) { bytes in
          digests.update(bytes)
          failure = store(bytes)
        }
      } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      if let failure { throw .refused(failure) }
      guard let count = moved else {
        try await body.reader.wait(in: &body.stream, about: request.subject)
        continue
      }
      byteCount += count
      try mappingFailures { () throws(Failure) in try size.check(byteCount) }
      blob?.grow(to: byteCount)
      await digests.advance(to: byteCount)
      await turn.moved(count)
    }
    return try await digests.fields(after: byteCount, of: body.reader, size).get()
  }
}

extension Failure {
  /// Whether it is certain that nothing was written and that nothing will be.
  var isCertainlyUnwritten: Bool { outcome == nil ? !isServerError || kind == .diskFull : outcome == WriteOutcome.none }

  /// Returns the failure for a request that timed out waiting for the first layout.
  static func firstLayoutPending(_ subject: String) -> Failure {
    Failure(
      .unavailable, "\(subject): the hosts are agreeing on who answers for it, so nothing was done; try again",
      outcome: WriteOutcome.none)
  }
}

extension ValueRequest {
  /// The token that identifies a retry of this request, derived from its idempotency key.
  var token: RequestToken? { options.idempotencyKey.map { RequestToken($0) } }
}
