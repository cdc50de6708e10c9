import KVCore
import KVFollow
import KVHTTP

/// A kvnode cluster's response to a `SiteRequest`. Only `identity` is filled in unless the request asked for all.
struct SiteDescription: Sendable {
  let identity: SiteIdentity
  /// The rules that the access key may see.
  let rules: PrefixRules
  /// The names of the access keys; nil unless the access key may manage them.
  let accessKeyNames: [String]?
  /// The percent-encoded first segments of all keys; nil unless the access key may list them all.
  let topLevelNames: [String]?

  /// Returns nil if the text is no such response. A store that does not know the request lists the bucket instead.
  init?(parsing text: [UInt8]) {
    guard let answer = try? SettingsResponse(parsing: text), case let fields = answer.siteFields,
      var identity = SiteIdentity(cluster: fields["cluster"], seenAt: fields["now"], restoredAt: fields["restored"])
    else { return nil }
    identity.store = fields["store"]
    (self.identity, rules) = (identity, .parse(answer, now: Moment(milliseconds: identity.seenAtMilliseconds)))
    (accessKeyNames, topLevelNames) = (answer.siteLists["access_keys"], answer.siteLists["top_level"])
  }
}

extension SiteIdentity {
  /// Parses the members of a JSON response. Returns nil if a required one is missing.
  init?(cluster: String?, seenAt: String?, restoredAt: String?) {
    let time = { (text: String?) in text.flatMap { Moment(Array($0.utf8)) }?.milliseconds }
    guard let cluster, let seen = time(seenAt) else { return nil }
    self.init(cluster: cluster, seenAtMilliseconds: seen, restoredAtMilliseconds: time(restoredAt))
  }
}

extension SourceListRequest {
  /// Returns the HTTP target for a site request. A store that does not support it lists at most one object instead.
  func target(of request: SiteRequest) -> HTTPTarget {
    HTTPTarget(
      s3: Array(bucket.utf8),
      [SiteRequest.parameter: Array(request.rawValue.utf8), "prefix": prefix, "max-keys": Array("1".utf8)])
  }
}

extension ImportContext {
  /// Asks the source to describe itself. Returns nil if it gives no description, as other stores do not.
  func describeSource(_ request: SiteRequest, _ connections: ConnectionCache) async throws(CommandError)
    -> SiteDescription?
  {
    let subject = "SITE \(name)"
    let reply = try await source.sendRequest("GET", listing.target(of: request), connections, subject: subject)
    if reply.head.status == 200 { return SiteDescription(parsing: reply.text) }
    // Other stores may refuse an unknown parameter in any way. A site that has given an identity must give one again.
    guard acceptedSite == nil else { throw source.failure(reply, subject) }
    return nil
  }

  /// Throws unless the source continues the history of the accepted site.
  func checkSourceContinues(_ accepted: SiteIdentity, _ connections: ConnectionCache) async throws(CommandError) {
    try checkContinues(accepted, in: try await describeSource(.identity, connections)?.identity)
  }

  func checkContinues(_ accepted: SiteIdentity, in present: SiteIdentity?) throws(CommandError) {
    guard let change = accepted.breakOfHistory(in: present) else { return }
    let what =
      switch change {
      case .otherCluster: "is another cluster"
      case .restored(let time): "was restored at \(HTTPDate(millisecondsSince1970: time).timestamp)"
      }
    throw CommandError(
      .failure,
      "FOLLOW \(name): \(source.address) \(what), so nothing is copied; to keep the later writes, run kvctl unfollow "
        + "\(ShellWord(name)); to go back in time here too, repeat kvctl follow with --accept-restore",
      cause: .sourceReplaced)
  }
}
