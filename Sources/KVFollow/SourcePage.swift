import KVCore
import KVHTTP
import KVS3

/// The reason why a response from the source cannot be used.
package struct UnreadableResponse: Error, Equatable, CustomStringConvertible {
  package let description: String

  init(_ description: String) { self.description = description }
}

/// The request for a page of the source's objects, or of their versions.
package struct SourceListRequest: Equatable, Sendable {
  package let bucket: String
  /// The prefix of the keys, without the bucket's name.
  package let prefix: [UInt8]
  package var listsVersions: Bool
  package var limit = 1000
  /// The query parameters that continue the listing, taken from the previous page.
  var position: [String: [UInt8]] = [:]

  package init(bucket: String, prefix: [UInt8], listsVersions: Bool) {
    (self.bucket, self.prefix, self.listsVersions) = (bucket, prefix, listsVersions)
  }

  package var target: HTTPTarget {
    var query = position
    query[listsVersions ? "versions" : "list-type"] = listsVersions ? [] : Array("2".utf8)
    (query["encoding-type"], query["max-keys"]) = (Array("url".utf8), Array("\(limit)".utf8))
    if !prefix.isEmpty { query["prefix"] = prefix }
    return HTTPTarget(s3: Array(bucket.utf8), query)
  }
}

/// A page of the source's listing. A page that does not say whether it is the last is rejected, since it could hide
/// keys.
package struct SourcePage: Equatable, Sendable {
  package private(set) var versions: [SourceVersion] = []
  /// The request for the next page; nil if this is the last.
  package private(set) var next: SourceListRequest?

  package init(_ document: XMLElement, answering request: SourceListRequest) throws(UnreadableResponse) {
    // A store that does not support ?versions may respond with a listing of its objects.
    guard document.name == (request.listsVersions ? "ListVersionsResult" : "ListBucketResult"),
      let isTruncated = document["IsTruncated"].flatMap({ Bool($0.trimmedText) })
    else { throw UnreadableResponse("it is not the listing that was asked for") }
    let isEncoded = document["EncodingType"]?.trimmedText == "url"
    for entry in document.children where ["Contents", "Version", "DeleteMarker"].contains(entry.name) {
      versions.append(try Self.version(entry, isEncoded: isEncoded, request))
    }
    if request.listsVersions { versions = Self.inOrder(versions) }
    guard isTruncated else { return }
    var following = request
    let position =
      request.listsVersions
      ? versionPosition(document, isEncoded: isEncoded, request)
      : ["continuation-token": document["NextContinuationToken"].map { Array($0.trimmedText.utf8) }]
    following.position = position.compactMapValues { $0?.isEmpty == false ? $0 : nil }
    guard following.position[request.listsVersions ? "key-marker" : "continuation-token"] != nil, following != request
    else { throw UnreadableResponse("the listing is cut short, and does not say where it goes on") }
    next = following
  }

  /// Returns the parameters that continue a listing of versions. The page's markers are used only if they name its last
  /// key, because a wrong marker would skip keys: Ceph's gateway encodes the keys of a page, but not its marker.
  private func versionPosition(_ document: XMLElement, isEncoded: Bool, _ request: SourceListRequest)
    -> [String: [UInt8]?]
  {
    guard let marker = document["NextKeyMarker"], !marker.text.isEmpty else { return [:] }
    let readings = [try? Self.bytes(marker, isEncoded: isEncoded), Array(marker.text.utf8)].compactMap(\.self)
    let id = document["NextVersionIdMarker"].map { Array($0.trimmedText.utf8) }
    guard let last = versions.last else {
      // The earlier reading cannot skip a key.
      let ahead = readings.filter { !$0.lexicographicallyPrecedes(request.position["key-marker"] ?? []) }
      return ["key-marker": ahead.min { $0.lexicographicallyPrecedes($1) } ?? readings[0], "version-id-marker": id]
    }
    let key = Array(last.key.dropFirst(request.bucket.utf8.count + 1))
    // MinIO appends the name of its cache to the key.
    guard let fitting = readings.first(where: { $0 == key || $0.starts(with: key + "[minio_cache:".utf8) }) else {
      return ["key-marker": key, "version-id-marker": last.id.map { Array($0.utf8) }]
    }
    return ["key-marker": fitting, "version-id-marker": id]
  }

  /// Merges delete markers and values into listing order. Some stores put all markers of a page before or after all
  /// values, so only their times show where they belong.
  private static func inOrder(_ page: [SourceVersion]) -> [SourceVersion] {
    guard zip(page, page.dropFirst()).count(where: { $0.fingerprint.isMarker != $1.fingerprint.isMarker }) == 1 else {
      return page
    }
    var (values, markers) = (page.filter { !$0.fingerprint.isMarker }[...], page.filter(\.fingerprint.isMarker)[...])
    var merged: [SourceVersion] = []
    while let value = values.first, let marker = markers.first {
      let (valueTime, markerTime) = (value.fingerprint.storedAtMilliseconds, marker.fingerprint.storedAtMilliseconds)
      let isNewer = valueTime == markerTime ? page[0].fingerprint.isMarker : valueTime < markerTime
      let isMarkerNext =
        value.key == marker.key
        ? marker.isCurrent || !value.isCurrent && isNewer : marker.key.lexicographicallyPrecedes(value.key)
      merged.append(isMarkerNext ? markers.removeFirst() : values.removeFirst())
    }
    return merged + values + markers
  }

  private static func version(_ entry: XMLElement, isEncoded: Bool, _ request: SourceListRequest)
    throws(UnreadableResponse) -> SourceVersion
  {
    let (isMarker, id) = (entry.name == "DeleteMarker", request.listsVersions ? entry["VersionId"]?.trimmedText : nil)
    guard let name = entry["Key"],
      let time = entry["LastModified"].flatMap({ HTTPDate.milliseconds(iso8601: $0.trimmedText) }),
      let byteCount = isMarker ? 0 : entry["Size"].flatMap({ Int(decimalDigits: $0.trimmedText) }),
      byteCount <= HTTPHeadLimits.bodyBytesMax,
      let isCurrent = request.listsVersions ? entry["IsLatest"].flatMap({ Bool($0.trimmedText) }) : true,
      !request.listsVersions || id?.isEmpty == false
    else { throw UnreadableResponse("an entry lacks its key, time, size or version") }
    let key = try bytes(name, isEncoded: isEncoded)
    guard key.starts(with: request.prefix) else {
      throw UnreadableResponse("'\(PrintableText.escape(key))' was not asked for")
    }
    let tag = isMarker ? nil : entityTag(in: entry["ETag"]?.trimmedText) ?? ""
    var version = SourceVersion(
      key: Array("\(request.bucket)/".utf8) + key, id: id,
      Fingerprint(storedAtMilliseconds: time, byteCount: byteCount, entityTag: tag), isCurrent: isCurrent)
    version.isArchived = ["GLACIER", "DEEP_ARCHIVE"].contains(entry["StorageClass"]?.trimmedText)
    return version
  }

  /// Returns an ETag without its quotes; nil if it is missing or cannot be stored.
  package static func entityTag(in text: String?) -> String? {
    guard let tag = text?.filter({ $0 != "\"" }), (1...255).contains(tag.utf8.count) else { return nil }
    return tag.utf8.allSatisfy(HTTPByte.isVisible) ? tag : nil
  }

  /// Decodes a key. In S3's URL encoding, a plus sign stands for a space.
  private static func bytes(_ name: XMLElement, isEncoded: Bool) throws(UnreadableResponse) -> [UInt8] {
    guard isEncoded else { return Array(name.text.utf8) }
    let spaced = name.text.utf8.map { $0 == UInt8(ascii: "+") ? HTTPByte.space : $0 }
    guard let bytes = try? PercentCoding.decode(spaced.span) else {
      throw UnreadableResponse("a key is wrongly encoded")
    }
    return bytes
  }
}

extension HTTPTarget {
  /// Creates a target in the canonical form that S3 signs, so that no store can canonicalise it differently.
  package init(s3 path: [UInt8], _ query: [String: [UInt8]] = [:]) {
    let segments = path.split(separator: HTTPByte.slash, omittingEmptySubsequences: false)
    var text = segments.flatMap { [HTTPByte.slash] + PercentCoding.encode(component: $0) }
    for (index, (name, value)) in query.sorted(by: { $0.key < $1.key }).enumerated() {
      text += "\(index == 0 ? "?" : "&")\(name)=".utf8 + PercentCoding.encode(component: value)
    }
    guard let target = try? HTTPTarget.parse(text.span) else { preconditionFailure("all bytes were encoded") }
    self = target
  }
}
