import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// Uploads through browser forms. The sender and its permissions are known only after the form's fields have arrived.
extension S3Gateway {
  func postObject(_ exchange: S3Exchange, from client: inout Client) async throws(ExchangeError) -> Answer {
    var file: [UInt8] = []
    let decoder = try await receiveFields(exchange, &file, from: &client.body)
    // The client can send its fields arbitrarily slowly, and this host may have learned of a revocation meanwhile.
    guard values.current.value.settings.allowsAll(of: exchange.cluster.settings) else {
      throw .refused(Failure(.unavailable, "\(exchange.subject): access keys or rules have changed; try again"))
    }
    let form = try mappingFailures { () throws(S3Error) in try S3Form(decoder, bucket: exchange.bucket) }
    let (wanted, byteCounts) = try await upload(form, exchange, at: client)
    do throws(Failure) { try exchange.cluster.crossOrigin.checkOrigin(exchange.head, formKey: wanted.key) } catch {
      throw .refused(error)
    }
    let upload = try await authorize(wanted, at: client)
    try buckets.checkAccessList(upload)
    if case .notImplemented(let what, let header) = upload.request.action {
      throw .notImplemented(what, header: header)
    }
    try await catalog.bucket(exchange)
    let conditions = try await S3Condition(upload.head).fields(for: upload.key, values)
    var properties = S3Properties()
    if let tagging = form["tagging"] {
      try upload.checkSessionPolicy(allows: [upload.policyRequest("PutObjectTagging")])
      properties.tags = try mappingFailures { () throws(S3Error) in try S3Tags(try XMLDocument.s3(tagging)).tags }
    }
    var wrapped = S3FormBody(decoder, file, byteCounts)
    return try await objects.put(upload.key, S3Answer.storedFields(of: upload.head), properties, conditions, upload) {
      request, _ throws(ExchangeError) in
      let response = try await objects.store(request, in: &wrapped, &client.body)
      try request.checkLock(of: response)
      let object = S3Object(storedBy: request, response)
      return Answer(
        object.map { answer(to: form, $0, exchange, at: client) } ?? response, receivedBytes: wrapped.byteCount)
    }
  }

  /// Receives the fields before the file. Any file content that arrives with them is appended to `file`.
  private func receiveFields(
    _ exchange: S3Exchange, _ file: inout [UInt8], from body: inout RequestBody
  ) async throws(ExchangeError) -> S3FormDecoder {
    guard exchange.payload == .unsigned else {
      throw .notImplemented("a form whose bytes are signed, or come in chunks of AWS's own,")
    }
    guard !exchange.head.statesDigest else {
      throw .notImplemented("a checksum in the headers of a form, instead of in one of its fields,")
    }
    var decoder = try mappingFailures { () throws(S3Error) in try S3FormDecoder(exchange.head) }
    try await body.sendContinue()
    while decoder.fileName == nil {
      // The body has ended before the file began, so `finish` throws.
      if body.reader.isComplete { try mappingFailures { () throws(S3Error) in try decoder.finish() } }
      let piece = try await body.receivePiece(about: ValueRequest(.put, exchange.key))
      do throws(S3Error) { try decoder.decode(piece, to: &file) } catch { throw ExchangeError(error) }
    }
    return decoder
  }

  /// Returns the PUT that is equivalent to a form, and the permitted range of its size. The PUT's caller is the access
  /// key that signed the policy, or else the form's sender.
  private func upload(
    _ form: S3Form, _ exchange: S3Exchange, at client: borrowing Client
  ) async throws(ExchangeError) -> (S3Exchange, byteCounts: ClosedRange<Int>?) {
    do throws(S3Error) {
      var (caller, isSigned, byteCounts) = (exchange.caller, exchange.isSigned, ClosedRange<Int>?.none)
      if let authorization = try S3FormAuthorization(form) {
        if exchange.cluster.access.hasTokens {
          let signer = try S3Signer(
            authorization.accessKey, sessionToken: form[SessionToken.field]?[...].text, exchange.cluster)
          try authorization.verify(secret: signer.secret, Self.hashes)
          (caller, isSigned) = (signer.caller, true)
        }
        let policy = try S3PostPolicy(authorization.policy)
        try policy.check(form, now: .now)
        byteCounts = policy.byteCounts
      }
      var head = try form.head()
      if let host = exchange.head.fields["Host"] { head.fields.replace("Host", by: host) }
      let (arrival, request) = try exchange.arrival.replacingHead(head)
      let upload = S3Exchange(
        arrival, request, caller, at: exchange.address, .unsigned, seed: nil, isSigned: isSigned, exchange.cluster)
      return (upload, byteCounts)
    } catch {
      await access.delayResponse(to: client, after: error)
      throw ExchangeError(error)
    }
  }

  private func answer(
    to form: S3Form, _ object: S3Object, _ exchange: S3Exchange, at client: borrowing Client
  ) -> Response {
    let path = exchange.head.target.path
    let parent = path.last == HTTPByte.slash ? path : path + [HTTPByte.slash]
    return S3FormResult(
      location: client.location(parent + PercentCoding.encode(form.key), exchange), bucket: exchange.bucket,
      key: form.key, object
    ).response(to: form)
  }
}

/// Decodes the file of a form whose fields have already arrived, and enforces the policy's size limits.
private struct S3FormBody: S3WrappedBody {
  private var decoder: S3FormDecoder
  /// The file content that arrived together with the fields.
  private var first: [UInt8]
  private let byteCounts: ClosedRange<Int>?
  private(set) var byteCount = 0

  init(_ decoder: S3FormDecoder, _ first: [UInt8], _ byteCounts: ClosedRange<Int>?) {
    (self.decoder, self.first, self.byteCounts) = (decoder, first, byteCounts)
  }

  /// Nil, because the file's length is unknown until its closing boundary.
  var valueBytes: Int? { nil }

  mutating func decode(_ bytes: [UInt8], _ value: inout [UInt8]) throws(S3Error) {
    (value, first) = (first, [])
    try decoder.decode(bytes, to: &value)
    byteCount += value.count
    if let byteCounts, byteCount > byteCounts.upperBound {
      throw S3Error(
        .entityTooLarge, "the policy allows at most \(Counted(byteCounts.upperBound, "byte"))",
        details: [.proposedSize: "\(byteCount)", .maxSizeAllowed: "\(byteCounts.upperBound)"])
    }
  }

  func check() throws(S3Error) {
    try decoder.finish()
    if let byteCounts, byteCount < byteCounts.lowerBound {
      throw S3Error(
        .entityTooSmall, "the policy wants at least \(Counted(byteCounts.lowerBound, "byte"))",
        details: [.proposedSize: "\(byteCount)", .minSizeAllowed: "\(byteCounts.lowerBound)"])
    }
  }
}
