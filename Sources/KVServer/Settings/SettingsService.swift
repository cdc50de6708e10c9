import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Serves `/?tokens`, `/?rules`, `/?changes` and `/?client`. No response contains a secret or a hash.
struct SettingsService: Sendable {
  let record: SettingsRecord
  let settingsGate: SettingsGate
  /// The source of quota usage and follower reports for listings of rules. If nil, listings omit both.
  let notices: RuleNotices?
  /// The authority of this host's certificate, or nil if the host does not know it.
  var authority: ServerAuthority?

  /// Serves a settings request. `allowed` holds all of the client's permissions.
  func answer(
    _ request: SettingsRequest, from caller: Caller, allowed: Grants, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Response {
    let (subject, isConfined) = (request.name, !allowed.permit(RequiredPermission(.manage)))
    if request.isListing, settingsGate.lacksSettings {
      throw .refused(.settingsUnknown(subject))
    }
    switch request {
    case .listTokens: return await tokens()
    case .addToken:
      let token = try await receiveToken(cluster, &body)
      return Self.successResponse(
        try await record.change(subject) { settings throws(Failure) in try settings.add(token) })
    case .revokeToken(let name): return try await revoke(name, cluster)
    case .describeClient(let host): return describeClient(caller, reaching: host, cluster.configuration)
    case .listRules: return await rules(allowed, cluster)
    case .readReport(let prefix):
      try await reports?.refresh(prefix)
      return await rules(allowed, cluster)
    case .report(let prefix, let report):
      try await reports?.store(report, of: prefix, by: caller.name)
      return Self.successResponse([])
    case .listChanges: return .json(cluster.settings.historyDocument.bytes)
    case .discardUnreadableHistory:
      return Self.successResponse(try await record.change(subject) { $0.unreadableHistories = [] })
    case .resumeExpiry: return Self.successResponse(try await record.resumeExpiry(subject))
    case .setRules(let prefix, let effects):
      return Self.successResponse(try await set(effects, for: prefix, subject, caller, isConfined: isConfined))
    case .removeRules(let prefix, let kinds, let keepsACL):
      var isFound = false
      let absent = try await record.change(subject) { settings throws(Failure) in
        let earlier = settings
        isFound = settings.remove(kinds, of: prefix, keepsACL: keepsACL) || isFound
        settings.closeTemporaryKeeps(atMilliseconds: Instant.wallMilliseconds)
        try settings.checkQuotas(after: earlier, isConfined: isConfined, subject)
      }
      guard isFound else {
        let reason = "there is no such rule for '\(PrintableText.escape(prefix))' (kvctl rule list)"
        throw .refused(Failure(.notFound, "\(subject): \(reason)"))
      }
      return Self.successResponse(absent)
    }
  }

  private var reports: FollowerReports? {
    notices.map { FollowerReports(values: record.values, notices: $0, settings: record.exchange.copy) }
  }

  /// Sets the rules of a prefix, and returns the hosts that do not use them yet. The client that sets a follow rule
  /// becomes the prefix's follower.
  private func set(
    _ effects: [PrefixRule.Effect], for prefix: [UInt8], _ subject: String, _ caller: Caller, isConfined: Bool
  )
    async throws(ExchangeError) -> [String]
  {
    let rules = effects.map { PrefixRule(prefix: prefix, $0) }
    let now = Instant.wallMilliseconds
    func edit(_ settings: inout SharedSettings) throws(Failure) {
      let before = settings
      for rule in rules {
        let earlier = FollowedPrefixes(settings.rules).rules.first { $0.prefix == prefix }?.following
        let following = rule.following?.storedRule(to: caller.name, after: earlier, atMilliseconds: now)
        settings.set(following.map(PrefixRule.Effect.following) ?? rule.effect, for: prefix)
      }
      settings.closeTemporaryKeeps(atMilliseconds: now)
      try settings.checkQuotas(after: before, isConfined: isConfined, subject)
    }
    guard let kind = WriteRuleKind(effects) else { return try await record.change(subject, edit) }
    return try await record.changeWriteRules(of: prefix, kind, subject, edit)
  }

  private static func successResponse(_ absent: [String]) -> Response {
    var object = JSONObject()
    object.add("unreached", absent)
    return .json(object.bytes)
  }

  private func receiveToken(_ cluster: Cluster, _ body: inout RequestBody) async throws(ExchangeError) -> Token {
    let line = try await body.receiveText(about: "TOKENS", bytesMax: SettingsRequest.bodyBytesMax)
    let (access, host) = (cluster.configuration.access, cluster.configuration.nodeName)
    guard access.usesClusterTokens else {
      let remedy = "set ClusterTokens=yes in [Access] on every host, or use a tokens file"
      throw .refused(
        Failure(.conflict, "TOKENS: \(host) does not use access keys that are kept in the cluster: \(remedy)"))
    }
    let list: TokenList
    do throws(ConfigurationError) { list = try TokenList(parsing: line, named: "TOKENS") } catch {
      throw .refused(Failure(.badRequest, "TOKENS: \(error.problems.first?.message ?? "")"))
    }
    guard list.count == 1, let token = list.tokens.first else {
      throw .refused(Failure(.badRequest, "TOKENS: expected one line as in a tokens file"))
    }
    guard access.tokens.token(named: token.name) == nil, access.tokens.token(digest: token.digest) == nil else {
      throw .refused(Failure(.conflict, "TOKENS: the tokens file of \(host) has that name or secret; choose another"))
    }
    return token
  }

  private func revoke(_ name: String, _ cluster: Cluster) async throws(ExchangeError) -> Response {
    var isFound = false
    // The change runs even if the access key is already gone: the request may be a retry of one that was interrupted
    // before all hosts were informed.
    let absent = try await record.change("TOKENS") { isFound = $0.revoke(name) || isFound }
    let access = cluster.configuration.access
    if let file = access.tokensFile, access.tokens.token(named: name) != nil {
      let remedy = "remove its line there on every host, and reload"
      throw .refused(Failure(.conflict, "TOKENS: \(name) is in the file \(file), and still works: \(remedy)"))
    }
    guard isFound else {
      throw .refused(Failure(.notFound, "TOKENS: there is no access key named \(name) (kvctl access-key list)"))
    }
    return Self.successResponse(absent)
  }

  private func describeClient(_ caller: Caller, reaching host: PeerAddress.Host?, _ configuration: Configuration)
    -> Response
  {
    var object = JSONObject()
    if let name = caller.name { object.add("name", name) }
    object.add("region", configuration.s3.reportedRegion)
    let own = configuration.peers.first { $0.name == configuration.nodeName }
    if configuration.tls.required == .no, let port = own?.address.port ?? configuration.listen.first?.port {
      object.add("plain_port", Int(port))
    }
    if let host, let authority, authority.isNeeded(toReach: host, peers: configuration.peers) {
      object.add("authority", authority.text)
    }
    return .json(object.bytes)
  }

  private func tokens() async -> Response {
    let (uses, absent) = await record.exchange.accessKeyUsesOnAllHosts()
    let cluster = record.values.current.value
    let sources = [("file", cluster.configuration.access.tokens), ("cluster", cluster.settings.tokens)]
    var object = JSONObject()
    let origin = cluster.settings.history.origin
    object.add(
      "tokens", sources.flatMap { source, list in list.tokens.map { Self.json($0, source, uses[$0], origin($0)) } })
    object.add("unreached", absent)
    return .json(object.bytes)
  }

  private static func json(_ token: Token, _ source: String, _ usedAtSeconds: Int?, _ origin: SettingsHistory.Origin?)
    -> JSONObject
  {
    var object = JSONObject()
    object.add("name", token.name)
    object.add("allow", token.grants.description)
    object.add("source", source)
    if token.signingSecret != nil { object.add("s3", 1) }
    if let day = token.until { object.add("until", day.description) }
    if let usedAtSeconds { object.add("used", HTTPDate(secondsSince1970: usedAtSeconds).timestamp) }
    if let origin { object.add("made", origin.time.timestamp) }
    if let name = origin?.author.tokenName, !name.isEmpty { object.add("made_by", name) }
    return object
  }

  private func rules(_ allowed: Grants, _ cluster: Cluster) async -> Response {
    .json(await RuleListing(record: record, notices: notices).document(for: allowed, cluster).bytes)
  }
}
