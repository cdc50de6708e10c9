import KVCore
import KVReplica

/// Writes below a prefix that has a size.
extension LargeValues {
  /// Nil if no size can refuse the request.
  func claim(for request: ValueRequest) -> SizeClaim? {
    guard let key = request.chargedKey else { return nil }
    let credit = SizeClaim.Credit(name: request.key.bytes) { () async throws(ExchangeError) in
      try await self.bytesFreed(by: request)
    }
    return SizeClaim(of: key, in: sizes, current, credit: credit)
  }

  /// Stores a value if there is room. A body without a length gets its room piece by piece.
  func put(_ request: ValueRequest, within claim: SizeClaim, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer
  {
    defer { claim.end() }
    try await claim.grow(to: max(request.valueBytes ?? 0, Charge.bytesMin))
    var (request, byteCount) = (request, 0)
    // A client could have any value split by asking for room, and the parts of a replaced value stay uncounted.
    if !request.key.isReserved { request.options.roomBytes = nil }
    request.options.roomBytes = request.options.roomBytes.map { min($0, claim.smallestSizeBytes) }
    // Beside versions only a retry has a credit. It is recognised despite its condition, and must store nothing otherwise.
    let isRetry = claim.hasCredit && versionPolicy(of: request.key).keeps(nil)
    if isRetry { request.preconditions = .never }
    if request.valueBytes != nil, isRetry || !claim.hasCredit { return try await answerAdmitted(request, &body) }
    request.body = .chunked
    return try await RequestBody.supplied { [request] () async throws(ExchangeError) in
      try await body.invite()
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

  /// The charge of the key's value, if the write replaces that for good, or is a retry of the write that has stored it.
  private func bytesFreed(by request: ValueRequest) async throws(ExchangeError) -> Int {
    let key = request.key
    guard let head = try await singleFiles.state(of: key).value else { return 0 }
    if versionPolicy(of: key).keeps(head.versionRecord) {
      guard let token = request.token, request.valueBytes != nil,
        try await singleFiles.chosen(key, about: request.subject)?.request == token
      else { return 0 }
    }
    return Charge(key: key.bytes, bytes: head.byteCount).bytes
  }

  private func versionPolicy(of key: Key) -> VersionPolicy { VersionPolicy(of: key.bytes, current.value.versionRules) }
}
