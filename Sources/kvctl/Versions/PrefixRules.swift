import KVCore
import KVHTTP

/// The rules by which keys keep old versions, follow another store or share a quota, as far as this client may see
/// them.
struct PrefixRules: Equatable, Sendable {
  /// The state of a prefix that follows another store or is being imported.
  struct FollowedPrefixState: Equatable, Sendable {
    let source: String
    /// The time at which following began, or nil for an import.
    let since: Moment?
    let completeUpTo: Moment?
    let isHolding: Bool
    let skippedKeyCount: Int
    /// The first site whose history the follower has copied, if it has reported one.
    let acceptedSite: SiteIdentity?
    /// The follower's lines about what differs from the first site.
    let remarks: [String]

    init(_ row: [String: String]) {
      let moment = { (name: String) in row[name].flatMap { Moment(Array($0.utf8)) } }
      (source, since, completeUpTo, isHolding) = (
        row["source"] ?? "", moment("since"), moment("complete_up_to"), row["holding"] != nil
      )
      skippedKeyCount = row["skipped"].flatMap { Int(decimalDigits: $0) } ?? 0
      acceptedSite = SiteIdentity(cluster: row["source_cluster"], seenAt: row["source_accepted"], restoredAt: nil)
      remarks = (0...).lazy.map { row["remark.\($0)"] }.prefix { $0 != nil }.compactMap(\.self)
    }

    /// A description of how far the copy is complete, or nil for an import.
    var progress: String? {
      since.map { _ in FollowerReport.text(ofComplete: completeUpTo?.milliseconds, skippedKeyCount: skippedKeyCount) }
    }
  }

  /// The time span of each prefix's keep rule.
  var keepSecondsByPrefix: [[UInt8]: Int] = [:]
  var temporaryKeeps: [[UInt8]: TemporaryKeep] = [:]
  /// The prefixes below which a rule lets every client read some keys.
  var publicPrefixes: Set<[UInt8]> = []
  /// Whether S3 versioning is enabled, for the prefix of each bucket that has ever had versioning.
  var versioning: [[UInt8]: Bool] = [:]
  /// The number of seconds after which an S3 lifecycle rule may remove old versions, for each prefix that has such a
  /// rule.
  var lifecycleSeconds: [[UInt8]: Int] = [:]
  var followed: [[UInt8]: FollowedPrefixState] = [:]
  var quotaUsages: [QuotaUsage] = []
  /// Whether all expiry is paused, as it is after a restore.
  var isExpiryPaused = false
  /// The cluster's time when the rules were read.
  var now: Moment

  /// Returns how long the keep rules retain a key's replaced values, or nil if no keep rule applies.
  /// A closed temporary rule counts only if it holds what was replaced at `time`.
  func keepSeconds(of key: [UInt8], replacedAt time: Moment? = nil) -> Int? {
    let temporary = temporaryKeeps.filter {
      key.starts(with: $0.key) && $0.value.holdsVersion(replacedAtMilliseconds: time?.milliseconds ?? .max)
    }
    return (keepSecondsByPrefix.filter { key.starts(with: $0.key) }.values + temporary.values.map(\.seconds)).max()
  }

  /// Returns the time span of the prefix's temporary keep rule, if that rule is still open.
  func openTemporaryKeepSeconds(of prefix: [UInt8]) -> Int? {
    temporaryKeeps[prefix].flatMap { $0.closedAtMilliseconds == nil ? $0.seconds : nil }
  }

  /// Returns whether a write of the key keeps the replaced version. For a prefix, returns whether that holds for all
  /// keys below it.
  func keepsOldVersions(_ key: [UInt8]) -> Bool { keepSeconds(of: key) != nil || isVersioned(key) }

  /// Returns how long old versions are known to be retained, or nil if no rule states a period, as with S3 versioning
  /// without a lifecycle rule.
  func knownRetentionSeconds(of key: [UInt8]) -> Int? {
    guard isVersioned(key) else { return keepSeconds(of: key) }
    return lifecycleSeconds.filter { key.starts(with: $0.key) }.values.min().map { max($0, keepSeconds(of: key) ?? 0) }
  }

  /// The remarks of all followers. Those about the whole first site appear once.
  var followerRemarks: [String] {
    var seen: Set<String> = []
    return followed.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap(\.value.remarks).filter {
      seen.insert($0).inserted
    }
  }

  private func isVersioned(_ key: [UInt8]) -> Bool { versioning.contains { $0.value && key.starts(with: $0.key) } }

  /// Splits a listing request into the parts that can have old versions, in order and without overlap.
  func versionedSubrequests(of request: VersionListRequest) -> [VersionListRequest] {
    let prefixes = Array(keepSecondsByPrefix.keys) + versioning.keys + temporaryKeeps.keys
    if prefixes.contains(where: { request.prefix.starts(with: $0) }) { return [request] }
    guard !request.listsExactKeyOnly else { return [] }
    var outermost: [[UInt8]] = []
    for prefix in prefixes.sorted(by: { $0.lexicographicallyPrecedes($1) }) where prefix.starts(with: request.prefix) {
      if outermost.last.map({ prefix.starts(with: $0) }) != true { outermost.append(prefix) }
    }
    return outermost.map { VersionListRequest(prefix: $0) }
  }

  /// Returns whether these rules allow an old version to be removed now. S3 versioning may still keep the version.
  func allowsRemoval(_ version: KeyVersion) -> Bool {
    guard !version.hasLegalHold, version.lockedUntil ?? now <= now else { return false }
    let replacedAt = version.replacedAt ?? now
    return replacedAt <= now.earlier(bySeconds: keepSeconds(of: version.key.bytes, replacedAt: replacedAt) ?? 0)
  }
}

extension PrefixRules {
  static func read(_ nodes: Nodes, by request: SettingsRequest = .listRules) async throws(CommandError) -> PrefixRules {
    let askedAt = Moment.now
    let answer = try await SettingsClient(nodes).sendRequest(request)
    return parse(answer, now: Moment(date: answer.date, askedAt: askedAt, answeredAt: .now))
  }

  static func parse(_ answer: SettingsResponse, now: Moment) -> PrefixRules {
    var rules = PrefixRules(now: now)
    rules.isExpiryPaused = answer.isExpiryPaused
    for row in answer.rows {
      let encoded = Array((row["prefix"] ?? "").utf8)
      guard let prefix = try? PercentCoding.decode(encoded.span) else { continue }
      let seconds = { (name: String) in row[name].flatMap { Int($0) }.map { min(max($0, 0), Expiry.secondsMax) } }
      switch row["kind"].flatMap(PrefixRule.Kind.init) {
      case .keep?: rules.keepSecondsByPrefix[prefix] = seconds("seconds")
      case .temporaryKeep?:
        let closedAt = row["closed"].flatMap { Moment(Array($0.utf8)) }?.milliseconds
        rules.temporaryKeeps[prefix] = TemporaryKeep(seconds: seconds("seconds") ?? 0, closedAtMilliseconds: closedAt)
      case .publicAccess? where row["permissions"]?.contains("read") == true: rules.publicPrefixes.insert(prefix)
      case .expiry?:
        rules.lifecycleSeconds[prefix] = [rules.lifecycleSeconds[prefix], seconds("old_version_seconds")].compactMap(
          \.self
        ).min()
      case .versioning?: rules.versioning[prefix] = row["state"] != "suspended"
      case .following?: rules.followed[prefix] = FollowedPrefixState(row)
      case .quota?: rules.quotaUsages.append(quotaUse(in: row, prefix: prefix))
      default: break
      }
    }
    return rules
  }

  /// Describes an entry of the list of rules for people. A quota is described from its fields, because the entry's
  /// `text` calls it a size.
  static func text(of row: [String: String]) -> String? {
    guard row["kind"] == PrefixRule.Kind.quota.rawValue else { return row["text"] }
    let use = quotaUse(in: row, prefix: [])
    return PrefixRule(prefix: [], .quota(bytes: use.quota.bytes)).text + (row["used"] == nil ? "" : use.ruleTextSuffix)
  }

  private static func quotaUse(in row: [String: String], prefix: [UInt8]) -> QuotaUsage {
    let bytes = { (name: String) in min(max(row[name].flatMap { Int($0) } ?? 0, 0), PrefixQuota.byteCounts.upperBound) }
    let size = PrefixQuota(prefix: prefix, bytes: bytes("bytes"))
    return QuotaUsage(size, usedBytes: bytes("used"), isComplete: row["used"] != nil && row["incomplete"] == nil)
  }
}
