import KVCore
import KVHTTP

/// An AWS signature version 4, from the Authorization header or from the query of a presigned URL.
package struct S3Authorization: Equatable, Sendable {
  /// The service for which a request is signed.
  package enum Service: Equatable, Sendable {
    case s3
    /// A request to STS states no payload hash, so it can be verified only once its body has arrived.
    case tokenService(bodySHA256: [UInt8])

    fileprivate var name: String { self == .s3 ? "s3" : "sts" }

    fileprivate var payloadText: String? {
      if case .tokenService(let digest) = self { Hexadecimal.digits(digest) } else { nil }
    }
  }

  /// The access key that the request claims, unverified until `verify` succeeds.
  package let accessKey: String
  /// Whether the signature is part of a presigned URL.
  package let isPresigned: Bool
  /// How the body is signed and framed.
  package let payload: S3Payload

  /// The validity period of a presigned URL.
  private let expirySeconds: Int?
  private let date: S3Date
  private let scope: S3Scope
  /// The names of the fields that are signed, as they were listed.
  let signedFields: [ArraySlice<UInt8>]
  /// The payload hash line of the canonical request.
  let payloadText: String
  private let signature: [UInt8]

  static let algorithm = "AWS4-HMAC-SHA256"
  private static let version2Scheme = "AWS "
  /// The maximum validity period of a presigned URL: 7 days.
  package static let expirySecondsMax = 604_800
  /// The maximum clock skew between client and server.
  package static let skewSecondsMax = 900

  /// Returns whether an Authorization header uses one of S3's schemes.
  static func isScheme(_ text: String) -> Bool {
    text.utf8.span.startsIgnoringCase(with: algorithm) || isVersion2Scheme(text)
  }

  static func isVersion2Scheme(_ text: String) -> Bool { text.utf8.span.startsIgnoringCase(with: version2Scheme) }

  /// Parses the request's signature. Returns nil if it has no version 4 signature.
  package init?(_ head: HTTPRequestHead, for service: Service = .s3) throws(S3Error) {
    let query = try S3Query(head.target)
    let isPresigned = query.contains("X-Amz-Algorithm") || query.contains("X-Amz-Signature")
    guard let text = head.fields["Authorization"], Self.isScheme(text) else {
      guard isPresigned else { return nil }
      try self.init(presigned: query, head, service)
      return
    }
    guard !isPresigned else { throw S3Error(.invalidRequest, "both the URL and a field have a signature") }
    guard !Self.isVersion2Scheme(text) else { return nil }
    try self.init(field: text, head, service)
  }

  private init(field text: String, _ head: HTTPRequestHead, _ service: Service) throws(S3Error) {
    let code = S3Error.Code.authorizationHeaderMalformed
    var parameters: [(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>)] = []
    for part in Array(text.utf8).dropFirst(Self.algorithm.utf8.count).components(separatedBy: HTTPByte.comma)
    where !part.isEmpty {
      var value = part.drop { $0 == HTTPByte.space }
      guard let name = value.popPrefix(upTo: UInt8(ascii: "=")), !name.isEmpty, !value.isEmpty,
        parameters.count < HTTPQuery.parametersMax,
        !parameters.contains(where: { HTTPByte.isEqualIgnoringCase($0.name.span, name.span) })
      else { throw S3Error(code, "the Authorization field is not a list of Credential, SignedHeaders and Signature") }
      parameters.append((name, value))
    }
    let value = { (name: String) in parameters.first { $0.name.equalsIgnoringCase(name) }?.value }
    guard let credential = value("Credential"), let fields = value("SignedHeaders"), let signature = value("Signature")
    else { throw S3Error(code, "the Authorization field lacks Credential, SignedHeaders or Signature") }
    guard let date = try S3Date(head) else {
      throw S3Error(.accessDenied, "a signed request needs a valid x-amz-date or Date")
    }
    let payload = service.payloadText ?? head.fields[S3Payload.field]
    // Without this header, the signed payload hash is known only if the body is empty.
    guard payload != nil || Self.hasNoBody(head) else {
      throw S3Error(.invalidRequest, "\(S3Payload.field) is missing")
    }
    try self.init(
      credential: credential, date: date, fields: fields, signature: signature, code: code, expirySeconds: nil,
      payload: payload ?? S3Payload.emptyText, service)
  }

  private static func hasNoBody(_ head: HTTPRequestHead) -> Bool {
    let framing = try? head.bodyFraming()
    return framing == BodyFraming.none || framing == .length(0)
  }

  private init(presigned query: S3Query, _ head: HTTPRequestHead, _ service: Service) throws(S3Error) {
    let code = S3Error.Code.authorizationQueryParametersError
    guard query["X-Amz-Algorithm"] == Self.algorithm, let credential = query["X-Amz-Credential"],
      let fields = query["X-Amz-SignedHeaders"], let signature = query["X-Amz-Signature"]
    else {
      throw S3Error(code, "a signed URL has X-Amz-Algorithm=\(Self.algorithm), -Credential, -SignedHeaders, -Signature")
    }
    guard let date = query["X-Amz-Date"].flatMap({ S3Date($0) }) else {
      throw S3Error(code, "X-Amz-Date is not a date")
    }
    guard let expiry = query["X-Amz-Expires"].flatMap({ Int(decimalDigits: $0) }),
      (1...Self.expirySecondsMax).contains(expiry)
    else { throw S3Error(code, "X-Amz-Expires is not a number of seconds from 1 to \(Self.expirySecondsMax)") }
    let names = fields.split(separator: ";")
    let payload =
      query["X-Amz-Content-Sha256"] ?? (names.contains("x-amz-content-sha256") ? head.fields[S3Payload.field] : nil)
    try self.init(
      credential: ArraySlice(credential.utf8), date: date, fields: ArraySlice(fields.utf8),
      signature: ArraySlice(signature.utf8), code: code,
      expirySeconds: expiry, payload: service.payloadText ?? payload ?? S3Payload.unsignedText, service)
  }

  private init(
    credential: ArraySlice<UInt8>, date: S3Date, fields: ArraySlice<UInt8>, signature: ArraySlice<UInt8>,
    code: S3Error.Code,
    expirySeconds: Int?, payload: String, _ service: Service
  ) throws(S3Error) {
    guard let (accessKey, scope) = S3Scope.parse(credential, on: date, service: service.name) else {
      throw S3Error(
        code, "the Credential is not access-key/\(date.timestamp.prefix(8))/region/\(service.name)/aws4_request")
    }
    signedFields = fields.components(separatedBy: HTTPByte.semicolon).filter { !$0.isEmpty }
    guard (1...HTTPHeadLimits.fieldsMax).contains(signedFields.count) else {
      throw S3Error(code, "the SignedHeaders are not names of fields with ; between")
    }
    guard let signature = Hexadecimal.bytes(signature), signature.count == 32 else {
      throw S3Error(code, "the Signature is not 64 hexadecimal digits")
    }
    (self.accessKey, self.scope, self.date, self.signature) = (accessKey, scope, date, signature)
    (self.expirySeconds, isPresigned) = (expirySeconds, expirySeconds != nil)
    payloadText = payload
    self.payload = try S3Payload(payload)
  }

  /// Throws unless the head was signed with `secret` and the signature is still valid. Returns the seed for verifying
  /// the body's chunks.
  package func verify(
    secret: String, _ head: HTTPRequestHead, now: HTTPDate, _ hashes: S3Hashes
  ) throws(S3Error) -> S3SigningSeed {
    try checkTime(now)
    let request = CanonicalRequest(head, signedFields: signedFields, payloadText: payloadText)
    if let name = CanonicalRequest.unsignedField(head, self) {
      throw S3Error(.accessDenied, "the field \(name) is not signed", details: [.headersNotSigned: name])
    }
    let key = scope.signingKey(secret: secret, hashes)
    let context = "\(date.timestamp)\n\(scope.text)"
    let stringToSign = { (text: [UInt8]) in "\(Self.algorithm)\n\(context)\n\(Hexadecimal.digits(hashes.sha256(text)))"
    }
    let isSigned = request.texts.contains { text in
      areEqualInConstantTime(hashes.hmac(Array(stringToSign(text).utf8), key), signature)
    }
    guard isSigned else {
      let host = PrintableText.escape(Array((head.fields["Host"] ?? "").utf8))
      var details: [S3Error.Detail: String] = [
        .accessKey: accessKey, .stringToSign: stringToSign(request.texts[0]),
        .signatureProvided: Hexadecimal.digits(signature),
      ]
      if CanonicalRequest.mayBeQuotedInError(self) {
        details[.canonicalRequest] = String(decoding: request.texts[0], as: UTF8.self)
      }
      throw S3Error(
        .signatureDoesNotMatch,
        "The signature does not match for the host '\(host)': check the secret key, and that proxies keep the Host field.",
        details: details
      )
    }
    return S3SigningSeed(
      key: key, context: context, signature: Hexadecimal.digits(signature), hashes: hashes)
  }

  private func checkTime(_ now: HTTPDate) throws(S3Error) {
    guard let expirySeconds else { return try date.checkSkew(now) }
    let age = now.secondsSince1970 - date.date.secondsSince1970
    guard age >= -Self.skewSecondsMax else { throw S3Error(.accessDenied, "the URL is not valid yet") }
    guard age <= expirySeconds else {
      let end = HTTPDate(secondsSince1970: date.date.secondsSince1970 + expirySeconds)
      throw S3Signature.expired(at: end, now: now).with([.expirySeconds: "\(expirySeconds)"])
    }
  }
}

/// The time at which a request was signed.
struct S3Date: Equatable {
  let date: HTTPDate
  /// The time in its signed form, such as `20130524T000000Z`.
  let timestamp: String

  /// Parses a timestamp such as `20130524T000000Z`.
  init?(_ text: String) {
    guard let date = HTTPDate(text.utf8.span, form: "00000000T000000Z") else { return nil }
    (self.date, timestamp) = (date, text)
  }

  /// Parses x-amz-date, or else Date, as a compact timestamp or an HTTP date.
  init?(_ head: HTTPRequestHead) throws(S3Error) {
    guard let text = head.fields["x-amz-date"] ?? head.fields["Date"] else { return nil }
    if let date = S3Date(text) {
      self = date
      return
    }
    guard let date = Self.parse(withZone: text) else { return nil }
    (self.date, timestamp) = (date, date.timestamp.filter { $0 != "-" && $0 != ":" })
  }

  /// Reads a date of HTTP, or one of RFC 2822: it may end in `UTC` or an offset, and its day may have one digit.
  private static func parse(withZone text: String) -> HTTPDate? {
    let words = text.split(separator: " ")
    let hasShortDay = words.count == 6 && words[1].count == 1
    let text = hasShortDay ? ([words[0], "0" + words[1]] + words[2...]).joined(separator: " ") : text
    let (zone, epoch) = (words.last ?? "", HTTPDate(secondsSince1970: 0))
    let isOffset = zone.count == 5 && (zone.first == "+" || zone.first == "-")
    guard let offset = zone == "UTC" ? 0 : isOffset ? Int(zone) : nil else { return HTTPDate.parse(text, now: epoch) }
    return HTTPDate.parse(text.dropLast(zone.count) + "GMT", now: epoch).map {
      HTTPDate(secondsSince1970: $0.secondsSince1970 - offset / 100 * 3600 - offset % 100 * 60)
    }
  }

  /// Fails if the client's clock and this one are too far apart.
  func checkSkew(_ now: HTTPDate) throws(S3Error) {
    guard abs(now.secondsSince1970 - date.secondsSince1970) > S3Authorization.skewSecondsMax else { return }
    throw S3Error(
      .requestTimeTooSkewed,
      details: [
        .requestTime: timestamp, .serverTime: now.timestamp,
        .maxAllowedSkewMilliseconds: "\(S3Authorization.skewSecondsMax * 1000)",
      ])
  }
}

/// The scope of a signing key: a day, a region and a service.
struct S3Scope: Equatable {
  /// Such as `day/region/s3/aws4_request`.
  let text: String

  /// Parses `key/day/region/s3/aws4_request`, where the key may contain slashes. Returns nil if it is malformed or its
  /// day is not that of `date`.
  static func parse(_ credential: ArraySlice<UInt8>, on date: S3Date, service: String = "s3") -> (
    accessKey: String, scope: S3Scope
  )? {
    let words = credential.components(separatedBy: HTTPByte.slash)
    guard words.count >= 5, words[words.count - 2].equals(service), words[words.count - 1].equals("aws4_request")
    else { return nil }
    let day = words[words.count - 4]
    guard day.span.compared(to: date.timestamp.utf8.span.extracting(first: 8)) == 0 else { return nil }
    return (credential[..<(day.startIndex - 1)].text, S3Scope(text: credential[day.startIndex...].text))
  }

  func signingKey(secret: String, _ hashes: S3Hashes) -> [UInt8] {
    hashes.signingKey(secret, text) {
      ArraySlice(text.utf8).components(separatedBy: HTTPByte.slash)
        .reduce(Array("AWS4\(secret)".utf8)) { hashes.hmac(Array($1), $0) }
    }
  }
}
