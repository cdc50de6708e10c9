/// A request from one node to another about a blob, which is the bytes of one write, whether staged or accepted. The
/// owners do not vote on such a request.
package struct BlobRequest: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    case read
    /// Reads from an offset to the end, also while the blob is still arriving.
    case follow(from: Int)
    /// Requests verification of the copy, because a reader has received wrong bytes from it.
    case verify
    case stage(Staging)
    /// Stages a blob that is made of the values that the body lists.
    case compose
    case discard
  }

  /// Options that describe how the bytes of a staged blob arrive.
  package struct Staging: Equatable, Sendable {
    /// Whether the sender computes the wanted digests, and sends them after the bytes.
    package var hasDigestTrailer = false
    /// Whether the body begins with `ChainCommand`s, and other owners may follow this copy.
    package var isChained = false

    package init() {}
  }

  package let id: BlobID
  package let action: Action

  package init(_ action: Action, _ id: BlobID) { (self.action, self.id) = (action, id) }
}

extension ValueRequest {
  /// Creates a request about a blob of `key`.
  package init(_ action: BlobRequest.Action, blob id: BlobID, of key: Key) {
    switch action {
    case .read, .follow: self.init(.get, key)
    case .verify: self.init(.head, key)
    case .stage, .compose: self.init(.put, key)
    case .discard: self.init(.delete, key)
    }
    options.peerOperation = .blob(BlobRequest(action, id))
  }

  /// The staging options if this request stages a blob for another node, otherwise nil.
  package var staging: BlobRequest.Staging? {
    if case .stage(let staging)? = options.blob?.action { staging } else { nil }
  }
}
