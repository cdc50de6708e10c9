import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Writes the documents that list the rules: the response to `GET /?rules`, and the description of this site that a
/// follower requests through S3. Each client sees only the rules of prefixes that it may list or manage.
struct RuleListing: Sendable {
  private static let topLevelNamesMax = 1000

  let record: SettingsRecord
  /// The source of quota usage and follower reports. If nil, the documents omit both.
  let notices: RuleNotices?

  func document(for allowed: Grants, _ cluster: Cluster) async -> JSONObject {
    let shown = Self.visibleRules(allowed, cluster)
    await notices?.quotaLedger.recount(shown.compactMap(\.quota))
    var object = JSONObject()
    object.add("allowed", allowed.description)
    object.add("rules", entries(of: shown))
    if record.exchange.copy.isExpiryPaused { object.add("expiry", "paused") }
    // An undo counts back from the cluster's time, whereas the response's Date field is this host's time.
    let time = HTTPDate(nanosecondsSince1970: record.values.local.store.clock.nanoseconds)
    if abs(time.secondsSince1970 - HTTPDate.now.secondsSince1970) > TimestampClock.toleranceSeconds {
      object.add("time", time.timestamp)
    }
    return object
  }

  /// Returns the response to a `SiteRequest`. It shows nothing that the client could not get by other requests, except
  /// for the site's identity.
  func describeSite(_ request: SiteRequest, for allowed: Grants, _ cluster: Cluster) async -> JSONObject {
    var object = JSONObject()
    let store = record.values.local.store.dataDirectory.identifier
    object.add("cluster", cluster.topology.layout?.cluster.description ?? "\(store)")
    object.add("store", "\(store)")
    object.add("now", HTTPDate.timestamp(milliseconds: Instant.wallMilliseconds))
    if let time = record.exchange.copy.restoredAtMilliseconds {
      object.add("restored", HTTPDate.timestamp(milliseconds: time))
    }
    guard request == .all else { return object }
    object.add("rules", entries(of: Self.visibleRules(allowed, cluster)))
    if allowed.permit(RequiredPermission(.manage)) {
      object.add("access_keys", cluster.access.tokens.tokens.map(\.name))
    }
    if allowed.permit(RequiredPermission(.list)), let names = await topLevelNames(cluster) {
      object.add("top_level", names)
    }
    return object
  }

  /// Returns the percent-encoded first segments of all keys; nil if there are too many, or the listing is incomplete.
  private func topLevelNames(_ cluster: Cluster) async -> [String]? {
    var request = ListRequest(prefix: [])
    (request.delimiter, request.limit) = ([HTTPByte.slash], Self.topLevelNamesMax)
    guard let page = try? await record.values.list(request, cluster), page.missingNodes.isEmpty, page.next == nil
    else { return nil }
    return page.entries.map { String(decoding: PercentCoding.encode($0.name), as: UTF8.self) }
  }

  private static func visibleRules(_ allowed: Grants, _ cluster: Cluster) -> [PrefixRule] {
    cluster.settings.rules.filter { rule in
      [Permission.list, .manage].contains { allowed.permitAny($0, below: rule.prefix) }
    }
  }

  private func entries(of rules: [PrefixRule]) -> [JSONObject] {
    let reports = Dictionary(notices?.secondSites.map { ($0.prefix, $0.report) } ?? []) { first, _ in first }
    return rules.map { rule in
      var entry = rule.json(with: rule.quota.flatMap { notices?.quotaLedger.usages(of: [$0]).first })
      if rule.following != nil { reports[rule.prefix]?.add(to: &entry) }
      return entry
    }
  }
}
