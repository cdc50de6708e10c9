/// A request about a resumable upload (draft-ietf-httpbis-resumable-upload). docs/http.md specifies it.
package struct ResumableRequest: Equatable, Sendable {
  /// What is asked.
  package enum Action: Equatable, Sendable {
    /// Begin an upload that comes to this PUT. The content is the value's first bytes.
    case create(ValueRequest)
    case tellOffset(UploadHandle)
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

  /// The versions of the draft that are served.
  package static let interopVersions = 5...10
  /// The parameter of the query that names an upload.
  package static let parameter = "upload"

  package let key: Key
  package let action: Action
  /// Whether the content ends the value.
  package var isLast = false
  /// The length of the content, unless it comes in chunks.
  package var contentBytes: Int?
  /// The length of the whole value, if the request says it.
  package var valueBytes: Int?
  /// The client's version of the draft, if it is served. Only such clients expect interim answers.
  package var interopVersion: Int?
  /// Whether the content is one whole part, sent beside others and in any order.
  package var isWholePart = false
  /// The client's word for the checksum of a value that was sent so, since no node has seen all its bytes.
  package var checksum: ValueChecksum?
  /// Whether the client may store only under a key without a value.
  package var onlyCreates = false
  /// The name of the client's token. An upload belongs to the token that began it.
  package var tokenName: String?

  package init(_ action: Action, of key: Key) { (self.action, self.key) = (action, key) }

  /// Whether the client speaks version 5 or 6 (drafts 03 to 05). Their answers differ, and clients such as tus-js-client take an upload
  /// that has reached its length for complete.
  package var isEarlyVersion: Bool { interopVersion ?? .max <= 6 }

  /// What it is counted and logged as.
  package var operation: Operation {
    switch action {
    case .create, .append: .put
    case .tellOffset: .head
    case .cancel: .delete
    }
  }

  /// The request in words, for errors. All of them serve one PUT.
  package var subject: String { "PUT \(key)" }
}
