import KVCore
import KVHTTP

/// The extensions to HTTP that nodes use between each other. docs/internals/peer-protocol.md specifies them.
package enum PeerProtocol {
  /// The relaying node's name; its presence marks a relayed request.
  package static let nodeField = "Kvnode-Relayed-By"
  /// The fingerprint of the relaying node's peer list.
  package static let fingerprintField = "Kvnode-Peers"
  /// The cluster that the relaying node belongs to, and the version of the layout that it uses.
  package static let layoutField = "Kvnode-Layout"
  /// The number of the disk that the request is for. Absent for the data directory.
  package static let diskField = "Kvnode-Disk"
  /// The upload whose bytes are asked for: a member's number and a counter.
  package static let uploadField = "Kvnode-Upload"
  /// The length that a classic client stated for a value sent in chunks: the owner reserves space by it.
  package static let valueBytesField = "Kvnode-Value-Length"
  /// `yes` if the body of a PUT is a `Composition` rather than the value's bytes.
  package static let composeField = "Kvnode-Compose"
  /// The original storage time of a value that a node brings into the cluster, in nanoseconds since 1970.
  package static let storedAtField = "Kvnode-Stored-At"
  /// The free space in bytes that the owner must have in order to accept a PUT.
  package static let requiredFreeSpaceField = "Kvnode-Room"
  /// The effect of a failed write: `none` or `unknown`.
  package static let outcomeField = "Kvnode-Outcome"
  /// The `Failure.Code` of an error response.
  package static let errorCodeField = "Kvnode-Error"
  /// The algorithm of the stated digest that the value did not match.
  package static let wrongDigestField = "Kvnode-Wrong-Digest"
  /// The maximum length of the error text that is read from another node.
  package static let errorTextBytesMax = 8192

  /// Returns the head of a relayed request. A PUT always uses 100-continue, so that the owner can refuse before any
  /// bytes are sent, and a dead pooled connection is detected while the request can still be retried.
  package static func head(_ request: ValueRequest, to owner: Peer, mark: RelayMark) -> HTTPRequestHead {
    var fields = fields(to: owner, mark: mark)
    request.preconditions.append(to: &fields)
    if let range = request.options.range { fields.append("Range", range) }
    if request.consistency == .any { fields.append(ReadConsistency.fieldName, ReadConsistency.any.rawValue) }
    request.options.peerOperation?.append(to: &fields)
    if !request.operation.isRead { request.options.versionTerms.append(to: &fields) }
    if request.operation == .put { appendBody(of: request, to: &fields) }
    return HTTPRequestHead(
      method: request.operation.method, target: HTTPTarget(key: request.key.bytes), fields: fields)
  }

  /// Returns the header fields that every request to another node carries.
  package static func fields(to peer: Peer, mark: RelayMark) -> HTTPFields {
    var fields: HTTPFields = ["Host": "\(peer.address)", nodeField: mark.node, fingerprintField: mark.fingerprint]
    if let layout = mark.layout { fields.append(layoutField, "\(layout.cluster) \(layout.version)") }
    if peer.diskNumber > 0 { fields.append(diskField, "\(peer.diskNumber)") }
    return fields
  }

  /// Returns the head of a peer message. The body follows immediately or, with `asksFirst`, after 100 (Continue).
  package static func messageHead(
    to peer: Peer, mark: RelayMark, byteCount: Int, asksFirst: Bool = false
  ) -> HTTPRequestHead {
    var fields = fields(to: peer, mark: mark)
    fields.append("Content-Length", "\(byteCount)")
    if asksFirst { fields.append("Expect", "100-continue") }
    return HTTPRequestHead(
      method: "POST", target: HTTPTarget(key: [], query: Array("message".utf8)), fields: fields)
  }

  /// Returns the relay mark of a peer message, or nil if the head is another kind of request.
  static func messageMark(_ head: HTTPRequestHead, _ query: HTTPQuery) throws(Failure) -> RelayMark? {
    guard head.method == "POST", head.target.path == [HTTPByte.slash], query.parameters.map(\.name) == ["message"]
    else { return nil }
    guard let mark = try mark(head.fields) else {
      throw Failure(.badRequest, "MESSAGE: only nodes send messages, and say which they are")
    }
    return mark
  }

  /// Returns the read consistency that the request states, if any. Throws if a write asks for `any`.
  static func consistency(_ fields: HTTPFields, of request: ValueRequest) throws(Failure) -> ReadConsistency? {
    guard let text = fields[ReadConsistency.fieldName] else { return nil }
    let consistency: ReadConsistency
    do throws(SettingError) { consistency = try ReadConsistency(parsing: text) } catch {
      throw Failure(.badRequest, "\(request.subject): \(ReadConsistency.fieldName): expected \(error.expected)")
    }
    guard consistency == .majority || request.operation.isRead else {
      throw Failure(
        .badRequest, "\(request.subject): \(ReadConsistency.fieldName): any is for reading; nothing was done")
    }
    return consistency
  }

  /// Returns the number in the named field, or nil if the field is absent.
  static func number(_ name: String, _ fields: HTTPFields) throws(HTTPSyntaxError) -> Int? {
    guard let text = fields[name] else { return nil }
    guard let number = Int(decimalDigits: text) else { throw .bad("\(name) is not a number") }
    return number
  }

  private static func appendBody(of request: ValueRequest, to fields: inout HTTPFields) {
    if case .length(let byteCount) = bodyFraming(request) {
      fields.append("Content-Length", "\(byteCount)")
    } else {
      fields.append("Transfer-Encoding", "chunked")
      if let valueBytes = request.valueBytes { fields.append(valueBytesField, "\(valueBytes)") }
    }
    appendStorageOptions(request.options, to: &fields)
    if let roomBytes = request.options.requiredFreeBytes { fields.append(requiredFreeSpaceField, "\(roomBytes)") }
    fields.append("Expect", "100-continue")
  }

  static func appendStorageOptions(_ options: RequestOptions, to fields: inout HTTPFields) {
    if let contentType = options.fields.contentType { fields.append("Content-Type", contentType) }
    options.fields.appendAllExceptContentType(to: &fields)
    StatedDigest.append(options.digests, to: &fields)
    StatedDigest.append(wanted: options.wantedDigests, to: &fields)
    if let key = options.idempotencyKey { fields.append(IdempotencyKey.fieldName, key.field) }
    if let storedAt = options.storedAtNanoseconds { fields.append(storedAtField, "\(storedAt)") }
  }

  /// Returns the framing of a relayed value. The end of the stream is never used, because the owner must not store half
  /// a value if the relay is killed. Even an empty value gets an explicit end, which is sent only after the owner has
  /// agreed. Until then nothing can have been stored, and the request may be retried.
  package static func bodyFraming(_ request: ValueRequest) -> BodyFraming {
    switch request.body {
    case .length(let byteCount) where byteCount > 0 && request.staging?.needsChunks != true: request.body
    case .length, .none, .chunked, .untilEnd, .exactly: .chunked
    }
  }

  /// Returns whether the beginning of a head, which may be too long to parse, has the mark of a relaying node.
  package static func hasRelayMark(_ head: ArraySlice<UInt8>) -> Bool {
    let line = Array("\r\n\(nodeField.lowercased()):".utf8)
    let bytes = head.prefix(HTTPHeadLimits.headBytesMax).map(HTTPByte.lowercased)
    return bytes.indices.contains { bytes[$0] == line[0] && bytes[$0...].starts(with: line) }
  }

  /// The mark in a request's fields, or nil if no node relayed it.
  package static func mark(_ fields: HTTPFields) throws(Failure) -> RelayMark? {
    switch (fields[nodeField], fields[fingerprintField]) {
    case (nil, nil): return nil
    case (let node?, let fingerprint?):
      return RelayMark(
        node: PrintableText.escape(Array(node.utf8.prefix(64))),
        fingerprint: PrintableText.escape(Array(fingerprint.utf8.prefix(64))), layout: try layoutMark(fields),
        diskNumber: try diskNumber(fields))
    default: throw Failure(.badRequest, "\(nodeField) and \(fingerprintField) come together or not at all")
    }
  }

  private static func diskNumber(_ fields: HTTPFields) throws(Failure) -> Int {
    guard let text = fields[diskField] else { return 0 }
    guard let number = Int(decimalDigits: text), MemberName.diskNumbers.contains(number) else {
      throw Failure(.badRequest, "\(diskField) is not the number of a disk")
    }
    return number
  }

  private static func layoutMark(_ fields: HTTPFields) throws(Failure) -> LayoutMark? {
    guard let text = fields[layoutField] else { return nil }
    let (bytes, clusterBytes) = (text.utf8.span, 32)
    guard bytes.count > clusterBytes, bytes[clusterBytes] == HTTPByte.space,
      (0..<clusterBytes).allSatisfy({ HTTPByte.hexadecimalValue(bytes[$0]) != nil }),
      let version = Int(decimalDigits: text.utf8.dropFirst(clusterBytes + 1)).map(UInt64.init)
    else { throw Failure(.badRequest, "\(layoutField) is not a cluster's name and a version") }
    return LayoutMark(
      cluster: String(decoding: [UInt8](copying: bytes, 0..<clusterBytes), as: UTF8.self), version: version)
  }

  package static func statedValueBytes(_ fields: HTTPFields) throws(Failure) -> Int? {
    guard let text = fields[valueBytesField] else { return nil }
    guard let byteCount = Int(decimalDigits: text) else {
      throw Failure(.badRequest, "\(valueBytesField) is not a number")
    }
    return byteCount
  }
}
