import KVCore
import KVReplica

/// Writes below a prefix that has a quota.
extension LargeValues {
  /// Returns the quota claim for a request, or nil if no quota applies to it.
  func claim(for request: ValueRequest) -> QuotaClaim? {
    guard let key = request.chargedKey else { return nil }
    let credit = QuotaClaim.Credit(name: request.key.bytes) { () async throws(ExchangeError) in
      try await self.allowance(for: request)
    }
    return QuotaClaim(of: key, in: quotaLedger, current, credit: credit)
  }

  /// Stores a value if its quotas allow it.
  func put(_ request: ValueRequest, within claim: QuotaClaim, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer
  {
    defer { claim.end() }
    try await claim.grow(to: max(request.valueBytes ?? 0, Charge.bytesMin))
    var request = Self.limitingRequestedSpace(of: request, to: claim)
    // A retry is recognised despite this failing precondition, which prevents any other request from storing a value.
    let isRetry = claim.allowance?.isOfRetry == true
    if isRetry { request.preconditions = .alwaysFailing }
    let isSettled = request.valueBytes != nil && (isRetry || claim.allowance == nil)
    return isSettled ? try await answerAdmitted(request, &body) : try await putMetered(request, within: claim, &body)
  }

  /// Limits the free space that a request may ask for. Otherwise a client could force any value to be split, and the
  /// parts of a replaced value do not count toward the quota.
  private static func limitingRequestedSpace(of request: ValueRequest, to claim: QuotaClaim) -> ValueRequest {
    var request = request
    if !request.key.isReserved { request.options.requiredFreeBytes = nil }
    request.options.requiredFreeBytes = request.options.requiredFreeBytes.map { min($0, claim.smallestQuotaBytes) }
    return request
  }

  /// Stores a value while growing its claim piece by piece, as a body of unknown length requires. A replacement
  /// completes only if its credit for the replaced value still holds.
  private func putMetered(
    _ request: ValueRequest, within claim: QuotaClaim, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var (request, byteCount) = (request, 0)
    request.body = .chunked
    return try await RequestBody.supplied { [request] () async throws(ExchangeError) in
      try await body.sendContinue()
      if body.reader.isComplete {
        try await claim.confirmCredit()
        return nil
      }
      let piece = try await body.receivePiece(about: request)
      byteCount += piece.count
      try await claim.grow(to: byteCount)
      return piece[...]
    } to: { metered throws(ExchangeError) in
      try await answerAdmitted(request, &metered)
    }
  }

  /// Returns the quota charge of the key's current value, if the write replaces that value permanently or is a retry of
  /// the write that stored it.
  private func allowance(for request: ValueRequest) async throws(ExchangeError) -> QuotaClaim.Allowance {
    let key = request.key
    guard let head = try await singleFiles.state(of: key).value else { return .nothing }
    let byteCount = Charge(key: key.bytes, bytes: head.byteCount).bytes
    if VersionPolicy(of: key.bytes, current.value.versionRules).keepsWhenReplaced(head.versionRecord) {
      guard let token = request.token, request.valueBytes != nil,
        try await singleFiles.chosenValue(key, about: request.subject)?.request == token
      else { return .nothing }
      return QuotaClaim.Allowance(bytes: byteCount, isOfRetry: true)
    }
    return QuotaClaim.Allowance(bytes: byteCount)
  }
}
