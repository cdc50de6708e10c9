import KVCore
import KVHTTP

/// Determines a request's action from its method, query names and headers.
///
/// Unimplemented S3 features map to `S3Action.notImplemented`, so that a client never assumes that an ignored option
/// took effect.
struct S3ActionReader {
  let head: HTTPRequestHead
  let query: S3Query

  /// Returns the action and profile of the entry of `S3ActionTable` that matches the request.
  func action(on target: S3QueryNames.Target) throws(S3Error) -> (S3Action, S3ActionProfile) {
    if let action = unimplementedAction(on: target) { return (action, .notImplemented) }
    let entries = S3ActionTable.entries(for: target)
    let selector = entries.first { $0.method == head.method && $0.query.map(query.contains) == true }?.query
    for entry in entries where entry.method == head.method && entry.query == selector {
      guard let action = try entry.parse(self) else { continue }
      if target == .object, let name = ignoredLockField(entry.profile) {
        return (.notImplemented("what \(name) asks for in this request", header: name), .notImplemented)
      }
      try S3QueryNames(head.method, target).check(query)
      return (action, entry.profile)
    }
    let resourceType =
      switch target {
      case .service: "SERVICE"
      case .bucket: "BUCKET"
      case .object: "OBJECT"
      }
    throw S3Error(.methodNotAllowed, details: [.method: head.method, .resourceType: resourceType])
  }

  /// Returns `S3Action.notImplemented` if the request uses a feature of S3 that kvnode lacks, and otherwise nil.
  private func unimplementedAction(on target: S3QueryNames.Target) -> S3Action? {
    // This is MinIO's extension. In the URL of an object, the same name may be an application's own parameter.
    if target != .object, head.method == "GET", query.contains("events") {
      return .notImplemented("listening for events")
    }
    switch target {
    case .service:
      if head.method == "POST" { return .notImplemented("requests to other services than S3") }
      guard head.method == "GET", query.contains("max-directory-buckets") else { return nil }
      return .notImplemented("listing directory buckets")
    case .bucket:
      let isDeletion = head.method == "DELETE"
      if isDeletion, query.first(of: S3ActionTable.deletableSettings) != nil { return nil }
      if let name = query.first(of: S3QueryNames.unimplementedBucketSubresources) {
        return .notImplemented("?\(name) of a bucket")
      }
      guard isDeletion, !query.contains("tagging") else { return nil }
      let setting = query.first(of: S3BucketSetting.allCases.map(\.rawValue))
      return setting.map { .notImplemented("deleting ?\($0) of a bucket") }
    case .object:
      if let name = query.first(of: S3QueryNames.unimplementedObjectSubresources) {
        return .notImplemented("?\(name) of an object")
      }
      guard let name = Self.unimplementedFields.first(where: { head.fields.contains(prefix: $0) }) else { return nil }
      let header = head.fields.first { $0.name.lowercased().hasPrefix(name) }?.name
      return .notImplemented("what \(name) asks for", header: header)
    }
  }

  /// Returns the name of a lock header that would have no effect on the action, if the request has one.
  private func ignoredLockField(_ profile: S3ActionProfile) -> String? {
    guard head.statesLock else { return nil }
    let accepted = profile.has(.acceptsLock) ? VersionLock.s3Fields : []
    return head.fields.map { $0.name.lowercased() }.first {
      $0.hasPrefix(VersionLock.s3FieldPrefix) && !accepted.contains($0)
    }
  }

  /// The prefixes of headers that request unimplemented features, and that must not be ignored silently.
  private static let unimplementedFields = [
    "x-amz-server-side-encryption", "x-amz-copy-source-server-side-encryption",
    "x-amz-website-redirect-location", "x-amz-write-offset-bytes", "x-amz-if-match-",
  ]

  func slotsRequest() throws(S3Error) -> SlotsRequest {
    let text = query.bytes(SlotsRequest.parameter) ?? []
    guard let request = SlotsRequest(text, prefix: query.bytes("prefix") ?? []) else {
      let expected = "nothing, or a group and up to \(SlotsRequest.slotIndicesMax) places in it, such as 7.0.255"
      throw S3Error(argument: SlotsRequest.parameter, nil, "\(SlotsRequest.parameter): expected \(expected)")
    }
    return request
  }

  func postObject() throws(S3Error) -> S3Action {
    guard head.hasFormBody else {
      let condition = "Bucket POST must be of the enclosure-type multipart/form-data"
      throw S3Error(.preconditionFailed, condition, details: [.condition: condition])
    }
    return .postObject
  }

  func putObject() throws(S3Error) -> S3Action {
    try checkWholeObject()
    guard head.fields["x-amz-meta-snowball-auto-extract"]?.lowercased() != "true" else {
      throw S3Error(
        .notImplemented, "archives are not unpacked (snowball); upload the files one by one, as mc mirror does")
    }
    return .putObject
  }

  /// Returns nil if the request names no source to copy.
  func copyObject() throws(S3Error) -> S3Action? {
    guard let copy = try S3Copy(head) else { return nil }
    try checkWholeObject()
    if let range = head.fields["x-amz-copy-source-range"] {
      throw S3Error(argument: "x-amz-copy-source-range", range, "x-amz-copy-source-range is for parts only")
    }
    return .copyObject(copy)
  }

  /// Validates a PUT that stores a whole object rather than a part.
  private func checkWholeObject() throws(S3Error) {
    guard !query.contains("partNumber") else { throw S3Error(argument: "uploadId", nil, "a part without an uploadId") }
    try checkStorageClass()
  }

  func createUpload() throws(S3Error) -> S3Action {
    try checkStorageClass()
    return .createUpload
  }

  /// Returns nil if the request names no source to copy.
  func copyPart() throws(S3Error) -> S3Action? {
    guard let copy = try S3Copy(head) else { return nil }
    return .copyPart(copy, number: try partNumber(), uploadID: uploadID)
  }

  /// The value of `uploadId`, for the actions that this query name selects.
  var uploadID: String { query["uploadId"] ?? "" }

  private static let partNumbers = 1...10_000

  func partNumber() throws(S3Error) -> Int {
    guard let number = try query.number("partNumber", in: Self.partNumbers) else {
      throw S3Error(argument: "partNumber", nil, "a part without a partNumber")
    }
    return number
  }

  /// Rejects unsupported storage classes. All objects are stored in the same way.
  private func checkStorageClass() throws(S3Error) {
    guard let name = head.fields["x-amz-storage-class"], !["", "STANDARD", "REDUCED_REDUNDANCY"].contains(name) else {
      return
    }
    throw S3Error(.invalidStorageClass, "the only storage class is STANDARD", details: [.storageClassRequested: name])
  }

  func readOptions() throws(S3Error) -> S3ReadOptions {
    S3ReadOptions(
      part: try query.number("partNumber", in: Self.partNumbers),
      wantsChecksum: head.fields["x-amz-checksum-mode"]?.uppercased() == "ENABLED", overrides: try overrides())
  }

  private func overrides() throws(S3Error) -> [S3ReadOptions.Override] {
    if query.parameters.isEmpty { return [] }
    var overrides: [S3ReadOptions.Override] = []
    for name in [
      "Content-Type", "Content-Language", "Expires", "Cache-Control", "Content-Disposition", "Content-Encoding",
    ] {
      let parameter = "response-\(name.lowercased())"
      guard let value = query.bytes(parameter) else { continue }
      guard value.allSatisfy(HTTPByte.isFieldValue) else {
        throw S3Error(argument: parameter, nil, "\(parameter) has control characters")
      }
      let trimmed = value[HTTPByte.trim(value.span, 0..<value.count)]
      overrides.append(S3ReadOptions.Override(name: name, value: HTTPFields.text(trimmed)))
    }
    return overrides
  }

  func attributesRequest() throws(S3Error) -> S3AttributesRequest {
    let names = head.fields.all("x-amz-object-attributes").joined(separator: ",").split(separator: ",")
    var attributes: Set<S3AttributesRequest.Attribute> = []
    for name in names {
      let name = name.filter { $0 != " " }
      guard let attribute = S3AttributesRequest.Attribute(rawValue: name) else {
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
    return S3AttributesRequest(
      attributes: attributes, afterPart: after ?? 0,
      partsMax: min(max ?? S3PartListing.partsMax, S3PartListing.partsMax))
  }
}
