/// A request about a resumable upload (draft-ietf-httpbis-resumable-upload). docs/http.md specifies it.
package struct ResumableRequest: Equatable, Sendable {
  /// The requested step of the upload.
  package enum Action: Equatable, Sendable {
    /// Begins an upload that will be completed as the given PUT. The content is the value's first bytes.
    case create(ValueRequest)
    case getOffset(UploadHandle)
    case append(UploadHandle, offset: Int)
    case cancel(UploadHandle)
  }

  /// The names of the draft's fields, and of kvnode's own.
  package enum Field {
    package static let complete = "Upload-Complete"
    package static let offset = "Upload-Offset"
    package static let length = "Upload-Length"
    package static let limit = "Upload-Limit"
    package static let interopVersion = "Upload-Draft-Interop-Version"
    package static let partBytes = "Kvnode-Part-Size"
    package static let wholePart = "Kvnode-Whole-Part"
    package static let checksum = "Kvnode-Checksum"
  }

  /// The supported interop versions of the draft.
  package static let interopVersions = 5...10
  /// The parameter of the query that names an upload.
  package static let parameter = "upload"

  package let key: Key
  package let action: Action
  /// Whether the content ends the value.
  package var isLast = false
  /// The length of the content, unless it comes in chunks.
  package var contentBytes: Int?
  /// The length of the whole value, if the request states it.
  package var valueBytes: Int?
  /// The client's interop version, if it is supported. Only such clients expect interim responses.
  package var interopVersion: Int?
  /// Whether the content is one whole part. Such parts may be sent in parallel and in any order.
  package var isWholePart = false
  /// The client's checksum of a value that was sent as whole parts. It is trusted, because no node has seen all the
  /// bytes.
  package var checksum: ValueChecksum?
  /// Whether the client may store only under a key without a value.
  package var onlyCreates = false
  /// The name of the client's access key. An upload belongs to the access key that began it.
  package var tokenName: String?

  package init(_ action: Action, of key: Key) { (self.action, self.key) = (action, key) }

  /// Whether the client speaks version 5 or 6 (drafts 03 to 05). The responses differ in those versions, and clients
  /// such as tus-js-client consider an upload complete once it has reached its length.
  package var usesEarlyDraft: Bool { interopVersion ?? .max <= 6 }

  /// The operation under which the request is counted and logged.
  package var operation: Operation {
    switch action {
    case .create, .append: .put
    case .getOffset: .head
    case .cancel: .delete
    }
  }

  /// Describes the request in error messages. All steps of an upload are described as its PUT.
  package var subject: String { "PUT \(key)" }
}
