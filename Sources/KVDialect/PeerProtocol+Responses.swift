import KVCore
import KVHTTP

/// Parses the owner's response to a relayed request.
extension PeerProtocol {
  /// Returns the owner's response, or nil if it is an error. An error's text is in the body, so the caller must read it
  /// and pass it to `failure`.
  package static func response(
    _ head: HTTPResponseHead, to request: ValueRequest
  ) throws(HTTPSyntaxError) -> Response? {
    try rejectUnrequestedStatus(head.status, request)
    switch (request.operation, head.status) {
    case (.put, 200), (.put, 201), (.put, 204):
      let created = head.status == 200 ? nil : head.status == 201
      return .stored(
        request.key, checksum: checksum(head.fields), created: created, digests: head.fields[ValueFields.digestName],
        version: VersionRecord(head.fields))
    case (.head, 200) where request.options.range != nil:
      // Owners apply Range only to GET, as HTTP specifies, but S3 applies it to HEAD too.
      let now = head.fields["Date"].flatMap { HTTPDate.parse($0, now: HTTPDate(secondsSince1970: 0)) }
      let value = try valueHead(head)
      return ReadOutcome.response(to: request, value, now: now ?? value.modifiedAt)
    case (.get, 200), (.get, 206), (.head, 200): return .value(try valueHead(head))
    case (.get, 304), (.head, 304): return .notModified(try valueHead(head))
    case (.get, 416):
      guard let byteCount = head.fields["Content-Range"].flatMap(ContentRange.parseUnsatisfied) else {
        throw .bad("416 without the value's size")
      }
      return .rangeNotSatisfiable(byteCount: byteCount)
    case (.delete, 204), (.delete, 404):
      return .deleted(request.key, existed: head.status == 204, marker: VersionRecord(head.fields))
    case (_, 400...): return nil
    default: throw .bad("the unexpected status \(head.status)")
    }
  }

  /// Rejects a range response or a 304 that the request did not ask for, because the caller would mistake it for the
  /// whole value.
  private static func rejectUnrequestedStatus(_ status: Int, _ request: ValueRequest) throws(HTTPSyntaxError) {
    let isAsked =
      switch status {
      case 206, 416: request.options.range != nil
      case 304: !request.preconditions.isEmpty
      default: true
      }
    guard isAsked else { throw .bad("the status \(status), which nobody asked for") }
  }

  private static func valueHead(_ head: HTTPResponseHead) throws(HTTPSyntaxError) -> ValueHead {
    let fields = head.fields
    // The current time is not needed: the owner has done all date comparisons, and only a foreign server would send a
    // two-digit year.
    guard let modifiedAt = fields["Last-Modified"].flatMap({ HTTPDate.parse($0, now: HTTPDate(secondsSince1970: 0)) })
    else {
      throw .bad("a value without Last-Modified")
    }
    let kept = try ValueFields(ofStored: fields)
    let upload = fields[uploadField].flatMap(BlobID.init)
    let consistency =
      fields[ReadConsistency.fieldName] == ReadConsistency.any.rawValue ? ReadConsistency.any : .majority
    let contentLength = try fields.contentLength()
    guard head.status == 206 else {
      guard let byteCount = head.status == 304 ? 0 : contentLength else { throw .bad("a value without Content-Length") }
      var value = ValueHead(
        byteCount: byteCount, checksum: checksum(fields), modifiedAt: modifiedAt, fields: kept)
      (value.blob, value.consistency, value.versionRecord) = (upload, consistency, VersionRecord(fields))
      return value
    }
    guard let (range, byteCount) = fields["Content-Range"].flatMap(ContentRange.parse), range.count == contentLength
    else {
      throw .bad("a partial value whose Content-Range and Content-Length do not agree")
    }
    var value = ValueHead(
      byteCount: byteCount, checksum: checksum(fields), modifiedAt: modifiedAt, fields: kept)
    (value.range, value.blob, value.consistency) = (range, upload, consistency)
    value.versionRecord = VersionRecord(fields)
    return value
  }

  /// Converts an owner's error response to a `Failure`. The owner has already escaped any quoted text, so backslashes
  /// are kept, and a client sees the same message whichever node it asked.
  package static func failure(
    status: Int, _ fields: HTTPFields = [:], text: ArraySlice<UInt8>, from owner: Peer
  ) -> Failure {
    let response = ErrorResponse(status: status, fields, text: text)
    let message = response.line.isEmpty ? "\(owner) answered with status \(status)" : response.line
    // This node has admitted the client, so the client is not at fault if the peer refuses this node.
    let isRefused = [401, 403].contains(status)
    let kind = isRefused ? .unavailable : Failure.Kind(rawValue: status) ?? .unavailable
    var failure = Failure(kind, message, code: isRefused ? nil : response.code, telling: fields)
    // These two mean that the settings of the nodes do not match. Other refusals are normal while a host is being
    // added.
    if response.code == .peerDenied || response.code == .encryptionRequired { failure.peerCause = .accessDenied }
    return failure
  }

  private static let quote = UInt8(ascii: "\"")

  /// Returns the checksum in the ETag field, or nil if the tag is weak or not one of kvnode's.
  private static func checksum(_ fields: HTTPFields) -> ValueChecksum? {
    guard let tag = fields["ETag"], tag.utf8.first == quote, tag.utf8.dropFirst().last == quote else { return nil }
    return ValueChecksum(entityTag: Substring(tag.utf8.dropFirst().dropLast()))
  }
}

extension Failure {
  /// Creates a failure with the details that an error response's header fields provide.
  package init(_ kind: Kind, _ message: String, code: Code? = nil, telling fields: HTTPFields) {
    self.init(
      kind, message, code: code, outcome: fields[PeerProtocol.outcomeField].flatMap(WriteOutcome.init),
      wrongDigest: fields[PeerProtocol.wrongDigestField].flatMap(StatedDigest.Algorithm.init))
    isTransient = kind == .storeFailed && fields["Retry-After"] != nil
  }
}
