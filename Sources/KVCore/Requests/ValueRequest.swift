import KVHTTP

/// A request from a client or another node to read, write or delete one key, independent of the dialect in which it
/// arrived.
package struct ValueRequest: Equatable, Sendable {
  package let operation: Operation
  package let key: Key
  /// How the end of the request's body is determined; `.none` except for PUT.
  package var body = BodyFraming.none
  /// The length of the value, if the request states it. A classic PUT may state a length and still be ended by the end
  /// of the stream.
  package var valueBytes: Int?
  package var preconditions = Preconditions()
  /// The consistency that a read requires, if the request states one.
  package var consistency: ReadConsistency?
  /// Set when another node relayed the request.
  package var relayMark: RelayMark?
  /// The storage of `options`; nil for most requests, which have none.
  private var optionsStorage: Stated?

  /// Boxes the options, which keeps requests small. Every request is passed through many functions, each of which holds
  /// a copy.
  private indirect enum Stated: Equatable, Sendable {
    case options(RequestOptions)
  }

  /// Less common options for carrying out the request, and the metadata of the value to be stored.
  package var options: RequestOptions {
    get { if case .options(let options)? = optionsStorage { options } else { RequestOptions() } }
    set { optionsStorage = newValue == RequestOptions() ? nil : .options(newValue) }
  }

  /// The number of bytes to be stored, if that is known before they arrive.
  package var storedBytes: Int? { options.isComposed ? nil : valueBytes }

  /// Whether the request is a follower's copy of a write in another store.
  package var isFromFollower: Bool { options.versionTerms.sourceMetadata != nil }

  /// Describes the request in error messages: `GET mykey`.
  package var subject: String { "\(operation.rawValue) \(key)" }

  /// A request without any of its options.
  package init(_ operation: Operation, _ key: Key) {
    self.operation = operation
    self.key = key
  }
}

/// The options of a `ValueRequest` that most requests do not use.
package struct RequestOptions: Equatable, Sendable {
  /// The node-only operation, or nil if the request has the same meaning as a client's.
  package var peerOperation: PeerOperation?
  /// The header fields to store with the value.
  package var fields = ValueFields()
  /// The digests that the client stated, which the value must match.
  package var digests: [StatedDigest] = []
  /// The algorithms whose digests are computed and stored with the value.
  package var wantedDigests: [StatedDigest.Algorithm] = []
  /// Identifies the write, so that a retry is recognised.
  package var idempotencyKey: IdempotencyKey?
  /// The Range field as it was sent.
  package var range: String?
  /// When the value was first stored, in nanoseconds since 1970; nil to use the current time. Only nodes and followers
  /// may set it.
  package var storedAtNanoseconds: Int64?
  /// The free space that the owners must have, if that exceeds the value's length or the length is unknown. The space
  /// is not reserved.
  package var requiredFreeBytes: Int?
  /// Whether the node reads for its own purposes. Such a read bypasses the cache, and its response identifies the
  /// value's version.
  package var isInternal = false
  /// The versioning options of a write.
  package var versionTerms = VersioningOptions()
  /// Whether the client expects the new version to be locked. Not relayed to other nodes.
  package var expectsLock = false

  package init() {}
}

/// An operation that a client can request on one key.
package enum Operation: String, Sendable, CaseIterable {
  case put = "PUT"
  case get = "GET"
  /// Like GET, but without the value's bytes.
  case head = "HEAD"
  case delete = "DEL"

  /// Whether the operation changes nothing.
  package var isRead: Bool { self == .get || self == .head }

  /// The operation's method in HTTP.
  package var method: String { self == .delete ? "DELETE" : rawValue }

  /// Creates the operation for an HTTP method. Returns nil for an unsupported method.
  package init?(method: String) {
    guard let operation = Self.allCases.first(where: { $0.method == method }) else { return nil }
    self = operation
  }
}

/// The consistency of a read of a key with several owners.
package enum ReadConsistency: String, Sendable, WordSetting {
  /// Reads the value on which a majority of the owners agrees. Nothing that was read or acknowledged is ever rolled
  /// back.
  case majority
  /// Like `majority`, but if too few owners are reachable, reads any one owner's copy, which may be stale.
  case any

  /// The header field in which a request states its consistency, and in which a response reports that it had no quorum.
  package static let fieldName = "Kvnode-Consistency"
}

/// Identifies the node that relays a request, so that the owner can detect configuration mismatches and relay loops. It
/// is a class so that all requests can share one instance.
package final class RelayMark: Equatable, Sendable {
  /// The relaying node's name.
  package let node: String
  /// The fingerprint of the peer list that the relaying node uses.
  package let fingerprint: String

  /// The layout that the relaying node uses, once there is one.
  package let layout: LayoutMark?
  /// The number of the receiving host's disk that the request is for.
  package let diskNumber: Int

  package init(node: String, fingerprint: String, layout: LayoutMark? = nil, diskNumber: Int = 0) {
    self.diskNumber = diskNumber
    self.node = node
    self.fingerprint = fingerprint
    self.layout = layout
  }

  package static func == (one: RelayMark, other: RelayMark) -> Bool {
    (one.node, one.fingerprint, one.layout, one.diskNumber) == (
      other.node, other.fingerprint, other.layout, other.diskNumber
    )
  }
}

/// Identifies the layout that a node uses.
package struct LayoutMark: Equatable, Sendable {
  /// The cluster's name, 32 hex digits.
  package let cluster: String
  /// The layout's version.
  package let version: UInt64

  package init(cluster: String, version: UInt64) {
    self.cluster = cluster
    self.version = version
  }
}

/// Checks a value's size as it comes, against what the client stated and what the node allows.
package struct ValueSizeCheck {
  private let key: Key
  private let declaredBytes: Int?
  private let bytesMax: Int

  package init(of request: ValueRequest, limits: Limits) {
    (key, declaredBytes) = (request.key, request.storedBytes)
    bytesMax = limits.valueBytesMax ?? .max
  }

  /// Checks the stated length against the limit. Call this before reading the body.
  package func checkDeclaredSize() throws(Failure) {
    if let declaredBytes { try check(declaredBytes) }
  }

  /// Throws if the bytes received so far exceed the limit or the stated length.
  package func check(_ byteCount: Int) throws(Failure) {
    guard byteCount <= bytesMax else {
      throw Failure(
        .tooLarge, "PUT \(key): the value has more than \(Counted(bytesMax, "byte")) (MaxValueSize=)")
    }
    if let declaredBytes, byteCount > declaredBytes {
      throw Failure(.badRequest, "PUT \(key): more than the stated \(Counted(declaredBytes, "byte")) arrived")
    }
  }

  /// Throws if the length of the complete body differs from the stated length.
  package func checkComplete(_ byteCount: Int) throws(Failure) {
    if let declaredBytes, byteCount != declaredBytes {
      throw Failure(
        .badRequest, "PUT \(key): only \(byteCount) of the stated \(Counted(declaredBytes, "byte")) arrived")
    }
  }
}
