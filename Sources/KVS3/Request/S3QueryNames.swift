import KVCore
import KVHTTP

/// The names that a query may have with one method and one kind of target.
///
/// S3 distinguishes most operations by the query alone. If a name were ignored, `PUT /bucket/key?cors` would
/// overwrite the object and `DELETE /bucket/key?policy` would delete it.
struct S3QueryNames {
  /// The kind of resource that a request's host and path address.
  enum Target: String, CaseIterable {
    case service = "the list of buckets"
    case bucket = "a bucket"
    case object = "an object"
  }

  /// Sub-resources that kvnode does not implement, with any method.
  static let unimplementedBucketSubresources = [
    "abac", "analytics", "default-storage-class", "intelligent-tiering", "inventory", "metadataAnnotationTable",
    "metadataConfiguration", "metadataInventoryTable", "metadataJournalTable", "metadataTable", "metrics", "session",
  ]
  static let unimplementedObjectSubresources = [
    "annotation", "encryption", "part", "renameObject", "restore", "select", "torrent",
  ]

  private let method: String
  private let target: Target

  init(_ method: String, _ target: Target) { (self.method, self.target) = (method, target) }

  private static let unimplementedSubresourceOptions = [
    "annotation-prefix", "annotationName", "max-annotation-results", "max-directory-buckets", "select-type",
  ]

  /// Every name that means something to S3 or to kvnode's plain HTTP.
  private static let known: Set<String> = {
    var names = Set(
      unimplementedBucketSubresources + unimplementedObjectSubresources + unimplementedSubresourceOptions
        + HTTPTarget.reservedParameters)
    names.formUnion([ReadPass.parameter, ResumableRequest.parameter, "message"])
    for entry in Target.allCases.flatMap(S3ActionTable.entries) {
      names.formUnion(entry.options)
      // kvnode's extensions for followers are ignored where they do not apply, like an application's own parameters.
      if let name = entry.query, ![SlotsRequest.parameter, SiteRequest.parameter].contains(name) { names.insert(name) }
    }
    return names
  }()

  /// Throws if the query may request an operation other than the one that would be performed. Other parameters are
  /// ignored, as in S3, because applications add their own to presigned URLs.
  func check(_ query: S3Query) throws(S3Error) {
    if query.parameters.isEmpty { return }
    let entries = S3ActionTable.entries(for: target).filter { $0.method == method }
    let writes = method != "GET" && method != "HEAD"
    for parameter in query.parameters {
      let name = parameter.name
      if entries.contains(where: { $0.query == name || $0.options.contains(name) }) { continue }
      // A name without a value may be a subresource that S3 has added since.
      guard Self.known.contains(name) || writes && parameter.value.isEmpty && !Self.mayBeEmpty(name) else { continue }
      throw refusal("the query \(HTTPSyntaxError.quote(Array(name.utf8).span)) has no meaning")
    }
    let selected = writes ? entries.compactMap(\.query).filter(query.contains) : []
    if let first = selected.first, let other = selected.first(where: { $0 != first }) {
      throw refusal("?\(first) and ?\(other) exclude each other")
    }
  }

  /// Whether a name stands for a header or belongs to a signature.
  private static func mayBeEmpty(_ name: String) -> Bool {
    name.lowercased().hasPrefix("x-amz-") || ["content-md5", "content-type"].contains(name.lowercased())
      || ["AWSAccessKeyId", "Expires", "Signature", "x-id"].contains(name)
  }

  private func refusal(_ reason: String) -> S3Error {
    S3Error(.invalidRequest, "\(reason) in a \(method) of \(target.rawValue); nothing was done")
  }
}
