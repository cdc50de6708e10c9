import KVCore
import KVReplica

/// Writes below a prefix that has a size.
extension LargeValues {
  /// Nil if no size can refuse the request.
  func claim(for request: ValueRequest) -> SizeClaim? {
    request.chargedKey.flatMap { key in
      SizeClaim(of: key, in: sizes, current) { () async throws(ExchangeError) in try await self.bytesFreed(by: request)
      }
    }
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
    if request.valueBytes != nil { return try await answerAdmitted(request, &body) }
    request.body = .chunked
    return try await RequestBody.supplied { [request] () async throws(ExchangeError) in
      try await body.invite()
      if body.reader.isComplete { return nil }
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
    if VersionPolicy(of: key.bytes, current.value.versionRules).keeps(head.versionRecord) {
      guard let token = request.token, try await singleFiles.chosen(key, about: request.subject)?.request == token
      else { return 0 }
    }
    return Charge(key: key.bytes, bytes: head.byteCount).bytes
  }
}
