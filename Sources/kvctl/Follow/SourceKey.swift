import KVCore
import KVFollow
import KVHTTP

/// Asks the source what it has under one key.
struct SourceKey {
  let key: [UInt8]
  let context: ImportContext
  let connections: ConnectionCache

  /// Returns the key's versions, newest first. In a bucket without versioning that is at most one.
  func history() async throws(CommandError) -> [SourceVersion] {
    let reader = listing(ofVersions: context.listing.listsVersions)
    // SeaweedFS lists `a/b` before `a`, so a listing that begins with another key does not show that this one is
    // absent.
    if !context.listing.listsVersions, let first = try await reader.nextKey(), first != key {
      return try await current().map { [$0] } ?? []
    }
    return try await reader.readVersions(key)
  }

  /// Returns the value that an application would get, or nil if there is none. The plain listing is used only if the
  /// response to a HEAD does not describe the value, because that listing may show a replaced or deleted one.
  func current() async throws(CommandError) -> SourceVersion? {
    let subject = "HEAD \(PrintableText.escape(key))"
    let head = try await context.source.sendRequest("HEAD", HTTPTarget(s3: key), connections, subject: subject).head
    if head.status == 404 { return nil }
    // A store that decompresses a value marks its ETag as weak, and states another length.
    if head.status == 200, head.fields["ETag"]?.hasPrefix("W/") != true,
      let version = SourceVersion(currentOf: key, head.fields)
    {
      return version
    }
    return try await listing(ofVersions: false).readVersions(key).first
  }

  private func listing(ofVersions: Bool) -> VersionListReader<SourceVersion, CommandError> {
    let bucket = context.listing.bucket
    var request = SourceListRequest(
      bucket: bucket, prefix: Array(key.dropFirst(bucket.utf8.count + 1)), listsVersions: ofVersions)
    // The listing continues with longer keys, which are not needed, so keep the page small.
    request.limit = ofVersions ? 200 : 1
    return VersionListReader(nextPage: SourceListing(request, context.source, connections).next)
  }
}

extension SourceVersion {
  /// Describes the current value from the fields of a response. Returns nil if they lack its time or its length.
  init?(currentOf key: [UInt8], _ fields: HTTPFields) {
    guard let time = fields["Last-Modified"].flatMap({ HTTPDate.parse($0, now: .now) })?.millisecondsSince1970,
      let byteCount = fields["Content-Length"].flatMap({ Int(decimalDigits: $0) })
    else { return nil }
    let tag = SourcePage.entityTag(in: fields["ETag"]) ?? ""
    let fingerprint = Fingerprint(storedAtMilliseconds: time, byteCount: byteCount, entityTag: tag)
    self.init(key: key, id: nil, fingerprint, isCurrent: true)
  }
}
