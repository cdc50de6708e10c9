import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Conditions of writes to keys that may hold a list. Clients name a value by the checksum of all its bytes, and the owners compare
/// with that of the list.
extension ValueService {
  /// Carries out a PUT or DELETE. Only an If-Match that fails, and the rare If-None-Match with a checksum, cost a further read.
  func write(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError) -> Answer {
    try await write(request, &body) { request, body throws(ExchangeError) in try await answer(request, &body) }
  }

  /// The same with the caller's own attempt, which is repeated only while the body is unread.
  func write<Outcome>(
    _ request: ValueRequest, _ body: inout RequestBody,
    by attempt: (ValueRequest, inout RequestBody) async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    try await write(request) { request throws(ExchangeError) -> Result<Outcome, ExchangeError> in
      do throws(ExchangeError) { return .success(try await attempt(request, &body)) } catch {
        guard !body.isInvited else { throw error }
        return .failure(error)
      }
    }
  }

  /// The same with a body that is here.
  func write(_ request: ValueRequest, bytes: [UInt8]) async throws(ExchangeError) -> Answer {
    try await write(request) { request in
      await Result(of: { () async throws(ExchangeError) in try await answer(request, bytes: bytes) })
    }
  }

  /// `attempt` returns a failure if it can be called again, and throws it otherwise.
  private func write<Outcome>(
    _ request: ValueRequest, by attempt: (ValueRequest) async throws(ExchangeError) -> Result<Outcome, ExchangeError>
  ) async throws(ExchangeError) -> Outcome {
    let names = request.preconditions.namesChecksum
    if names.inNoneMatch { return try await attempt(try await namingList(request) ?? request).get() }
    let outcome = try await attempt(request)
    guard names.inMatch, case .failure(let error) = outcome, error.kind == .preconditionFailed,
      let named = try await namingList(request)
    else { return try outcome.get() }
    return try await attempt(named).get()
  }

  /// The request for the list that the key holds now; nil if it holds none that the conditions name.
  private func namingList(_ request: ValueRequest) async throws(ExchangeError) -> ValueRequest? {
    let present = try await knownState(of: request.key)
    guard let checksum = present.listChecksum, let whole = present.value else { return nil }
    var named = request
    named.preconditions = request.preconditions.naming(checksum, like: whole.state, now: .now)
    return named.preconditions == request.preconditions ? nil : named
  }

  /// No condition names a damaged value; but one may well name a value that a disk only fails to read.
  private func knownState(of key: Key) async throws(ExchangeError) -> CurrentValue {
    let present = try await state(of: key)
    guard let failure = present.damage, failure.mayPass else { return present }
    throw .refused(failure.withNothingWritten)
  }

  /// Refuses a long upload before its first byte if its condition fails already.
  func checkEarly(_ request: ValueRequest) async throws(ExchangeError) {
    try mappingFailures { () throws(Failure) in try ValueSize(of: request, limits: current.value.limits).checkStated() }
    if request.changesHistory(own.versionRules()) { try request.checkFitsVersions(in: own.store) }
    guard !request.preconditions.isEmpty else { return }
    let present = try await knownState(of: request.key).value
    // It may be the value of an earlier attempt, which only the owners can tell.
    if request.options.idempotencyKey != nil, let present, present.byteCount == request.valueBytes { return }
    guard request.preconditions.evaluate(present?.state, for: .put) != .proceed else { return }
    throw .refused(StoreError.preconditionFailed.failure(.put, request.key))
  }
}
