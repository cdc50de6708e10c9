import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// The bucket in this cluster that an import fills, with operations on its settings and rules.
struct TargetBucket: Sendable {
  let context: ImportContext

  private var name: String { context.listing.bucket }
  private var retries: Retries { context.source.retries }

  func isAbsent() async -> Bool { await BucketClient(nodes: context.nodes).isKnownAbsent(name) }

  func isEmpty() async throws(CommandError) -> Bool {
    let request = VersionListRequest(prefix: Array("\(name)/".utf8))
    return try await VersionListing([request], context.nodes, retries: retries).reader.nextKey() == nil
  }

  func settings() async throws(CommandError) -> BucketSettings {
    var settings = BucketSettings(of: name, isInForce: true)
    for kind in BucketSettings.Kind.allCases {
      do throws(CommandError) {
        let text = try await sendRequest("GET", [kind.rawValue: []])
        try? settings.add(kind, text, try? XMLDocument.parse(text))
      } catch {
        guard error.status == .noSuchKey else { throw error }
      }
    }
    return settings
  }

  /// Reads the cluster's rules, and throws if another import or follower overlaps the prefix. A follower may replace an
  /// import of the same prefix, and may change its source address.
  func rules() async throws(CommandError) -> PrefixRules {
    let rules = try await retries.run { () async throws(CommandError) in try await PrefixRules.read(context.nodes) }
    for (prefix, rule) in rules.followed where prefix.overlaps(prefix: context.prefix) {
      let isSame =
        context.policy == nil
        ? rule.since == nil && rule.source == context.source.address.description : prefix == context.prefix
      if isSame { continue }
      let shown = PrintableText.escape(prefix)
      let reason =
        rule.since == nil
        ? "the import of \(shown) from \(rule.source) has not ended" : "\(shown) follows \(rule.source) for good"
      throw CommandError(
        .failure, "FOLLOW \(context.name): \(reason); to end that, run kvctl unfollow \(ShellWord(shown))")
    }
    return rules
  }

  func slots(_ request: SlotsRequest, _ connections: ConnectionCache) async throws(CommandError) -> SlotsResponse {
    let subject = "SLOTS \(context.name)"
    let head = HTTPRequestHead(
      method: "GET", target: context.listing.target(of: request), fields: BucketClient.s3Fields)
    return try await connections.withConnection(context.nodes.candidates, subject: subject) {
      connection async throws(CommandError) in
      let bytes = try await BucketClient.sendRequest(head, over: connection, bytesMax: SlotsResponse.bytesMax)
      do throws(ByteReader.Malformed) { return try SlotsResponse(bytes, to: request) } catch {
        throw CommandError(.failure, "\(subject): the answer of \(connection.endpoint) has \(error); upgrade it")
      }
    }
  }

  /// Returns this cluster's identity; nil if the request fails.
  func identity() async -> SiteIdentity? {
    let (client, target) = (BucketClient(nodes: context.nodes), context.listing.target(of: SiteRequest.identity))
    let text = try? await client.sendRequest("GET", target, subject: "SITE \(context.name)")
    return text.flatMap(SiteDescription.init(parsing:))?.identity
  }

  func create() async throws(CommandError) { _ = try await sendRequest("PUT", [:]) }

  func remove() async throws(CommandError) { _ = try await sendRequest("DELETE", [:]) }

  func set(_ kinds: [BucketSettings.Kind], like source: BucketSettings) async throws(CommandError) {
    for kind in kinds {
      guard let setting = source.settings[kind] else { continue }
      for rule in setting.prerequisites { try await change(.setRules(prefix: rule.prefix, [rule.effect])) }
      try await apply(.put(kind, document: setting.document))
    }
  }

  func apply(_ change: SettingsUpkeep.Change) async throws(CommandError) {
    switch change {
    case .put(let kind, let document): _ = try await sendRequest("PUT", [kind.rawValue: []], document)
    case .delete(let kind): _ = try await sendRequest("DELETE", [kind.rawValue: []])
    case .close(let prefix): try await removeRules([.publicAccess], of: prefix, keepsACL: true)
    }
  }

  /// Sets the rule that lets only the follower or the import write below the prefix, and a second site's keep rule.
  func beginFollowing(keepsTemporarily: Bool) async throws(CommandError) {
    let rule = Following(source: context.source.address.description)
    guard let seconds = context.policy?.keepSeconds else { return try await setRules([.following(rule)]) }
    let keep: PrefixRule.Effect =
      keepsTemporarily ? .temporaryKeep(TemporaryKeep(seconds: seconds)) : .keep(seconds: seconds)
    try await setRules([keep, .following(rule.asSecondSite)])
  }

  func endFollowing() async throws(CommandError) { try await removeRules([.following], of: context.prefix) }

  func setRules(_ effects: [PrefixRule.Effect]) async throws(CommandError) {
    try await change(.setRules(prefix: context.prefix, effects))
  }

  /// Removes rules, if they exist.
  func removeRules(_ kinds: Set<PrefixRule.Kind>, of prefix: [UInt8], keepsACL: Bool = false) async throws(CommandError)
  {
    do throws(CommandError) { try await change(.removeRules(prefix: prefix, kinds, keepsACL: keepsACL)) } catch {
      guard error.status == .noSuchKey else { throw error }
    }
  }

  private func change(_ request: SettingsRequest) async throws(CommandError) {
    let retries = Retries(retriesMax: retries.retriesMax, reportsFailures: true)
    try await retries.run { () async throws(CommandError) in try await SettingsClient(context.nodes).change(request) }
  }

  private func sendRequest(_ method: String, _ query: [String: [UInt8]], _ document: [UInt8] = [])
    async throws(CommandError)
    -> [UInt8]
  {
    let (client, target) = (BucketClient(nodes: context.nodes), HTTPTarget(s3: Array(name.utf8), query))
    return try await retries.run { () async throws(CommandError) in
      try await client.sendRequest(method, target, [:], document, subject: "BUCKET \(name)")
    }
  }
}
