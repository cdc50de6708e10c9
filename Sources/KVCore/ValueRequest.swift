import KVHTTP

/// What a client or another node asks of this one about a key, in whatever dialect it was said.
package struct ValueRequest: Equatable, Sendable {
  /// What is asked.
  package let operation: Operation
  /// About which key.
  package let key: Key
  /// Where the request's body ends; `.none` for all but PUT.
  package var body = BodyFraming.none
  /// How many bytes the value is meant to have, where that was said. A classic PUT may say so and is still
  /// ended by the end of the stream.
  package var valueBytes: Int?
  /// Under which conditions the request is to be carried out.
  package var preconditions = Preconditions()
  /// What a read may be answered from, where that was said.
  package var consistency: ReadConsistency?
  /// Set when another node relayed the request.
  package var relayed: RelayMark?
  /// The options that most requests do without.
  private var stated: Stated?

  /// All that was said besides. It lies apart, since every request is passed from hand to hand, and each would hold all of it.
  private indirect enum Stated: Equatable, Sendable {
    case options(RequestOptions)
  }

  /// What was said besides of how to carry the request out, and of the value to be stored.
  package var options: RequestOptions {
    get { if case .options(let options)? = stated { options } else { RequestOptions() } }
    set { stated = newValue == RequestOptions() ? nil : .options(newValue) }
  }

  /// How many bytes are to be stored, where that is known before they come.
  package var storedBytes: Int? { options.isComposed ? nil : valueBytes }

  /// Whether it repeats a write of another store.
  package var isOfFollower: Bool { options.versionTerms.original != nil }

  /// The request in words, for errors: `GET mykey`.
  package var subject: String { "\(operation.rawValue) \(key)" }

  /// A request without any of its options.
  package init(_ operation: Operation, _ key: Key) {
    self.operation = operation
    self.key = key
  }
}

/// What few requests about values say.
package struct RequestOptions: Equatable, Sendable {
  /// Nil if the request means what it would mean from a client.
  package var peerOperation: PeerOperation?
  /// What is to be kept beside a value that is stored.
  package var fields = ValueFields()
  /// The digests that a value to be stored must have, as the client's fields say it.
  package var digests: [StatedDigest] = []
  /// By which algorithms digests of a value to be stored are computed and kept.
  package var wantedDigests: [StatedDigest.Algorithm] = []
  /// By what a value that is stored is recognised when it comes once more.
  package var idempotencyKey: IdempotencyKey?
  /// The Range field as it was sent.
  package var range: String?
  /// When the value was first stored, in nanoseconds since 1970; nil if that is now. Only nodes and followers say it.
  package var storedAtNanoseconds: Int64?
  /// How much room the owners must have, if that is more than the length or the length is not known. None of it is reserved.
  package var roomBytes: Int?
  /// Whether the node reads for itself: no cache answers, and the answer names the value's version.
  package var isInternal = false
  /// What a write says about versions.
  package var versionTerms = VersionTerms()
  /// Whether the client counts on a lock for the new version. It stays at the node that was asked.
  package var expectsLock = false

  /// None of them.
  package init() {}
}

/// What a client may ask for about one key.
package enum Operation: String, Sendable, CaseIterable {
  case put = "PUT"
  case get = "GET"
  /// What GET would answer, without the value.
  case head = "HEAD"
  case delete = "DEL"

  /// Whether it leaves everything as it is.
  package var isRead: Bool { self == .get || self == .head }

  /// The operation's method in HTTP.
  package var method: String { self == .delete ? "DELETE" : rawValue }

  /// The operation of a method, or nil for one that kvnode does not have.
  package init?(method: String) {
    guard let operation = Self.allCases.first(where: { $0.method == method }) else { return nil }
    self = operation
  }
}

/// What a read may be answered from, where a key has several owners.
package enum ReadConsistency: String, Sendable, WordSetting {
  /// What most of the owners agree on: nothing that was shown or acknowledged is ever taken back.
  case majority
  /// That too, and while too few of the owners can be asked, whatever one of them has, which may be out of date.
  case any

  /// The field that says what a read may be answered from, and what it was answered from where too few owners could be asked.
  package static let fieldName = "Kvnode-Consistency"
}

/// What a node says of itself when it relays a request: by it the owner finds out disagreements and loops.
/// Each request holds it, so it is shared.
package final class RelayMark: Equatable, Sendable {
  /// The relaying node's name.
  package let node: String
  /// The fingerprint of the peer list that the relaying node uses.
  package let fingerprint: String

  /// The layout that the relaying node uses, once there is one.
  package let layout: LayoutMark?
  /// Which disk of the receiving host is meant.
  package let diskNumber: Int

  /// A mark to be sent or as received.
  package init(node: String, fingerprint: String, layout: LayoutMark? = nil, diskNumber: Int = 0) {
    self.diskNumber = diskNumber
    self.node = node
    self.fingerprint = fingerprint
    self.layout = layout
  }

  /// Whether both say the same.
  package static func == (one: RelayMark, other: RelayMark) -> Bool {
    (one.node, one.fingerprint, one.layout, one.diskNumber) == (
      other.node, other.fingerprint, other.layout, other.diskNumber
    )
  }
}

/// Which layout a node uses.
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
package struct ValueSize {
  private let key: Key
  private let stated: Int?
  private let bytesMax: Int

  package init(of request: ValueRequest, limits: Limits) {
    (key, stated) = (request.key, request.storedBytes)
    bytesMax = limits.valueBytesMax ?? .max
  }

  /// Before the first byte.
  package func checkStated() throws(Failure) {
    if let stated { try check(stated) }
  }

  /// After so many bytes.
  package func check(_ byteCount: Int) throws(Failure) {
    guard byteCount <= bytesMax else {
      throw Failure(
        .tooLarge, "PUT \(key): the value has more than \(Counted(bytesMax, "byte")) (MaxValueSize=)")
    }
    if let stated, byteCount > stated {
      throw Failure(.badRequest, "PUT \(key): more than the stated \(Counted(stated, "byte")) arrived")
    }
  }

  /// After the last byte.
  package func checkComplete(_ byteCount: Int) throws(Failure) {
    if let stated, byteCount != stated {
      throw Failure(
        .badRequest, "PUT \(key): only \(byteCount) of the stated \(Counted(stated, "byte")) arrived")
    }
  }
}
