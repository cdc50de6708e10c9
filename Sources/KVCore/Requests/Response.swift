import KVHTTP

/// The result of a request, before a dialect encodes it. The enum is indirect because it is passed through many
/// functions, each of which would otherwise hold a full copy.
package indirect enum Response: Equatable, Sendable {
  /// The value is durable on its owner. `created` is true if the key had no value before. `digests` has the requested
  /// digests as a field value. `version` is set if the key is versioned.
  case stored(Key, checksum: ValueChecksum?, created: Bool?, digests: String? = nil, version: VersionRecord? = nil)
  /// The value's bytes, or the requested range, follow unless only the head was requested.
  case value(ValueHead)
  /// The client has the value already.
  case notModified(ValueHead)
  /// The requested range is outside the value, whose length is `byteCount`.
  case rangeNotSatisfiable(byteCount: Int)
  /// The key no longer has a value. `existed` is true if it had one.
  case deleted(Key, existed: Bool, marker: VersionRecord? = nil)
  /// A whole JSON text about the cluster rather than a key.
  case json([UInt8])
  /// The response to a message between nodes.
  case message([UInt8])
  /// A text for people and programs about the node rather than a key.
  case text(String)
  /// A document for a browser, with the header fields that set its security policy.
  case document([UInt8], HTTPFields)
  /// The list of allowed HTTP methods.
  case methods
  /// A response that a gateway has already encoded as HTTP, without the fields that all responses have.
  case written(HTTPResponseHead, [UInt8])
  /// The request failed, entirely or in part.
  case failure(Failure)

  /// The version that a write has made.
  package var writtenVersion: VersionRecord? {
    switch self {
    case .stored(_, _, _, _, let version), .deleted(_, _, let version): version
    default: nil
    }
  }
}

/// The metadata of a value, which is sent before its bytes.
package struct ValueHead: Equatable, Sendable {
  /// How many bytes the whole value has.
  package let byteCount: Int
  /// The range that is sent, or nil for the whole value.
  package var range: Range<Int>?
  /// The value's checksum, where it was recorded.
  package let checksum: ValueChecksum?
  /// When the value was committed.
  package let modifiedAt: HTTPDate
  /// The header fields that are stored with the value.
  package let fields: ValueFields
  /// The ID of the upload that stored the value. It is sent only to other nodes.
  package var blob: BlobID?
  /// Nil unless the key is versioned.
  package var versionRecord: VersionRecord? {
    get { boxedRecord?.value }
    set { boxedRecord = newValue.map(Boxed.init) }
  }
  private var boxedRecord: Boxed<VersionRecord>?
  /// The consistency of the read: `any` if too few owners could be asked whether the value is still current.
  package var consistency = ReadConsistency.majority
  /// The header fields common to all responses for this value, if `cacheHeaderFields` has cached them.
  private(set) var prepared: HTTPFields?

  package init(byteCount: Int, checksum: ValueChecksum?, modifiedAt: HTTPDate, fields: ValueFields = ValueFields()) {
    self.byteCount = byteCount
    self.checksum = checksum
    self.modifiedAt = modifiedAt
    self.fields = fields
  }

  /// The offsets of the bytes that are sent.
  package var offsets: Range<Int> { range ?? 0..<byteCount }

  /// The state against which preconditions are evaluated.
  package var state: ValueState { ValueState(checksum: checksum, modifiedAt: modifiedAt, version: blob) }

  /// Caches the header fields common to all responses, for a value that is expected to be read often.
  package mutating func cacheHeaderFields(now: HTTPDate) { if modifiedAt <= now { prepared = description(now: now) } }

  /// Returns the header fields that describe the value, regardless of the range that is sent.
  package func description(now: HTTPDate) -> HTTPFields {
    if let prepared, consistency == .majority { return prepared }
    var description = HTTPFields()
    fields.appendForReader(to: &description)
    appendVersion(now: now, to: &description)
    description.append("Accept-Ranges", "bytes")
    return description
  }

  /// Appends the fields that distinguish versions of the value. For clients, Last-Modified is never after Date, even if
  /// another node's clock is ahead (RFC 9110 section 8.8.2.1). Nodes receive the stored time, because the value could
  /// otherwise appear to have expired if this node's clock is behind.
  package func appendVersion(now: HTTPDate, to fields: inout HTTPFields) {
    let modifiedAt = blob == nil ? min(modifiedAt, now) : modifiedAt
    fields.append("Last-Modified", bytesMax: HTTPDate.byteCount) { modifiedAt.write(to: &$0) }
    if consistency == .any {
      fields.append(ReadConsistency.fieldName, consistency.rawValue)
      fields.append("Age", "\(max(0, now.secondsSince1970 - modifiedAt.secondsSince1970))")
    }
    checksum?.appendEntityTag(to: &fields)
    versionRecord?.append(to: &fields)
  }

  /// `state` with the value's S3 entity tag added.
  package var stateWithTags: ValueState {
    var state = state
    state.alternateEntityTag = fields.s3Tag
    return state
  }
}

/// Determines the response to a GET or HEAD of an existing value.
package enum ReadOutcome {
  /// Returns the response that the request's conditions and range call for (RFC 9110 sections 13.2.2 and 14.2).
  package static func response(to request: ValueRequest, _ head: ValueHead, now: HTTPDate) -> Response {
    // Conditions and ranges apply to the whole value, so the node that serves the client needs the entire part list.
    head.isPartList ? .value(head) : response(to: request, plain: head, now: now)
  }

  /// Returns the response for a value that is known not to be a part list, regardless of its label.
  package static func response(to request: ValueRequest, plain head: ValueHead, now: HTTPDate) -> Response {
    let state = request.preconditions.isEmpty ? head.state : head.stateWithTags
    switch request.preconditions.evaluate(state, for: request.operation) {
    case .notModified: return .notModified(head)
    case .failed:
      return .failure(
        Failure(.preconditionFailed, "\(request.operation.rawValue) \(request.key): the precondition does not hold"))
    case .proceed: break
    }
    // An empty value has no ranges, so it is always returned whole.
    guard head.byteCount > 0, let range = request.options.range.flatMap({ ByteRange(parsing: $0) }),
      request.preconditions.permitsRange(of: state, now: now)
    else { return .value(head) }
    guard let offsets = range.offsets(byteCount: head.byteCount) else {
      return .rangeNotSatisfiable(byteCount: head.byteCount)
    }
    var part = head
    part.range = offsets
    return .value(part)
  }
}
