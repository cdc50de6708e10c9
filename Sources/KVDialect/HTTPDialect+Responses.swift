import KVCore
import KVHTTP

/// Encodes responses in the HTTP dialect.
extension HTTPDialect {
  /// Returns the encoded response. The caller sends a value's bytes afterwards unless it passes them in `value`.
  /// `headOnly` is set for HEAD, `crossOrigin` has the fields for browsers, and `isOfPublic` is set if only a public
  /// rule authorizes the client.
  package static func encode(
    _ response: Response, keepAlive: Bool, headOnly: Bool, now: HTTPDate, crossOrigin: HTTPFields = [:],
    isOfPublic: Bool = false, value: [UInt8] = []
  ) -> [UInt8] {
    var (head, text) = parts(response, now: now)
    if isOfPublic { head.fields = publicFields(of: head.fields) }
    if !text.isEmpty && !head.fields.contains("Content-Type") {
      head.fields.append("Content-Type", "text/plain; charset=utf-8")
    }
    let saysWhereItEnds = head.fields.contains("Content-Length") || head.fields.contains("Transfer-Encoding")
    if head.status != 204 && head.status != 304 && !saysWhereItEnds {
      head.fields.append("Content-Length", "\(text.count)")
    }
    head.fields.append("Date", bytesMax: HTTPDate.byteCount) { now.write(to: &$0) }
    head.fields.append(contentsOf: serverField)
    head.fields.append(contentsOf: CrossOrigin.withoutNeedlessSandbox(crossOrigin, for: head))
    if !keepAlive { head.fields.append("Connection", "close") }
    return head.encoded(followedBy: headOnly ? [] : text.isEmpty ? value : text)
  }

  private static let methodsFields: HTTPFields = [
    "Allow": methods, "Cache-Control": "no-store", ResumableRequest.Field.limit: "min-size=0",
    "Accept-Patch": "application/partial-upload",
  ]

  /// The name prefixes of the headers that reveal a version's locks and writer, which public clients do not receive.
  private static let privateFields = [VersionRecord.recordField.lowercased(), "x-amz-object-lock-"]

  /// Removes the private headers, and the session of a temporary key from the value's S3 metadata.
  private static func publicFields(of all: HTTPFields) -> HTTPFields {
    var fields = all.selected { name, _ in !privateFields.contains { name.startsIgnoringCase(with: $0) } }
    guard let properties = fields[ValueFields.s3Name].map(HTTPFields.bytes) else { return fields }
    let separator = UInt8(ascii: "&")
    let shown = properties[...].components(separatedBy: separator).filter { !$0.starts(with: "session=".utf8) }
    fields = fields.selected { name, _ in !HTTPByte.isEqualIgnoringCase(name, ValueFields.s3Name.utf8.span) }
    if !shown.isEmpty {
      fields.append(ValueFields.s3Name, HTTPFields.text(ArraySlice(shown.joined(separator: [separator]))))
    }
    return fields
  }

  private static let serverField: HTTPFields = ["Server": "kvnode"]

  private static func parts(_ response: Response, now: HTTPDate) -> (head: HTTPResponseHead, text: [UInt8]) {
    switch response {
    case .stored(_, let checksum, let created, let digests, let version):
      var fields: HTTPFields = [:]
      checksum?.appendEntityTag(to: &fields)
      if let digests { fields.append(ValueFields.digestName, digests) }
      version?.append(to: &fields)
      return (HTTPResponseHead(status: created.map { $0 ? 201 : 204 } ?? 200, fields: fields), [])
    case .value(let value): return (head(of: value, now: now), [])
    case .notModified(let value):
      var fields: HTTPFields = [:]
      value.appendVersion(now: now, to: &fields)
      value.fields.appendAllExceptContentType(to: &fields)
      value.fields.appendStandardCacheControl(to: &fields)
      return (HTTPResponseHead(status: 304, fields: fields), [])
    case .rangeNotSatisfiable(let byteCount):
      let fields: HTTPFields = [
        "Content-Range": ContentRange.unsatisfied(byteCount: byteCount), "Cache-Control": "no-store",
      ]
      let text = "the range is not within the value, which has \(Counted(byteCount, "byte"))\n"
      return (HTTPResponseHead(status: 416, fields: fields), Array(text.utf8))
    case .deleted(let key, let existed, let marker):
      var (head, text) =
        existed ? (HTTPResponseHead(status: 204), []) : parts(.failure(.absent(.delete, key)), now: now)
      marker?.append(to: &head.fields)
      return (head, text)
    case .json(let text):
      let fields: HTTPFields = ["Content-Type": "application/json", "Cache-Control": "no-store"]
      return (HTTPResponseHead(status: 200, fields: fields), text)
    case .message(let bytes):
      let fields: HTTPFields = ["Content-Type": "application/octet-stream", "Cache-Control": "no-store"]
      return (HTTPResponseHead(status: 200, fields: fields), bytes)
    case .text(let text):
      return (HTTPResponseHead(status: 200, fields: ["Cache-Control": "no-store"]), Array(text.utf8))
    case .document(let text, var fields):
      fields.append("Cache-Control", "no-store")
      return (HTTPResponseHead(status: 200, fields: fields), text)
    case .methods:
      return (HTTPResponseHead(status: 204, fields: methodsFields), [])
    case .written(let head, let text): return (head, text)
    case .failure(let failure): return (head(of: failure), Array("\(failure.message)\n".utf8))
    }
  }

  private static func head(of value: ValueHead, now: HTTPDate) -> HTTPResponseHead {
    var fields = HTTPFields()
    fields.append("Content-Length", "\(value.offsets.count)")
    fields.append(contentsOf: value.description(now: now))
    if let upload = value.blob { fields.append(PeerProtocol.uploadField, upload.text) }
    guard let range = value.range else { return HTTPResponseHead(status: 200, fields: fields) }
    fields.append("Content-Range", ContentRange.format(range, of: value.byteCount))
    return HTTPResponseHead(status: 206, fields: fields)
  }

  private static func head(of failure: Failure) -> HTTPResponseHead {
    var fields: HTTPFields = ["Cache-Control": "no-store"]
    if failure.kind == .unavailable || failure.isTransient { fields.append("Retry-After", "1") }
    if let code = failure.codeHeaderValue { fields.append(PeerProtocol.errorCodeField, code) }
    if let outcome = failure.outcome { fields.append(PeerProtocol.outcomeField, outcome.rawValue) }
    if let algorithm = failure.wrongDigest { fields.append(PeerProtocol.wrongDigestField, algorithm.rawValue) }
    if failure.kind == .unauthorized {
      // One challenge per field, because not every browser parses two in one (RFC 9110 section 11.6.1).
      for challenge in Credential.challenges { fields.append("WWW-Authenticate", challenge) }
    }
    if failure.kind == .methodNotAllowed { fields.append("Allow", methods) }
    return HTTPResponseHead(status: failure.kind.rawValue, fields: fields)
  }
}
