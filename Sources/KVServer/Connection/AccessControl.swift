import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import KVWire
import Synchronization

/// Authorizes requests: by address and, where the caller's identity matters, by access key.
final class AccessControl: Sendable {
  private static let unknownToken = "the token is not known here"

  private let failedCallers = Mutex(FailedCallers())
  /// The key that signs passes if the hosts share no secret. Such passes are not valid on other nodes, nor on this node
  /// after a restart.
  let ownKey = [UInt8].random(count: 32)
  /// Nil if only the configuration counts.
  private let settings: SettingsExchange?

  init(settings: SettingsExchange? = nil) { self.settings = settings }

  /// Identifies the caller. If no access keys are configured, credentials are ignored.
  func caller(_ client: borrowing Client, _ cluster: Cluster) -> Caller {
    guard cluster.access.hasTokens else { return .anonymous }
    let credential = client.credentials?.credential ?? .none
    if case .pass(let pass) = credential { return caller(pass, cluster) }
    return Self.caller(credential, certifiedAs: client.body.stream.clientName, cluster.access)
  }

  /// Identifies the caller on the admin port.
  static func caller(_ credential: Credential, over stream: borrowing Stream, _ access: Access) -> Caller {
    access.adminRequiresTokens ? caller(credential, certifiedAs: stream.clientName, access) : .anonymous
  }

  /// Identifies the caller. A credential in the request takes precedence over the connection's certificate.
  private static func caller(_ credential: Credential, certifiedAs name: String?, _ access: Access) -> Caller {
    switch credential {
    case .none:
      guard let token = name.flatMap(access.tokens.token(named:)) else { return .anonymous }
      return holder(of: token)
    case .unusable(let reason): return .unknown(reason: reason)
    case .pass: return .unknown(reason: "a pass is for the port for clients")
    case .token(let text, let name):
      guard let token = access.tokens.token(digest: SHA256.digest(Array(text.utf8))) else {
        return .unknown(reason: unknownToken)
      }
      if let name, name != token.name { return .unknown(reason: "the token has another name") }
      return holder(of: token)
    }
  }

  static func holder(of token: Token, _ session: Session? = nil) -> Caller {
    guard let day = token.until, day.isOver(at: .now) else {
      return .holder(of: token, session)
    }
    return .unknown(reason: "the token \(token.name) was good until \(day)")
  }

  /// Throws if the client may not make the request. Repeated invalid access keys delay the response.
  nonisolated(nonsending) func check(
    _ request: Request, from caller: Caller, at client: borrowing Client, _ cluster: Cluster
  ) async throws(ExchangeError) {
    guard let need = request.requiredPermission else {
      if case .settings = request { return try await check([], request.subject, from: caller, at: client, cluster) }
      let failure =
        refusalOfAddress(request.subject, isPeer: false, client, cluster)
        ?? refusalOfUnknownHostName([], caller, client, cluster)
      if let failure { throw .refused(failure) }
      return
    }
    var needs = if case .versions(let request) = request { request.requiredPermissions } else { [need] }
    // On a host without access keys, every client counts as having the follower's access key.
    if request.isFromFollower { needs.append(RequiredPermission(.manage, keyOrPrefix: need.keyOrPrefix)) }
    // A public rule exposes values, but not their old versions or the uploads of other clients.
    switch request {
    case .node(.leftovers, _), .versions: try checkWithoutRules(needs, request.subject, caller, client, cluster)
    default: break
    }
    do throws(ExchangeError) {
      try await check(needs, request.subject, from: caller, at: client, cluster)
    } catch {
      // The web page contains nothing that needs protection, and prompts for an access key itself.
      guard case .node(.page, _) = request, case .refused(let failure) = error, failure.kind == .unauthorized else {
        throw error
      }
    }
  }

  /// Throws if only a public rule would allow one of the needs.
  private func checkWithoutRules(
    _ needs: [RequiredPermission], _ subject: String, _ caller: Caller, _ client: borrowing Client, _ cluster: Cluster
  ) throws(ExchangeError) {
    if let failure = refusalOfUnknownHostName([], caller, client, cluster) { throw .refused(failure) }
    let own = cluster.configuration.access
    let anonymous = own.anonymousGrants(isOwnHost: client.isOnOwnHost)
    for need in needs where own.checksPermissions && permits(need, to: caller, at: client, cluster.access) {
      if let failure = Self.refusal(of: need, subject, caller, anonymous, own) { throw .refused(failure) }
    }
  }

  /// Throws unless the client has all the permissions in `needs`. If `needs` is empty, the client must have an access
  /// key or at least some anonymous permission.
  nonisolated(nonsending) func check(
    _ needs: [RequiredPermission], _ subject: @autoclosure () -> String, from caller: Caller,
    at client: borrowing Client,
    _ cluster: Cluster
  ) async throws(ExchangeError) {
    if let failure = refusalOfAddress(subject(), isPeer: false, client, cluster) { throw .refused(failure) }
    if let failure = refusalOfUnknownHostName(needs, caller, client, cluster) { throw .refused(failure) }
    try checkEncryption(subject(), of: client, cluster)
    guard cluster.access.checksPermissions || cluster.configuration.tls.required != .no else { return }
    if case .unknown(let reason) = caller {
      await throttle(client.ipAddress)
      if reason == Self.unknownToken, let failure = cluster.failureIfNotJoined(subject()) { throw .refused(failure) }
      throw .refused(Failure(.unauthorized, "\(subject()): \(reason)", code: .accessKeyRejected))
    }
    let access = cluster.access
    let anonymous = access.anonymousGrants(isOwnHost: client.isOnOwnHost)
    for need in needs {
      if let failure = Self.refusal(of: need, subject(), caller, anonymous, access) { throw .refused(failure) }
    }
    if needs.isEmpty, access.checksPermissions, caller.name == nil, anonymous == .none {
      throw .refused(Failure(.unauthorized, "\(subject()): a token is needed", code: .accessKeyRequired))
    }
    if let token = caller.token { settings?.copy.noteUse(of: token) }
    guard let settings, cluster.usesSettings, !settings.isConfirmed,
      !StaleAccessPolicy(caller: caller, isOwnHost: client.isOnOwnHost, cluster: cluster, settings: settings).allows(
        needs)
    else { return }
    let reason = "\(cluster.topology.hostName) reaches too few hosts to know whether access keys and rules have changed"
    throw .refused(Failure(.unavailable, "\(subject()): \(reason)", outcome: WriteOutcome.none))
  }

  /// Throws if the connection is unacceptable for every caller, because of its address or its lack of encryption.
  func checkConnection(_ subject: String, of client: borrowing Client, _ cluster: Cluster) throws(ExchangeError) {
    if let failure = refusalOfAddress(subject, isPeer: false, client, cluster) { throw .refused(failure) }
    try checkEncryption(subject, of: client, cluster)
  }

  private func checkEncryption(_ subject: @autoclosure () -> String, of client: borrowing Client, _ cluster: Cluster)
    throws(ExchangeError)
  {
    if cluster.configuration.tls.required != .no, !client.body.stream.isEncrypted {
      throw .refused(.notEncrypted(subject()))
    }
  }

  /// Returns the refusal for a request under an unknown host name, if any. A site that has pointed its own name at this
  /// node's address (DNS rebinding) has no access key, but has the rights of its visitor's machine. Under an unknown
  /// name, a client without an access key can therefore read only what is public.
  func refusalOfUnknownHostName(
    _ needs: [RequiredPermission], _ caller: Caller, _ client: borrowing Client, _ cluster: Cluster
  )
    -> Failure?
  {
    guard let name = client.unknownName, caller.name == nil else { return nil }
    // The request is refused later, for its credential.
    if case .unknown = caller { return nil }
    guard name.isRead else { return name.refusal }
    let isClosed = cluster.configuration.access.anonymousGrants(isOwnHost: client.isOnOwnHost) == .none
    return isClosed || !needs.isEmpty && needs.allSatisfy(cluster.access.publicGrants.permit) ? nil : name.refusal
  }

  /// Returns the client's permissions from its access key and from the configuration. Public prefixes are omitted,
  /// because their names may be meant as secrets.
  func grants(of caller: Caller, at client: borrowing Client, _ cluster: Cluster) -> Grants {
    let access = cluster.configuration.access
    guard let token = caller.token else { return access.anonymousGrants(isOwnHost: client.isOnOwnHost) }
    let grants = token.grants.adding(access.grantsForEveryClient)
    return caller.session == nil ? grants : grants.removing(.manage)
  }

  /// Returns whether the client has the permission in `need`. Without access settings, every client has it.
  func permits(_ need: RequiredPermission, to caller: Caller, at client: borrowing Client, _ access: Access) -> Bool {
    !access.checksPermissions
      || Self.refusal(of: need, "", caller, access.anonymousGrants(isOwnHost: client.isOnOwnHost), access) == nil
  }

  /// Returns whether an allowed request is allowed only by a public rule. Under an unknown host name, nothing else
  /// allows a client without an access key.
  func dependsOnRules(
    _ needs: @autoclosure () -> [RequiredPermission], _ caller: Caller, at client: borrowing Client, _ cluster: Cluster
  ) -> Bool {
    guard cluster.access.publicGrants != .none else { return false }
    if client.unknownName != nil, caller.name == nil { return true }
    return !needs().allSatisfy { permits($0, to: caller, at: client, cluster.configuration.access) }
  }

  /// Throws unless the client has the permission for at least some keys below the prefix in `need`.
  func checkPermitsAnyKey(
    _ need: RequiredPermission, _ subject: String, from caller: Caller, at client: borrowing Client, _ access: Access
  ) throws(ExchangeError) {
    guard access.checksPermissions else { return }
    let anonymous = access.anonymousGrants(isOwnHost: client.isOnOwnHost)
    let held = if let token = caller.token { [token.grants, access.grantsForEveryClient] } else { [anonymous] }
    if held.contains(where: { $0.permitAny(need.permission, below: need.keyOrPrefix) }) { return }
    if let failure = Self.refusal(of: need, subject, caller, anonymous, access) { throw .refused(failure) }
  }

  /// Returns whether a client that satisfies `need` may only create values, and not change existing ones.
  func allowsOnlyCreating(
    _ need: RequiredPermission, to caller: Caller, at client: borrowing Client, _ cluster: Cluster
  ) -> Bool {
    need.permission == .create
      && !permits(RequiredPermission(.write, keyOrPrefix: need.keyOrPrefix), to: caller, at: client, cluster.access)
  }

  /// Returns the reason why the admin port refuses a request that requires `need`, or nil if the request is allowed.
  func refusal(
    ofAdmin need: RequiredPermission?, _ subject: String, _ credential: Credential, over stream: borrowing Stream,
    isOwnHost: Bool, _ cluster: Cluster
  ) async -> Failure? {
    let (configuration, access) = (cluster.configuration, cluster.access)
    guard let need else { return nil }
    // Traffic that stays on the host need not be encrypted.
    if configuration.tls.required == .all, !stream.isEncrypted, !isOwnHost { return .notEncrypted(subject) }
    guard access.adminRequiresTokens else { return nil }
    let caller = Self.caller(credential, over: stream, access)
    if case .unknown(let reason) = caller {
      await throttle(stream.peer?.address)
      return Failure(.unauthorized, "\(subject): \(reason)", code: .accessKeyRejected)
    }
    if let token = caller.token { settings?.copy.noteUse(of: token) }
    return Self.refusal(of: need, subject, caller, access.anonymous ?? .none, access)
  }

  /// Returns the refusal if the caller lacks the permission in `need`. It reveals nothing about the stored values.
  static func refusal(
    of need: RequiredPermission, _ subject: @autoclosure () -> String, _ caller: Caller, _ anonymous: Grants,
    _ access: Access
  ) -> Failure? {
    // The message names `write`, because no client needs to be told about the lesser `create` permission.
    let permission = need.permission == .create ? .write : need.permission
    if let token = caller.token {
      if permission == .manage, caller.session != nil {
        return Failure(.forbidden, "\(subject()): a temporary key never has manage permission", code: .permissionDenied)
      }
      // An access key needs no permission of its own for anything that every client may do.
      if token.grants.permit(need) || access.grantsForEveryClient.permit(need) { return nil }
      return Failure(
        .forbidden, "\(subject()): the token \(token.name) lacks \(permission) permission", code: .permissionDenied)
    }
    if anonymous.permit(need) { return nil }
    guard access.hasTokens else {
      return Failure(
        .forbidden, "\(subject()): nobody has \(permission) permission (Anonymous=)", code: .permissionDenied)
    }
    return Failure(.unauthorized, "\(subject()): a token is needed\(Failure.accessKeyHint)", code: .accessKeyRequired)
  }

  /// Delays the response to a client that repeatedly presents invalid access keys or signatures.
  nonisolated(nonsending) func throttle(_ address: IPAddress?) async {
    let pause = failedCallers.withLock { $0.failed(address, at: .now) }
    if pause > .zero { _ = await IOExecutor.current.wait(until: .after(pause), interruptible: true) }
  }
}

extension Cluster {
  /// Returns the failure for an unknown access key on a host that has not joined its cluster yet, and so cannot know
  /// whether the key is valid.
  func failureIfNotJoined(_ subject: String) -> Failure? {
    guard access.usesClusterTokens, configuration.peers.count > 1, topology.layout == nil, settings.tokens.count == 0
    else { return nil }
    let reason = "\(topology.hostName) has not joined its cluster yet, and does not have the access keys"
    return Failure(.unavailable, "\(subject): \(reason)", outcome: WriteOutcome.none)
  }
}
