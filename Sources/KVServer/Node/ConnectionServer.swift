import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// Implements the path of every request, from the socket to the response. It is a class so that all connections share
/// one instance.
final class ConnectionServer: Sendable {
  /// After this long without a request, a connection releases the memory that was used for serving.
  private static let pauseMax = Duration.milliseconds(20)

  let requests: RequestHandler
  let connections = OpenConnections()
  private let disks: DiskSet
  /// Whether this server serves the `LocalPort`, which receives requests only from this process.
  private let isLocal: Bool
  let requestLog: RequestLog
  private let access: AccessControl
  private let certificate: ServerCertificate
  private let s3: S3Gateway
  private let exchange: SettingsExchange
  private let settingsRecord: SettingsRecord
  private let settingsGate: SettingsGate
  private let founding: Founding
  private let backgroundTasks: BackgroundTasks

  init(
    requests: RequestHandler, disks: DiskSet, isLocal: Bool, requestLog: RequestLog, access: AccessControl,
    certificate: ServerCertificate, s3: S3Gateway, exchange: SettingsExchange, settingsRecord: SettingsRecord,
    settingsGate: SettingsGate, founding: Founding, backgroundTasks: BackgroundTasks
  ) {
    (self.requests, self.disks, self.isLocal, self.requestLog) = (requests, disks, isLocal, requestLog)
    (self.access, self.certificate, self.s3, self.backgroundTasks) = (access, certificate, s3, backgroundTasks)
    (self.exchange, self.settingsRecord) = (exchange, settingsRecord)
    (self.settingsGate, self.founding) = (settingsGate, founding)
  }

  /// Serves one connection until it ends.
  ///
  /// A task keeps the memory of its deepest calls until it ends. This task therefore only waits, and child tasks serve
  /// the requests, so the cost of an idle connection does not depend on its earlier requests.
  nonisolated(nonsending) func connection(_ stream: consuming Stream, _ place: consuming ConnectionPermit) async {
    let entry = connections.add()
    defer { connections.remove(entry) }
    var client = Client(stream, place, requests.current)
    guard await isEncryptedAsOffered(&client) else { return }
    while true {
      let arrival = await client.nextRequest()
      let handoff = Handoff(client)
      async let paused = serveUntilPause(from: arrival, handoff.take(), entry)
      guard let paused = await paused else { return }
      client = paused.take()
    }
  }

  /// Serves the requests between this host's disks, until the task is cancelled.
  func serve(_ port: LocalPort, on lanes: Lanes, _ budget: DescriptorBudget) async {
    let admission = Admission()
    await withDiscardingTaskGroup { connections in
      for await socket in port.incomingConnections {
        let configuration = requests.current.value.configuration
        // Moves and repair use this port too, however few clients are allowed.
        let limits = budget.limits(configuration, clientsMin: 256)
        guard let entered = admission.acquirePermit(limits) else { continue }
        let (place, lane, idleTimeout) = (Handoff(entered), lanes.enter(), configuration.limits.idleTimeout)
        connections.addTask(executorPreference: lane.executor) {
          defer { lane.leave() }
          await self.connection(Stream(socket.take(), idleTimeout: idleTimeout), place.take())
        }
      }
    }
  }

  /// Serves requests that arrive in quick succession. Returns the client when it pauses, or nil once the connection is
  /// closed.
  private func serveUntilPause(
    from first: Client.Arrival, _ client: consuming Client, _ entry: OpenConnections.Entry
  ) async -> Handoff<Client>? {
    var arrival = first
    while true {
      if case .paused = arrival { return Handoff(client) }
      if case .gone = arrival { break }
      if !isLocal, certificate.isOutdated(client.body.stream) { client.closeAfterAnswer() }
      entry.beginRequest(arrival)
      await serve(arrival, of: &client)
      guard client.isOpen else { break }
      entry.endRequest()
      // Let other connections run first. The next request usually arrives in the meantime, which saves the two system
      // calls of waiting for it.
      await IOExecutor.yield()
      arrival = await client.nextRequest(pauseMax: Self.pauseMax)
    }
    await client.close()
    return nil
  }

  /// Performs the TLS handshake if the client begins one. Returns false if the handshake fails, in which case no
  /// response can be sent.
  nonisolated(nonsending) private func isEncryptedAsOffered(_ client: inout Client) async -> Bool {
    guard !isLocal, let context = certificate.context else { return true }
    do throws(StreamError) {
      try await client.acceptTLS(context)
      requestLog.countHandshake(client.body.stream)
      return true
    } catch {
      // Close without a reset, so that OpenSSL's alert with the reason reaches the client.
      client.body.stream.setResetOnClose(false)
      if case .tls(let reason) = error { requestLog.failedHandshake(reason, of: client) }
      return false
    }
  }

  /// Serves one request: checks admission and access, sends the response, and records the request in the log and the
  /// metrics.
  nonisolated(nonsending) private func serve(_ arrival: Client.Arrival, of client: inout Client) async {
    let first = requests.current.value
    let mustFound = first.topology.layoutVersion == nil && first.configuration.isListImplied && arrival.isAboutValues
    var cluster = mustFound ? await founding.foundSingleHostCluster() : first
    if arrival.isServedFromLocalSettings(cluster), settingsGate.lacksSettings {
      _ = await settingsGate.awaitSettings()
      cluster = requests.current.value
    }
    if arrival.dependsOnSettings(exchange, cluster) {
      if !exchange.isConfirmed { await exchange.confirm() }
      cluster = requests.current.value
    }
    if case .s3(let asked) = arrival { return await s3.serve(asked, cluster, of: &client) }
    if case .request(let request) = arrival, let number = request.relayMark?.diskNumber, number > 0 {
      return await serve(request, atDisk: number, cluster, of: &client)
    }
    let route = RequestHandler.route(arrival, cluster.topology)
    let caller = access.caller(client, cluster)
    await requestLog.exchange(RequestLabels(arrival, route, caller), of: &client) { client throws(ExchangeError) in
      switch arrival {
      case .gone, .paused, .s3: return Traffic()
      case .refused(let failure): throw .refused(failure)
      case .request(.value(let request))
      where client.probesHealth && request.relayMark == nil:
        let answer = try await valueOrHealth(request, route, from: caller, cluster, &client)
        return try await requests.sender.send(answer, to: &client)
      case .request(var request):
        if try await admit(request, from: caller, cluster, &client) == .onlyCreating { request.requireAbsence() }
        if let writer = cluster.writer(caller.name), request.relayMark == nil { request.attribute(to: writer) }
        if case .upload(var upload) = request {
          upload.tokenName = caller.name
          request = .upload(upload)
        }
        let answer = try await answer(request, route, from: caller, cluster, &client)
        return try await requests.sender.send(answer, to: &client)
      }
    }
  }

  /// Produces the response to a request. Requests that depend on the caller's identity are handled here, because later
  /// stages do not know it.
  nonisolated(nonsending) private func answer(
    _ request: Request, _ route: Topology.Route, from caller: Caller, _ cluster: Cluster, _ client: inout Client
  ) async throws(ExchangeError) -> Answer {
    switch request {
    case .node(.pass(let key, let seconds), _):
      return Answer(access.issueReadPass(to: key, for: caller, seconds: seconds, cluster))
    case .settings(let asked):
      if !request.hasBody { try await client.body.receiveNothing(for: request) }
      let allowed = access.grants(of: caller, at: client, cluster)
      let record = settingsRecord.attributed(to: caller.author(at: client.ipAddress, cluster))
      let service = SettingsService(
        record: record, settingsGate: settingsGate, notices: requests.node.ownStatus.notices.rules,
        authority: certificate.authority)
      return Answer(
        try await service.answer(asked, from: caller, allowed: allowed, cluster, &client.body))
    case .versions(.remove(let key, let name, _)):
      return try await requestLog.logger.recording(by: caller.author(at: client.ipAddress, cluster)) { _ in
        .removal(of: name, key)
      } _: { () async throws(ExchangeError) in
        try await requests.answer(request, route, cluster, nil, &client.body)
      }
    default: return try await requests.answer(request, route, cluster, client.credentials?.signature, &client.body)
    }
  }

  /// Serves a node's request to one of the disks of `Disks=`. The host decides whether the request is authorized.
  nonisolated(nonsending) private func serve(
    _ request: Request, atDisk number: Int, _ host: Cluster, of client: inout Client
  ) async {
    let arrival = Client.Arrival.request(request)
    await requestLog.exchange(RequestLabels(arrival, .own(.standalone), .anonymous), of: &client) {
      client throws(ExchangeError) in
      _ = try await admit(request, from: .anonymous, host, &client)
      let addressed = disks[number]
      if addressed == nil, case .message = request, !client.body.awaitsContinue {
        // An unread message would close the connection, so that each refusal would cost both hosts a TLS handshake.
        _ = try await client.body.receiveMessage(request, client.credentials?.signature)
      }
      let visit = try DiskRequestGuard(to: addressed, number: number, host, about: request.subject)
      defer { withExtendedLifetime(visit) {} }
      let (disk, cluster, signature) = (visit.disk, visit.disk.files.current.value, client.credentials?.signature)
      do throws(ExchangeError) {
        let answer = try await disk.answer(
          request, RequestHandler.route(arrival, cluster.topology), cluster, signature, &client.body)
        return try await disk.files.sender.send(answer, to: &client)
      } catch {
        throw visit.addingDiskName(error)
      }
    }
  }

  /// Returns the value if one exists that the client may read, and otherwise this node's health.
  nonisolated(nonsending) private func valueOrHealth(
    _ request: ValueRequest, _ route: Topology.Route, from caller: Caller, _ cluster: Cluster, _ client: inout Client
  ) async throws(ExchangeError) -> Answer {
    _ = try await admit(.node(.health), from: caller, cluster, &client)
    do throws(ExchangeError) {
      try await access.check(.value(request), from: caller, at: client, cluster)
      // Health probes have no access key. If they waited for the key's owners, one failing host would fail the probes
      // of all hosts.
      let isWanted = caller.name != nil ? true : await isFoundAtOnce(request.key)
      if isWanted { return try await requests.answer(.value(request), route, cluster, nil, &client.body) }
    } catch {
      guard [.notFound, .unauthorized, .forbidden].contains(error.kind) else { throw error }
    }
    return Answer(await requests.node.answer(NodeRequest(probeOfMinIO: request.key.bytes) ?? .health, cluster))
  }

  /// Returns whether the key's owners report a value within half of the shortest timeout that health probes use.
  nonisolated(nonsending) private func isFoundAtOnce(_ key: Key) async -> Bool {
    let (values, found) = (requests.values.singleFiles, Mailbox<Bool>())
    let isAsked = backgroundTasks.submit(about: nil) { found.put((try? await values.head(key)) != nil) }
    guard isAsked, case .message(true) = await found.next(until: .after(.milliseconds(500))) else { return false }
    return true
  }

  /// The extent to which an admitted request is allowed.
  private enum Admitted {
    case fully
    /// The request may create a value, but must not change an existing one.
    case onlyCreating
  }

  /// Throws if the request is not allowed, or if there is no capacity for the client. A client that only claims to be a
  /// node, or that used to be one, cannot use the connections that are reserved for nodes.
  nonisolated(nonsending) private func admit(
    _ request: Request, from caller: Caller, _ cluster: Cluster, _ client: inout Client
  ) async throws(ExchangeError) -> Admitted {
    let mark = request.relayMark
    let doubt = isLocal ? nil : mark.flatMap { access.peerRefusal(about: $0, request, at: client, cluster) }
    let isNode = doubt == nil && mark.map { cluster.mayBeNode($0.node) } ?? false
    try requestLog.admit(&client, asPeer: isNode, cluster)
    if let doubt {
      // A node that connected before a reload retries on a new connection, and then presents its current certificate.
      throw certificate.isOutdated(client.body.stream) ? .broken(reason: doubt.message) : .refused(doubt)
    }
    if let mark {
      if request.isAboutData { try requests.peerRequests.checkNotOutdated(mark, about: request.subject) }
      // Members of the cluster may make requests that no client may make.
      return .fully
    }
    if let failure = request.nodeOnlyRefusal { throw .refused(failure) }
    try await access.check(request, from: caller, at: client, cluster)
    try cluster.checkFollowing(request, from: caller)
    guard let need = request.requiredPermission else { return .fully }
    if access.dependsOnRules([need], caller, at: client, cluster) { client.restrictResponseToPublic() }
    return access.allowsOnlyCreating(need, to: caller, at: client, cluster) ? .onlyCreating : .fully
  }
}

extension Request {
  /// False for the requests that an outdated host may make, and for messages, which are checked once they are decoded.
  fileprivate var isAboutData: Bool {
    switch self {
    case .node, .message: false
    case .value, .upload, .list, .settings, .versions: true
    }
  }
}
