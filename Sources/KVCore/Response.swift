import KVHTTP

/// What a request came to, before a dialect puts it into bytes. It is passed through many hands, each of which would hold all
/// of it.
package indirect enum Response: Equatable, Sendable {
  /// The value is durable on its owner; `created` tells whether the key had none before, and `digests` those that were
  /// wanted, as a field says them. `version` is there if the key keeps versions.
  case stored(Key, checksum: ValueChecksum?, created: Bool?, digests: String? = nil, version: VersionRecord? = nil)
  /// The value's bytes, or the part asked for, follow, unless only the head was asked for.
  case value(ValueHead)
  /// The client has the value already.
  case notModified(ValueHead)
  /// The value has so many bytes, and none where the client wants some.
  case rangeNotSatisfiable(byteCount: Int)
  /// The key has no value any more; `existed` tells whether it had one.
  case deleted(Key, existed: Bool, marker: VersionRecord? = nil)
  /// A whole JSON text about the cluster rather than a key.
  case json([UInt8])
  /// What only nodes tell each other.
  case message([UInt8])
  /// A text for people and programs about the node rather than a key.
  case text(String)
  /// A document for a browser, and the fields that say what it may do there.
  case document([UInt8], HTTPFields)
  /// Which methods there are.
  case methods
  /// An answer that a gateway has put into HTTP itself, less the fields that all answers have.
  case written(HTTPResponseHead, [UInt8])
  /// Nothing was done, or not all of it.
  case failure(Failure)

  /// The version that a write has made.
  package var writtenVersion: VersionRecord? {
    switch self {
    case .stored(_, _, _, _, let version), .deleted(_, _, let version): version
    default: nil
    }
  }
}

/// What is told of a value ahead of its bytes.
package struct ValueHead: Equatable, Sendable {
  /// How many bytes the whole value has.
  package let byteCount: Int
  /// The part of it that is sent, or nil for all.
  package var range: Range<Int>?
  /// The value's checksum, where it was recorded.
  package let checksum: ValueChecksum?
  /// When it was committed.
  package let modifiedAt: HTTPDate
  /// What is kept beside it.
  package let fields: ValueFields
  /// Its version: with which upload it came. Only nodes are told.
  package var upload: VersionID?
  /// Nil unless its key keeps versions.
  package var versionRecord: VersionRecord? {
    get { boxedRecord?.value }
    set { boxedRecord = newValue.map(Boxed.init) }
  }
  private var boxedRecord: Boxed<VersionRecord>?
  /// What it was answered from: `any` where too few of the owners could be asked whether it is still the value.
  package var consistency = ReadConsistency.majority
  /// What all answers with the value tell of it, put together before by `prepare`.
  private(set) var prepared: HTTPFields?

  /// The head of a value.
  package init(byteCount: Int, checksum: ValueChecksum?, modifiedAt: HTTPDate, fields: ValueFields = ValueFields()) {
    self.byteCount = byteCount
    self.checksum = checksum
    self.modifiedAt = modifiedAt
    self.fields = fields
  }

  /// The offsets of what is sent.
  package var offsets: Range<Int> { range ?? 0..<byteCount }

  /// What conditions are compared with.
  package var state: ValueState { ValueState(checksum: checksum, modifiedAt: modifiedAt, version: upload) }

  /// Puts together what all answers tell, for a value that many are expected to read.
  package mutating func prepare(now: HTTPDate) { if modifiedAt <= now { prepared = description(now: now) } }

  /// The fields that tell of the value, whatever part of it is sent.
  package func description(now: HTTPDate) -> HTTPFields {
    if let prepared, consistency == .majority { return prepared }
    var description = HTTPFields()
    fields.appendForReader(to: &description)
    appendVersion(now: now, to: &description)
    description.append("Accept-Ranges", "bytes")
    return description
  }

  /// Adds what tells versions of the value apart. Last-Modified is never after Date, though another node's clock may be ahead
  /// (RFC 9110 section 8.8.2.1). A node is told the stored time: if this clock is behind, the value would seem to have expired.
  package func appendVersion(now: HTTPDate, to fields: inout HTTPFields) {
    let modifiedAt = upload == nil ? min(modifiedAt, now) : modifiedAt
    fields.append("Last-Modified", bytesMax: HTTPDate.byteCount) { modifiedAt.write(to: &$0) }
    if consistency == .any {
      fields.append(ReadConsistency.fieldName, consistency.rawValue)
      fields.append("Age", "\(max(0, now.secondsSince1970 - modifiedAt.secondsSince1970))")
    }
    checksum?.appendEntityTag(to: &fields)
    versionRecord?.append(to: &fields)
  }

  /// The same with the tag by which clients of S3 know it.
  package var stateWithTags: ValueState {
    var state = state
    state.otherTag = fields.s3Tag
    return state
  }
}

/// What a GET or HEAD of a value that is there comes to.
package enum ReadOutcome {
  /// The response by the request's conditions and range (RFC 9110 sections 13.2.2 and 14.2).
  package static func response(to request: ValueRequest, _ head: ValueHead, now: HTTPDate) -> Response {
    // They are about the whole value, for which the node that was asked needs all of the list.
    head.isPartList ? .value(head) : response(to: request, plain: head, now: now)
  }

  /// The same for a value that is known to be no list of parts, whatever its label.
  package static func response(to request: ValueRequest, plain head: ValueHead, now: HTTPDate) -> Response {
    let state = request.preconditions.isEmpty ? head.state : head.stateWithTags
    switch request.preconditions.evaluate(state, for: request.operation) {
    case .notModified: return .notModified(head)
    case .failed:
      return .failure(
        Failure(.preconditionFailed, "\(request.operation.rawValue) \(request.key): the precondition does not hold"))
    case .proceed: break
    }
    // Of no bytes no part can be asked for, and all of them are the answer.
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
