import KVCore
import KVFollow
import KVHTTP
import KVS3

/// Requests for the source's buckets and their settings.
extension SourceStore {
  private static let bucketPagesMax = 1000

  func buckets(_ connections: ConnectionCache) async throws(CommandError) -> [String] {
    var (source, names, query) = (self, [String](), [String: [UInt8]]())
    try await source.probe(at: HTTPTarget(s3: []), connections, subject: "BUCKETS")
    for _ in 0..<Self.bucketPagesMax {
      let reply = try await source.sendRequest("GET", HTTPTarget(s3: [], query), connections, subject: "BUCKETS")
      guard reply.head.status == 200 else { throw failure(reply, "BUCKETS") }
      guard let document = reply.document, document.name == "ListAllMyBucketsResult" else {
        throw invalidResponseError("it is not a list of buckets; name the port of the store's S3 interface", "BUCKETS")
      }
      names += (document["Buckets"]?.all("Bucket") ?? []).map { $0["Name"]?.trimmedText ?? "" }
      guard let token = document["ContinuationToken"]?.trimmedText, !token.isEmpty else { return names }
      query = ["continuation-token": Array(token.utf8)]
    }
    throw invalidResponseError("the list does not end", "BUCKETS")
  }

  /// Fetches a setting of a bucket or an object. Returns nil if the setting is absent or unsupported. If the access key
  /// may not read the setting and `skipsDenied` is set, the setting is recorded in `losses` and the result is nil.
  func setting(
    _ target: HTTPTarget, _ words: String, of subject: String, losses: inout BucketSettings,
    kind: BucketSettings.Kind? = nil, _ connections: ConnectionCache
  ) async throws(CommandError) -> Reply? {
    let reply = try await sendRequest("GET", target, connections, subject: subject)
    switch (reply.head.status, reply.code) {
    case (200, _): return reply
    case (_, "NoSuchBucket"): throw failure(reply, subject)
    // A 404 with a body but no S3 code comes from a proxy and proves nothing. Garage's own 404s have no body.
    case (404, nil) where reply.text.isEmpty: return nil
    case (204, _), (404, _?), (400, "NoSuchObjectLockConfiguration"): return nil
    case (405, _?), (501, _?), (400, "NotImplemented"): break
    case (403, "AccessDenied") where skipsDenied:
      losses.recordNotCopied("\(words), which the access key may not read")
    case (403, "AccessDenied") where credentials != nil:
      let remedy = "give it that permission, or do without by --skip-denied"
      throw CommandError(.failure, "\(subject): \(address) does not let the access key read \(words); \(remedy)")
    default: throw failure(reply, subject)
    }
    if let kind { losses.unknownKinds.insert(kind) }
    return nil
  }

  /// Fetches the settings of the given kinds. If `toleratesFailures` is set, a kind that versions do not depend on is
  /// recorded as unknown when it cannot be read.
  func settings(
    of bucket: String, kinds: [BucketSettings.Kind], toleratesFailures: Bool = false, _ connections: ConnectionCache
  ) async throws(CommandError) -> BucketSettings {
    var settings = BucketSettings(of: bucket)
    for kind in kinds {
      do throws(CommandError) { try await read(kind, of: bucket, into: &settings, connections) } catch {
        guard toleratesFailures, !kind.isAboutVersions else { throw error }
        settings.unknownKinds.insert(kind)
      }
    }
    return settings
  }

  private func read(
    _ kind: BucketSettings.Kind, of bucket: String, into settings: inout BucketSettings, _ connections: ConnectionCache
  ) async throws(CommandError) {
    let (path, subject) = (Array(bucket.utf8), "BUCKET \(bucket)")
    let (target, words) = (HTTPTarget(s3: path, [kind.rawValue: []]), "its \(kind.displayName)")
    guard let reply = try await setting(target, words, of: subject, losses: &settings, kind: kind, connections) else {
      return
    }
    do throws(UnreadableResponse) { try settings.add(kind, reply.text, reply.document) } catch {
      throw invalidResponseError("\(words): \(error)", subject)
    }
    guard kind == .policy, settings.settings[.policy] != nil else { return }
    try await dropPolicyIfPublicAccessBlocked(at: path, &settings, subject, connections)
  }

  /// Fetches all settings of a bucket, and records those that cannot be copied.
  func settings(of bucket: String, _ connections: ConnectionCache) async throws(CommandError) -> BucketSettings {
    var settings = try await settings(of: bucket, kinds: BucketSettings.Kind.allCases, connections)
    let (path, subject) = (Array(bucket.utf8), "BUCKET \(bucket)")
    // These settings are never copied, so an error only omits a line from the plan.
    for name in ["encryption", "replication", "notification", "website", "acl"] {
      let reply = try? await sendRequest("GET", HTTPTarget(s3: path, [name: []]), connections, subject: subject)
      if reply?.head.status == 200, let document = reply?.document { settings.recordUnsupportedSetting(name, document) }
    }
    return settings
  }

  /// Drops the bucket policy if a PublicAccessBlock may override it. A bucket that is private at the source must not
  /// become public here.
  private func dropPolicyIfPublicAccessBlocked(
    at path: [UInt8], _ settings: inout BucketSettings, _ subject: String, _ connections: ConnectionCache
  )
    async throws(CommandError)
  {
    let (target, lossCount) = (HTTPTarget(s3: path, ["publicAccessBlock": []]), settings.losses.count)
    let block = try await setting(target, "its PublicAccessBlock", of: subject, losses: &settings, connections)
    guard block?.document?["RestrictPublicBuckets"]?.trimmedText == "true" || settings.losses.count > lossCount else {
      return
    }
    if block == nil { settings.unknownKinds.insert(.policy) }
    settings.dropPolicy(because: "which its PublicAccessBlock may keep from taking effect")
  }

  /// Checks that the access key may read an object's tags and locks. Without that permission, a store sends the object
  /// as if it had neither.
  func checkMayReadDetails(of version: SourceVersion, _ settings: inout BucketSettings, _ connections: ConnectionCache)
    async throws(CommandError)
  {
    let locks = [("retention", "the retention of objects"), ("legal-hold", "the legal holds of objects")]
    for (name, words) in [("tagging", "the tags of objects")] + (settings.versioning?.hasLocks == true ? locks : []) {
      _ = try await setting(version.target([name: []]), words, of: version.subject, losses: &settings, connections)
    }
  }
}
