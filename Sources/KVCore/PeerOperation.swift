/// What only nodes ask, in the form of a request about a key. It is decoded once.
package enum PeerOperation: Equatable, Sendable {
  /// Stores a value that is made of the values that the body lists.
  case compose
  case blob(BlobRequest)

  /// Whether the body is no value, but the list of what one is to be made of.
  package var isComposed: Bool { if case .blob(let blob) = self { blob.action == .compose } else { true } }
}

extension RequestOptions {
  /// Nil unless another node asks about the bytes of one write, and not about the key.
  package var blob: BlobRequest? { if case .blob(let blob)? = peerOperation { blob } else { nil } }

  package var isComposed: Bool { peerOperation?.isComposed == true }
}
