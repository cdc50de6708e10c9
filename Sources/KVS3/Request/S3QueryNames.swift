import KVCore
import KVHTTP

/// The names that a query may have with one method and one kind of target.
///
/// S3 tells most of its operations apart by the query alone. If a name were ignored, `PUT /bucket/key?cors` would overwrite the
/// object and `DELETE /bucket/key?policy` would delete it.
struct S3QueryNames {
  /// What a request's host and path name.
  enum Target: String, CaseIterable {
    case service = "the list of buckets"
    case bucket = "a bucket"
    case object = "an object"
  }

  /// Sub-resources that kvnode does not implement, with any method.
  static let absentOfBuckets = [
    "abac", "analytics", "default-storage-class", "intelligent-tiering", "inventory", "metadataAnnotationTable",
    "metadataConfiguration", "metadataInventoryTable", "metadataJournalTable", "metadataTable", "metrics", "session",
  ]
  static let absentOfObjects = [
    "annotation", "encryption", "part", "renameObject", "restore", "select", "torrent",
  ]

  /// The settings of a bucket that S3 can delete.
  static let deletableSettings = [
    "analytics", "cors", "encryption", "intelligent-tiering", "inventory", "lifecycle", "metadataConfiguration",
    "metadataTable", "metrics", "ownershipControls", "policy", "publicAccessBlock", "replication", "website",
  ]

  private let method: String
  private let target: Target
  /// Each of these selects an operation.
  private let subresources: [String]
  /// These modify an operation.
  private let options: [String]

  init(_ method: String, _ target: Target) {
    (self.method, self.target) = (method, target)
    (subresources, options) =
      switch (method, target) {
      case ("GET", .service): ([], ["bucket-region", "continuation-token", "max-buckets", "prefix"])
      case ("GET", .bucket): (Self.questionsAboutBuckets, Self.listingOptions)
      case ("PUT", .bucket): (["acl", "tagging"] + Self.changeableSettings, [])
      case ("POST", .bucket): (["delete"], [])
      case ("DELETE", .bucket): (["tagging"] + Self.deletableSettings, [])
      case ("GET", .object): (["acl", "attributes", "legal-hold", "retention", "tagging", "uploadId"], Self.getOptions)
      case ("HEAD", .object): ([], Self.readingOptions)
      case ("PUT", .object): (["acl", "legal-hold", "retention", "tagging", "uploadId"], ["partNumber", "versionId"])
      case ("POST", .object): (["uploadId", "uploads"], [])
      case ("DELETE", .object): (["tagging", "uploadId"], ["versionId"])
      default: ([], [])
      }
  }

  private static let changeableSettings =
    S3BucketSetting.allCases.filter { $0 != .location && $0 != .policyStatus }.map(\.rawValue)
  private static let questionsAboutBuckets =
    ["acl", "list-type", "tagging", "uploads", "versions"] + S3BucketSetting.allCases.map(\.rawValue)
  private static let listingOptions = [
    "continuation-token", "delimiter", "encoding-type", "fetch-owner", "key-marker", "marker", "max-keys",
    "max-uploads", "prefix", "start-after", "upload-id-marker", "version-id-marker",
  ]
  private static let readingOptions = [
    "partNumber", "response-cache-control", "response-content-disposition", "response-content-encoding",
    "response-content-language", "response-content-type", "response-expires", "versionId",
  ]
  private static let getOptions = readingOptions + ["encoding-type", "max-parts", "part-number-marker"]
  private static let optionsOfAbsent = [
    "annotation-prefix", "annotationName", "max-annotation-results", "max-directory-buckets", "select-type",
  ]

  /// Every name that means something to S3 or to kvnode's plain HTTP.
  private static let known: Set<String> = {
    var names = Set(absentOfBuckets + absentOfObjects + optionsOfAbsent + HTTPTarget.questions)
    names.formUnion([ReadPass.parameter, ResumableRequest.parameter, "message"])
    for method in ["GET", "HEAD", "PUT", "POST", "DELETE"] {
      for target in Target.allCases {
        let row = S3QueryNames(method, target)
        names.formUnion(row.subresources + row.options)
      }
    }
    return names
  }()

  /// Fails if the query may ask for something else than what would be done. Other parameters are ignored, as S3 ignores them:
  /// applications add their own to presigned URLs.
  func check(_ query: S3Query) throws(S3Error) {
    let writes = method != "GET" && method != "HEAD"
    for parameter in query.parameters {
      let name = parameter.name
      if subresources.contains(name) || options.contains(name) { continue }
      // A name without a value looks like a sub-resource that S3 has gained since.
      guard Self.known.contains(name) || writes && parameter.value.isEmpty && !Self.mayBeEmpty(name) else { continue }
      throw refusal("the query \(HTTPSyntaxError.quote(Array(name.utf8).span)) has no meaning")
    }
    let selected = writes ? subresources.filter(query.contains) : []
    guard selected.count <= 1 else { throw refusal("?\(selected[0]) and ?\(selected[1]) exclude each other") }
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
