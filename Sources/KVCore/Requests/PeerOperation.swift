/// An operation that only nodes may request, although it is sent as a request about a key. It is decoded only once.
package enum PeerOperation: Equatable, Sendable {
  /// Stores a value that is made of the values that the body lists.
  case compose
  case blob(BlobRequest)

  /// Whether the body is a `Composition` rather than the value's bytes.
  package var isComposed: Bool { if case .blob(let blob) = self { blob.action == .compose } else { true } }
}

extension RequestOptions {
  /// The blob request, if another node asks about the bytes of one write rather than about the key.
  package var blob: BlobRequest? { if case .blob(let blob)? = peerOperation { blob } else { nil } }

  package var isComposed: Bool { peerOperation?.isComposed == true }
}
