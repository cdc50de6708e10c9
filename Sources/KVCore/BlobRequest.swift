/// What one node asks of another about a blob: the bytes of one write, whether they are staged or accepted. No owner votes on it.
package struct BlobRequest: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    case read
    /// Reads from an offset to the end, also while the blob is still arriving.
    case follow(from: Int)
    /// A reader has received wrong bytes, so the copy is to be checked.
    case verify
    case stage(Staging)
    /// Stages a blob that is made of the values that the body lists.
    case compose
    case discard
  }

  /// How the bytes of a blob arrive.
  package struct Staging: Equatable, Sendable {
    /// Whether the sender computes the wanted digests, and sends them after the bytes.
    package var hasDigestTrailer = false
    /// Whether the body begins with `ChainOrder`s, and other owners may follow this copy.
    package var isChained = false

    package init() {}
  }

  package let id: VersionID
  package let action: Action

  package init(_ action: Action, _ id: VersionID) { (self.action, self.id) = (action, id) }
}

extension ValueRequest {
  /// A request about a blob of that key.
  package init(_ action: BlobRequest.Action, blob id: VersionID, of key: Key) {
    switch action {
    case .read, .follow: self.init(.get, key)
    case .verify: self.init(.head, key)
    case .stage, .compose: self.init(.put, key)
    case .discard: self.init(.delete, key)
    }
    options.peerOperation = .blob(BlobRequest(action, id))
  }

  /// Nil unless another node brings a blob.
  package var staging: BlobRequest.Staging? {
    if case .stage(let staging)? = options.blob?.action { staging } else { nil }
  }
}
