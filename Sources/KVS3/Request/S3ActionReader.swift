import KVCore
import KVHTTP

/// Finds out what a request is to do, by its method, the names in its query and its fields.
///
/// What S3 has and we have not is an action of its own, so that no client takes an option for obeyed that was not.
struct S3ActionReader {
  let head: HTTPRequestHead
  let query: S3Query

  func action(on target: S3QueryNames.Target) throws(S3Error) -> S3Action {
    let action =
      switch target {
      case .service: try service()
      case .bucket: try bucket()
      case .object: try object()
      }
    if case .notImplemented = action { return action }
    try S3QueryNames(head.method, target).check(query)
    return action
  }

  private func methodNotAllowed(_ resourceType: String) -> S3Error {
    S3Error(.methodNotAllowed, details: [.method: head.method, .resourceType: resourceType])
  }

  private func service() throws(S3Error) -> S3Action {
    switch head.method {
    case "GET" where query.contains("max-directory-buckets"): .notImplemented("listing directory buckets")
    case "GET": .listBuckets(try S3BucketListing(query))
    case "POST": .notImplemented("requests to other services than S3")
    default: throw methodNotAllowed("SERVICE")
    }
  }

  private func bucket() throws(S3Error) -> S3Action {
    if head.method == "DELETE", query.first(of: S3QueryNames.deletableSettings) != nil {
      return .deleteBucketSetting(setting)
    }
    if let name = query.first(of: S3QueryNames.absentOfBuckets) { return .notImplemented("?\(name) of a bucket") }
    switch head.method {
    case "GET": return try bucketQuestion()
    case "HEAD": return .headBucket
    case "PUT": return try bucketChange()
    case "DELETE":
      if query.contains("tagging") { return .deleteBucketTagging }
      return setting.map { .notImplemented("deleting ?\($0.rawValue) of a bucket") } ?? .deleteBucket
    case "POST":
      if query.contains("delete") { return .deleteObjects }
      guard head.bringsForm else {
        let condition = "Bucket POST must be of the enclosure-type multipart/form-data"
        throw S3Error(.preconditionFailed, condition, details: [.condition: condition])
      }
      return .postObject
    default: throw methodNotAllowed("BUCKET")
    }
  }

  private func bucketQuestion() throws(S3Error) -> S3Action {
    if query.contains("acl") { return .getACL }
    if query.contains("tagging") { return .getBucketTagging }
    if query.contains("uploads") { return .listUploads(try S3UploadListing(query)) }
    if let setting { return .bucketSetting(setting) }
    if let text = query.bytes(SlotsRequest.parameter) {
      guard let request = SlotsRequest(text, prefix: query.bytes("prefix") ?? []) else {
        let expected = "nothing, or a group and up to \(SlotsRequest.placesMax) places in it, such as 7.0.255"
        throw S3Error(argument: SlotsRequest.parameter, nil, "\(SlotsRequest.parameter): expected \(expected)")
      }
      return .listSlots(request)
    }
    return .listObjects(try S3ObjectListing(query))
  }

  private func bucketChange() throws(S3Error) -> S3Action {
    if query.contains("acl") { return .putACL(canned: head.fields["x-amz-acl"]) }
    if query.contains("tagging") { return .putBucketTagging }
    if let setting { return .putBucketSetting(setting) }
    return .createBucket
  }

  private var setting: S3BucketSetting? { S3BucketSetting.allCases.first { query.contains($0.rawValue) } }

  private func object() throws(S3Error) -> S3Action {
    if let name = query.first(of: S3QueryNames.absentOfObjects) { return .notImplemented("?\(name) of an object") }
    if let name = Self.absentFields.first(where: { head.fields.contains(prefix: $0) }) {
      let header = head.fields.first { $0.name.lowercased().hasPrefix(name) }?.name
      return .notImplemented("what \(name) asks for", header: header)
    }
    let action = try objectAction()
    return unheededLockField(action).map { .notImplemented("what \($0) asks for in this request", header: $0) }
      ?? action
  }

  /// A header about a lock that would have no effect. Some libraries repeat those of an upload with its parts and its completion.
  private func unheededLockField(_ action: S3Action) -> String? {
    guard head.statesLock else { return nil }
    let heeded: [String] =
      switch action {
      case .putObject, .copyObject, .createUpload, .uploadPart, .copyPart, .completeUpload: VersionLock.s3Fields
      default: []
      }
    return head.fields.map { $0.name.lowercased() }.first {
      $0.hasPrefix(VersionLock.s3FieldPrefix) && !heeded.contains($0)
    }
  }

  private var lockPart: S3LockPart? { S3LockPart.allCases.first { query.contains($0.rawValue) } }

  private func objectAction() throws(S3Error) -> S3Action {
    switch head.method {
    case "GET": return try objectQuestion()
    case "HEAD": return .headObject(try reading())
    case "PUT": return try objectChange()
    case "POST": return try uploadChange()
    case "DELETE":
      if query.contains("tagging") { return .deleteObjectTagging }
      return query["uploadId"].map { .abortUpload(uploadID: $0) } ?? .deleteObject
    default: throw methodNotAllowed("OBJECT")
    }
  }

  /// What these ask for would be missed if it were not done.
  private static let absentFields = [
    "x-amz-server-side-encryption", "x-amz-copy-source-server-side-encryption",
    "x-amz-website-redirect-location", "x-amz-write-offset-bytes", "x-amz-if-match-",
  ]

  private func objectQuestion() throws(S3Error) -> S3Action {
    if query.contains("acl") { return .getACL }
    if query.contains("tagging") { return .getObjectTagging }
    if let lockPart { return .getLock(lockPart) }
    if query.contains("attributes") { return .objectAttributes(try attributesQuestion()) }
    if let uploadID = query["uploadId"] { return .listParts(try S3PartListing(uploadID: uploadID, query)) }
    return .getObject(try reading())
  }

  private func objectChange() throws(S3Error) -> S3Action {
    if query.contains("acl") { return .putACL(canned: head.fields["x-amz-acl"]) }
    if query.contains("tagging") { return .putObjectTagging }
    if let lockPart { return .putLock(lockPart) }
    let copy = try S3Copy(head)
    if let uploadID = query["uploadId"] {
      guard let number = try query.number("partNumber", in: Self.partNumbers) else {
        throw S3Error(argument: "partNumber", nil, "a part without a partNumber")
      }
      return copy.map { .copyPart($0, number: number, uploadID: uploadID) }
        ?? .uploadPart(number: number, uploadID: uploadID)
    }
    guard !query.contains("partNumber") else { throw S3Error(argument: "uploadId", nil, "a part without an uploadId") }
    try checkStorageClass()
    if copy != nil, let range = head.fields["x-amz-copy-source-range"] {
      throw S3Error(argument: "x-amz-copy-source-range", range, "x-amz-copy-source-range is for parts only")
    }
    if copy == nil, head.fields["x-amz-meta-snowball-auto-extract"]?.lowercased() == "true" {
      throw S3Error(
        .notImplemented, "archives are not unpacked (snowball); upload the files one by one, as mc mirror does")
    }
    return copy.map { .copyObject($0) } ?? .putObject
  }

  private static let partNumbers = 1...10_000

  private func uploadChange() throws(S3Error) -> S3Action {
    if query.contains("uploads") {
      try checkStorageClass()
      return .createUpload
    }
    guard let uploadID = query["uploadId"] else { throw methodNotAllowed("OBJECT") }
    return .completeUpload(uploadID: uploadID)
  }

  /// All objects are kept alike.
  private func checkStorageClass() throws(S3Error) {
    guard let name = head.fields["x-amz-storage-class"], !["", "STANDARD", "REDUCED_REDUNDANCY"].contains(name) else {
      return
    }
    throw S3Error(.invalidStorageClass, "the only storage class is STANDARD", details: [.storageClassRequested: name])
  }

  private func reading() throws(S3Error) -> S3Reading {
    S3Reading(
      part: try query.number("partNumber", in: Self.partNumbers),
      wantsChecksum: head.fields["x-amz-checksum-mode"]?.uppercased() == "ENABLED", overrides: try overrides())
  }

  private func overrides() throws(S3Error) -> [S3Reading.Override] {
    if query.parameters.isEmpty { return [] }
    var overrides: [S3Reading.Override] = []
    for name in [
      "Content-Type", "Content-Language", "Expires", "Cache-Control", "Content-Disposition", "Content-Encoding",
    ] {
      let parameter = "response-\(name.lowercased())"
      guard let value = query.bytes(parameter) else { continue }
      guard value.allSatisfy(HTTPByte.isFieldValue) else {
        throw S3Error(argument: parameter, nil, "\(parameter) has control characters")
      }
      let trimmed = value[HTTPByte.trim(value.span, 0..<value.count)]
      overrides.append(S3Reading.Override(name: name, value: HTTPFields.text(trimmed)))
    }
    return overrides
  }

  private func attributesQuestion() throws(S3Error) -> S3AttributesQuestion {
    let names = head.fields.all("x-amz-object-attributes").joined(separator: ",").split(separator: ",")
    var attributes: Set<S3AttributesQuestion.Attribute> = []
    for name in names {
      let name = name.filter { $0 != " " }
      guard let attribute = S3AttributesQuestion.Attribute(rawValue: name) else {
        throw S3Error(
          argument: "x-amz-object-attributes", String(name),
          "x-amz-object-attributes: \(HTTPSyntaxError.quote(name.utf8.span)) is not an attribute")
      }
      attributes.insert(attribute)
    }
    guard !attributes.isEmpty else {
      throw S3Error(argument: "x-amz-object-attributes", nil, "x-amz-object-attributes is missing")
    }
    let (afterName, maxName) = ("x-amz-part-number-marker", "x-amz-max-parts")
    let after = try head.fields[afterName].map { text throws(S3Error) in
      try S3Query.number(text, afterName, in: 0...Int(Int32.max))
    }
    let max = try head.fields[maxName].map { text throws(S3Error) in
      try S3Query.number(text, maxName, in: 0...Int(Int32.max))
    }
    return S3AttributesQuestion(
      attributes: attributes, afterPart: after ?? 0,
      partsMax: min(max ?? S3PartListing.partsMax, S3PartListing.partsMax))
  }
}
