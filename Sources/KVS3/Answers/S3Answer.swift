import KVCore
import KVHTTP

/// Translates the store's responses into the HTTP responses that S3 clients expect.
package struct S3Answer {
  private static let metadataPrefix = "x-amz-meta-"

  private let requestHead: HTTPRequestHead
  /// The parsed request, or nil if its head could not be parsed.
  private let request: S3Request?
  private let requestID: String
  private let nodeName: String

  package init(to asked: HTTPRequestHead, _ request: S3Request?, requestID: String, nodeName: String) {
    (self.requestHead, self.request, self.requestID, self.nodeName) = (asked, request, requestID, nodeName)
  }

  /// The read options of a GetObject or HeadObject request; nil for other actions.
  private var readOptions: S3ReadOptions? {
    switch request?.action {
    case .getObject(let reading), .headObject(let reading): reading
    default: nil
    }
  }

  /// Converts `response` to an HTTP response. The length, date and connection headers are added later, as for every
  /// response.
  package func httpResponse(_ response: Response, now: HTTPDate) -> Response {
    var (head, text) = headAndBody(response, now: now)
    head.fields.append(request?.action == .tokenService ? "x-amzn-RequestId" : "x-amz-request-id", requestID)
    return .written(head, text)
  }

  private func headAndBody(_ response: Response, now: HTTPDate) -> (HTTPResponseHead, [UInt8]) {
    switch response {
    case .value(let value):
      // For an empty value, S3 refuses a range with a first offset. Plain HTTP and suffix ranges get the whole, empty
      // value.
      if value.byteCount == 0, case .from? = requestHead.fields["Range"].flatMap({ ByteRange(parsing: $0) }) {
        return headAndBody(.rangeNotSatisfiable(byteCount: 0), now: now)
      }
      return (head(of: value, now: now), [])
    case .notModified(let value):
      var fields: HTTPFields = [:]
      appendValidators(value, S3Object(value), now: now, to: &fields)
      // Caches update their stored response with these headers (RFC 9110 section 15.4.5).
      var kept: HTTPFields = [:]
      appendStoredFields(value.fields, to: &kept)
      for name in ["Cache-Control", "Expires"] { if let text = kept[name] { fields.append(name, text) } }
      return (HTTPResponseHead(status: 304, fields: fields), [])
    case .deleted: return (HTTPResponseHead(status: 204), [])
    case .rangeNotSatisfiable(let byteCount):
      var (head, text) = headAndBody(S3Error(.invalidRange, details: [.actualObjectSize: "\(byteCount)"]))
      head.fields.append("Content-Range", ContentRange.unsatisfied(byteCount: byteCount))
      return (head, text)
    case .failure(let failure): return headAndBody(S3Error(failure))
    case .written(let head, let text): return (head, text)
    case .stored, .json, .message, .text, .document, .methods: preconditionFailure("the gateway answers otherwise")
    }
  }

  private func headAndBody(_ error: S3Error) -> (HTTPResponseHead, [UInt8]) {
    var fields: HTTPFields = ["Content-Type": "application/xml", "x-amz-id-2": nodeName]
    if error.status == 503 { fields.append("Retry-After", "1") }
    if request?.action == .tokenService {
      return (HTTPResponseHead(status: error.status, fields: fields), STSDocuments(requestID: requestID).error(error))
    }
    if error.status == 405 {
      fields.append(
        "Allow", error.details[.deleteMarkerField] == nil ? "GET, HEAD, PUT, POST, DELETE, OPTIONS" : "DELETE")
    }
    for name in S3Error.Detail.fields { if let text = error.details[name] { fields.append(name.rawValue, text) } }
    let document = error.withDerivedDetails(for: requestHead, request).document(
      resource: String(decoding: requestHead.target.path, as: UTF8.self), requestID: requestID, nodeName: nodeName)
    return (HTTPResponseHead(status: error.status, fields: fields), document)
  }

  private func head(of value: ValueHead, now: HTTPDate) -> HTTPResponseHead {
    let object = S3Object(value)
    var fields: HTTPFields = ["Content-Length": "\(value.offsets.count)"]
    appendStoredFields(value.fields, to: &fields)
    appendValidators(value, object, now: now, to: &fields)
    fields.append("Accept-Ranges", "bytes")
    value.versionRecord?.lock.appendForS3(to: &fields)
    if readOptions?.wantsChecksum == true { checksum(of: value, object)?.append(to: &fields) }
    let properties = object.properties
    if !properties.tags.isEmpty { fields.append("x-amz-tagging-count", "\(properties.tags.count)") }
    if readOptions?.part != nil, let count = properties.partCount { fields.append("x-amz-mp-parts-count", "\(count)") }
    guard let range = value.range else { return HTTPResponseHead(status: 200, fields: fields) }
    fields.append("Content-Range", ContentRange.format(range, of: value.byteCount))
    return HTTPResponseHead(status: 206, fields: fields)
  }

  /// Returns the checksum that covers exactly the bytes sent: that of the whole object or of the requested part.
  private func checksum(of value: ValueHead, _ object: S3Object) -> S3Checksum? {
    guard value.range != nil else { return object.checksum }
    if readOptions?.part != nil, object.properties.partCount == nil { return object.checksum }
    guard let number = readOptions?.part, let whole = object.checksum, object.parts.indices.contains(number - 1) else {
      return nil
    }
    return object.parts[number - 1].checksum.map { S3Checksum($0.algorithm, whole.kind, text: $0.text) }
  }

  /// Appends the object's stored headers, replacing those that the request overrides.
  private func appendStoredFields(_ kept: ValueFields, to fields: inout HTTPFields) {
    var all: HTTPFields = [:]
    kept.append(to: &all)
    let overrides = readOptions?.overrides ?? []
    for field in all where !overrides.contains(where: { $0.name.lowercased() == field.name.lowercased() }) {
      if field.name.utf8.span.startsIgnoringCase(with: ValueFields.userMetadataPrefix) {
        fields.append(
          Self.metadataPrefix + field.name.lowercased().dropFirst(ValueFields.userMetadataPrefix.count), field.value)
      } else if field.name != ValueFields.s3Name, field.name != ValueFields.digestName {
        fields.append(field.name, field.value)
      }
    }
    for override in overrides { fields.append(override.name, override.value) }
  }

  private func appendValidators(
    _ value: ValueHead, _ object: S3Object, now: HTTPDate, to fields: inout HTTPFields
  ) {
    fields.append("Last-Modified", bytesMax: HTTPDate.byteCount) { min(value.modifiedAt, now).write(to: &$0) }
    fields.append("ETag", "\"\(object.tag)\"")
    fields.append(version: value.versionRecord)
  }

  /// Returns the request headers that are stored with the object, under the names that the store uses.
  package static func storedFields(of head: HTTPRequestHead) -> HTTPFields { storedFields(of: head.fields) }

  /// Returns the headers to store with an object, taken from any message, such as another store's response.
  package static func storedFields(of fields: HTTPFields) -> HTTPFields {
    var kept: HTTPFields = [:]
    for name in ["Content-Type"] + ValueFields.names where name != ValueFields.s3Name && name != "Content-Encoding" {
      if let value = fields[name] { kept.append(name, value) }
    }
    if let codings = S3Conditions.contentEncoding(fields) { kept.append("Content-Encoding", codings) }
    for field in fields.selected({ name, _ in name.startsIgnoringCase(with: metadataPrefix) }) {
      kept.append(ValueFields.userMetadataPrefix + field.name.lowercased().dropFirst(metadataPrefix.count), field.value)
    }
    return kept
  }
}

extension S3Error {
  /// Converts a failure of the store to the corresponding S3 error.
  package init(_ failure: Failure) {
    var details: [Detail: String] = [:]
    for name in Detail.allCases { details[name] = failure.s3Details[name.rawValue] }
    let code = failure.code == .keyTooLong ? .keyTooLong : failure.s3Code.flatMap(Code.init) ?? Code(failure.kind)
    self.init(code, failure.message, details: details)
  }
}

extension S3Error.Code {
  fileprivate init(_ kind: Failure.Kind) {
    self =
      switch kind {
      case .badRequest, .versionNotSupported: .invalidRequest
      case .unauthorized, .forbidden: .accessDenied
      case .notFound: .noSuchKey
      case .methodNotAllowed: .methodNotAllowed
      case .timedOut: .requestTimeout
      case .lengthRequired: .missingContentLength
      case .preconditionFailed: .preconditionFailed
      case .tooLarge: .entityTooLarge
      case .headTooLarge: .metadataTooLarge
      case .misdirected, .unavailable: .serviceUnavailable
      case .idempotencyConflict, .conflict: .operationAborted
      case .storeFailed: .internalError
      case .notImplemented: .notImplemented
      case .diskFull: .insufficientStorage
      }
  }
}

extension Failure {
  /// Wraps an S3 error so that it can pass through the parts of the node that do not know S3.
  package init(_ error: S3Error) {
    self.init(
      Kind(rawValue: error.status) ?? (error.status < 500 ? .badRequest : .storeFailed), error.message,
      s3Code: error.code.rawValue,
      s3Details: Dictionary(uniqueKeysWithValues: error.details.map { ($0.rawValue, $1) }))
  }
}
