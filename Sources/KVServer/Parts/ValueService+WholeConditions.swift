import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Translates the preconditions of writes to keys that may hold a part list. Clients identify a value by the checksum
/// of all its bytes, whereas the owners compare the checksum of the list.
extension ValueService {
  /// Executes a PUT or DELETE. An extra read is needed only for an If-Match that fails, and for the rare If-None-Match
  /// with a checksum.
  func write(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError) -> Answer {
    try await write(request, &body) { request, body throws(ExchangeError) in try await answer(request, &body) }
  }

  /// Executes a write through `attempt`, which is retried only while the body is unread.
  func write<Outcome>(
    _ request: ValueRequest, _ body: inout RequestBody,
    by attempt: (ValueRequest, inout RequestBody) async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    try await write(request) { request throws(ExchangeError) -> Result<Outcome, ExchangeError> in
      do throws(ExchangeError) { return .success(try await attempt(request, &body)) } catch {
        guard !body.isBodyRequested else { throw error }
        return .failure(error)
      }
    }
  }

  /// Executes a write whose body is in memory.
  func write(_ request: ValueRequest, bytes: [UInt8]) async throws(ExchangeError) -> Answer {
    try await write(request) { request in
      await Result(of: { () async throws(ExchangeError) in try await answer(request, bytes: bytes) })
    }
  }

  /// Runs `attempt`, with translated preconditions if necessary. `attempt` returns its failure if it can be called
  /// again, and throws it otherwise.
  private func write<Outcome>(
    _ request: ValueRequest, by attempt: (ValueRequest) async throws(ExchangeError) -> Result<Outcome, ExchangeError>
  ) async throws(ExchangeError) -> Outcome {
    let names = request.preconditions.namesChecksum
    if names.inNoneMatch { return try await attempt(try await translatingPreconditions(request) ?? request).get() }
    let outcome = try await attempt(request)
    guard names.inMatch, case .failure(let error) = outcome, error.kind == .preconditionFailed,
      let named = try await translatingPreconditions(request)
    else { return try outcome.get() }
    return try await attempt(named).get()
  }

  /// Returns the request with its preconditions translated to the key's current part list, or nil if the key holds no
  /// list that they refer to.
  private func translatingPreconditions(_ request: ValueRequest) async throws(ExchangeError) -> ValueRequest? {
    let present = try await knownState(of: request.key)
    guard let checksum = present.listChecksum, let whole = present.value else { return nil }
    var named = request
    named.preconditions = request.preconditions.translatedForPartList(checksum, like: whole.state, now: .now)
    return named.preconditions == request.preconditions ? nil : named
  }

  /// Returns the key's state, but fails on a read error that may be temporary. No precondition matches a damaged value,
  /// but one may well match a value that a disk merely fails to read.
  private func knownState(of key: Key) async throws(ExchangeError) -> CurrentValue {
    let present = try await state(of: key)
    guard let failure = present.damage, failure.isTransient else { return present }
    throw .refused(failure.withNothingWritten)
  }

  /// Refuses a long upload before its first byte if its condition fails already.
  func checkPreconditionsEarly(_ request: ValueRequest) async throws(ExchangeError) {
    try mappingFailures { () throws(Failure) in
      try ValueSizeCheck(of: request, limits: current.value.limits).checkDeclaredSize()
    }
    if request.changesHistory(local.versionRules()) { try request.checkFitsVersions(in: local.store) }
    guard !request.preconditions.isEmpty else { return }
    let present = try await knownState(of: request.key).value
    // The value may come from an earlier attempt of this request, which only the owners can determine.
    if request.options.idempotencyKey != nil, let present, present.byteCount == request.valueBytes { return }
    guard request.preconditions.evaluate(present?.state, for: .put) != .proceed else { return }
    throw .refused(StoreError.preconditionFailed.failure(.put, request.key))
  }
}
