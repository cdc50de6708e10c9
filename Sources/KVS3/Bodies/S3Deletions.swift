import KVCore

/// The body of a DeleteObjects request.
package struct S3Deletions: Sendable {
  package static let keysMax = 1000

  /// Whether the response should list only errors.
  package let isQuiet: Bool
  /// The entries in request order. Invalid entries already have their `error` set.
  package let objects: [S3DeleteResult]

  /// Parses the document. `controls` restores the control characters that were escaped before parsing.
  package init(
    _ document: XMLElement, bucket: String, _ controls: ControlCharacters = ControlCharacters([])
  ) throws(S3Error) {
    let elements = document.all("Object")
    guard document.name == "Delete", (1...Self.keysMax).contains(elements.count) else {
      throw S3Error(.malformedXML, "the document is not a Delete of 1 to \(Self.keysMax) objects")
    }
    isQuiet = document["Quiet"]?.trimmedText == "true"
    var objects: [S3DeleteResult] = []
    for element in elements {
      guard let text = (element["Key"]?.text).map(controls.restored), !text.isEmpty else {
        throw S3Error(.malformedXML, "an object without Key")
      }
      let key = Array(text.utf8)
      let version = element["VersionId"].flatMap { $0.trimmedText.isEmpty ? nil : controls.restored($0.trimmedText) }
      // An empty ETag is also a condition, which no object meets.
      let tag = element["ETag"].map { $0.trimmedText == "*" ? "*" : "\"\($0.trimmedText.filter { $0 != "\"" })\"" }
      var object = S3DeleteResult(key: key, version: version, tag: tag, error: Self.error(element, key, bucket))
      object.hasEmptyVersion = element["VersionId"]?.trimmedText == ""
      objects.append(object)
    }
    self.objects = objects
  }

  /// Returns the indices of the entries, grouped by key and in execution order. Older versions are deleted first, so
  /// that none has to become the current version only to be removed.
  package static func positionsByKey(_ objects: [S3DeleteResult]) -> [[Int]] {
    let ranks = objects.map { object -> VersionID in
      if case .number(let number)? = object.versionName { number } else { object.version == nil ? .highest : .lowest }
    }
    return Dictionary(grouping: objects.indices) { objects[$0].key }.values.sorted { $0[0] < $1[0] }
      .map { $0.sorted { (ranks[$0], $0) < (ranks[$1], $1) } }
  }

  private static func error(_ element: XMLElement, _ key: [UInt8], _ bucket: String) -> S3Error? {
    if let version = element["VersionId"]?.trimmedText, !version.isEmpty, VersionName(version.utf8) == nil {
      return S3Error(.noSuchVersion)
    }
    // Refuse unsupported conditions: ignoring them would delete an object that has changed.
    for name in ["LastModifiedTime", "Size"] where element[name] != nil {
      return S3Error(.notImplemented, "deleting on the condition of \(name)")
    }
    do throws(S3Error) { _ = try S3ObjectKey.checked(key, in: bucket) } catch { return error }
    return nil
  }
}

/// Parses the location constraint of a CreateBucket request.
package enum S3BucketLocation {
  /// Returns the requested region, or nil if the document names none.
  package static func region(_ document: XMLElement) throws(S3Error) -> String? {
    guard document.name == "CreateBucketConfiguration" else {
      throw S3Error(.malformedXML, "the document is not a CreateBucketConfiguration")
    }
    return document["LocationConstraint"].flatMap { $0.trimmedText.isEmpty ? nil : $0.trimmedText }
  }
}
