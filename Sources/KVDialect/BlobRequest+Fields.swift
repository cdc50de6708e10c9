import KVCore
import KVHTTP

/// The encoding of peer operations in header fields, which docs/internals/peer-protocol.md specifies.
extension PeerOperation {
  /// Returns nil if the fields specify no peer operation.
  init?(_ fields: HTTPFields, of request: ValueRequest) throws(Failure) {
    let compose = request.operation == .put ? fields[PeerProtocol.composeField] : nil
    guard compose ?? "yes" == "yes" else {
      throw Failure(HTTPSyntaxError.bad("\(PeerProtocol.composeField): expected yes"))
    }
    if let blob = try BlobRequest(fields, of: request, isComposed: compose != nil) {
      self = .blob(blob)
    } else {
      guard compose != nil else { return nil }
      self = .compose
    }
  }

  func append(to fields: inout HTTPFields) {
    if case .blob(let blob) = self { blob.append(to: &fields) }
    if isComposed { fields.append(PeerProtocol.composeField, "yes") }
  }
}

extension BlobRequest {
  private static let verifyField = "Kvnode-Verify"
  private static let digestsField = "Kvnode-Digests"
  private static let followField = "Kvnode-Follow"
  private static let chainField = "Kvnode-Chain"

  /// Returns nil if the request is about its key's value rather than a blob.
  fileprivate init?(_ fields: HTTPFields, of request: ValueRequest, isComposed: Bool) throws(Failure) {
    guard let text = fields[PeerProtocol.uploadField] else { return nil }
    guard request.relayMark != nil, let id = BlobID(text) else {
      throw Failure(.badRequest, "\(request.subject): \(PeerProtocol.uploadField) is for nodes that move a value")
    }
    switch request.operation {
    case .get:
      let offset: Int?
      do throws(HTTPSyntaxError) { offset = try PeerProtocol.number(Self.followField, fields) } catch {
        throw Failure(error)
      }
      self.init(offset.map { .follow(from: $0) } ?? .read, id)
    case .head: self.init(fields[Self.verifyField] == "yes" ? .verify : .read, id)
    case .delete: self.init(.discard, id)
    case .put where isComposed: self.init(.compose, id)
    case .put:
      var staging = Staging()
      staging.hasDigestTrailer = fields[Self.digestsField] == "trailer"
      staging.isChained = fields[Self.chainField] == "yes"
      self.init(.stage(staging), id)
    }
  }

  fileprivate func append(to fields: inout HTTPFields) {
    fields.append(PeerProtocol.uploadField, id.text)
    switch action {
    case .read, .discard, .compose: break
    case .follow(let offset): fields.append(Self.followField, "\(offset)")
    case .verify: fields.append(Self.verifyField, "yes")
    case .stage(let staging):
      if staging.hasDigestTrailer { fields.append(Self.digestsField, "trailer") }
      if staging.isChained { fields.append(Self.chainField, "yes") }
    }
  }
}

extension BlobRequest.Staging {
  /// Whether the body must be chunked, because it contains more than the blob's bytes.
  var needsChunks: Bool { hasDigestTrailer || isChained }
}
