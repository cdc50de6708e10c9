import KVCore
import KVHTTP

/// What nodes add to HTTP when they speak to each other. docs/internals/peer-protocol.md specifies it.
package enum PeerProtocol {
  /// The relaying node's name; its presence marks a relayed request.
  package static let nodeField = "Kvnode-Relayed-By"
  /// The fingerprint of the relaying node's peer list.
  package static let fingerprintField = "Kvnode-Peers"
  /// The cluster that the relaying node belongs to, and the version of the layout that it uses.
  package static let layoutField = "Kvnode-Layout"
  /// The number of the disk that is asked, unless that is the data directory.
  package static let diskField = "Kvnode-Disk"
  /// The upload whose bytes are asked for: a member's number and a counter.
  package static let uploadField = "Kvnode-Upload"
  /// The length that a classic client stated for a value sent in chunks: the owner reserves space by it.
  package static let valueBytesField = "Kvnode-Value-Length"
  /// `yes` where the body of a PUT is the list of what the value is to be made of.
  package static let composeField = "Kvnode-Compose"
  /// When a value was first stored that a node takes into the cluster, in nanoseconds since 1970.
  package static let storedAtField = "Kvnode-Stored-At"
  /// How many bytes of room the owner must have to take a PUT.
  package static let roomField = "Kvnode-Room"
  /// What is known of a write that failed: `none` or `unknown`.
  package static let outcomeField = "Kvnode-Outcome"
  /// The `Failure.Code` of an error response.
  package static let errorCodeField = "Kvnode-Error"
  /// By which algorithm a value did not have the digest that was stated.
  package static let wrongDigestField = "Kvnode-Wrong-Digest"
  /// The most text that is taken over from another node's error.
  package static let errorTextBytesMax = 8192

  /// The head of a relayed request. A value always asks first (100-continue): the owner can refuse before the
  /// bytes move, and a connection that died in the pool is found out while the request can still be repeated.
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

  /// The fields that every question to another node carries.
  package static func fields(to peer: Peer, mark: RelayMark) -> HTTPFields {
    var fields: HTTPFields = ["Host": "\(peer.address)", nodeField: mark.node, fingerprintField: mark.fingerprint]
    if let layout = mark.layout { fields.append(layoutField, "\(layout.cluster) \(layout.version)") }
    if peer.diskNumber > 0 { fields.append(diskField, "\(peer.diskNumber)") }
    return fields
  }

  /// The head of a message, whose body follows: at once, or when it is asked for.
  package static func messageHead(
    to peer: Peer, mark: RelayMark, byteCount: Int, asksFirst: Bool = false
  ) -> HTTPRequestHead {
    var fields = fields(to: peer, mark: mark)
    fields.append("Content-Length", "\(byteCount)")
    if asksFirst { fields.append("Expect", "100-continue") }
    return HTTPRequestHead(
      method: "POST", target: HTTPTarget(key: [], query: Array("message".utf8)), fields: fields)
  }

  /// The mark of a message, or nil if a head is that of something else.
  static func messageMark(_ head: HTTPRequestHead, _ query: HTTPQuery) throws(Failure) -> RelayMark? {
    guard head.method == "POST", head.target.path == [HTTPByte.slash], query.parameters.map(\.name) == ["message"]
    else { return nil }
    guard let mark = try mark(head.fields) else {
      throw Failure(.badRequest, "MESSAGE: only nodes send messages, and say which they are")
    }
    return mark
  }

  /// What a client or another node says of a read's consistency.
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

  /// The number in a field of a PUT, if the field is there.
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
    appendWhatIsStored(request.options, to: &fields)
    if let roomBytes = request.options.roomBytes { fields.append(roomField, "\(roomBytes)") }
    fields.append("Expect", "100-continue")
  }

  static func appendWhatIsStored(_ options: RequestOptions, to fields: inout HTTPFields) {
    if let contentType = options.fields.contentType { fields.append("Content-Type", contentType) }
    options.fields.appendOthers(to: &fields)
    StatedDigest.append(options.digests, to: &fields)
    StatedDigest.append(wanted: options.wantedDigests, to: &fields)
    if let key = options.idempotencyKey { fields.append(IdempotencyKey.fieldName, key.field) }
    if let storedAt = options.storedAtNanoseconds { fields.append(storedAtField, "\(storedAt)") }
  }

  /// How a relayed value is framed between nodes. Never by the end of the stream: a relay that is killed must
  /// not make its owner take half a value for a whole one. And even one of no bytes has an end of its own, which is sent
  /// once the owner has agreed: until then nothing can have been stored, and the request may be repeated.
  package static func bodyFraming(_ request: ValueRequest) -> BodyFraming {
    switch request.body {
    case .length(let byteCount) where byteCount > 0 && request.staging?.needsChunks != true: request.body
    case .length, .none, .chunked, .untilEnd, .exactly: .chunked
    }
  }

  /// Whether the beginning of a head, which may be too long to be read, has the mark of a relaying node.
  package static func isMarked(_ head: ArraySlice<UInt8>) -> Bool {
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
