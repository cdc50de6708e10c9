import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// The path of every request, from the socket to the response. Each connection holds it, so it is shared.
final class ConnectionServer: Sendable {
  /// After so long without a request, a connection gives back the memory that serving took.
  private static let pauseMax = Duration.milliseconds(20)

  let requests: RequestHandler
  private let disks: DiskSet
  /// Whether it serves the `LocalPort`, on which only this process asks.
  private let isLocal: Bool
  let record: RequestLog
  private let access: AccessControl
  private let certificate: ServerCertificate
  private let s3: S3Gateway
  private let exchange: SettingsExchange
  private let settingsRecord: SettingsRecord
  private let settingsGate: SettingsGate
  private let founding: Founding
  private let backgroundTasks: BackgroundTasks

  init(
    requests: RequestHandler, disks: DiskSet, isLocal: Bool, record: RequestLog, access: AccessControl,
    certificate: ServerCertificate, s3: S3Gateway, exchange: SettingsExchange, settingsRecord: SettingsRecord,
    settingsGate: SettingsGate, founding: Founding, backgroundTasks: BackgroundTasks
  ) {
    (self.requests, self.disks, self.isLocal, self.record) = (requests, disks, isLocal, record)
    (self.access, self.certificate, self.s3, self.backgroundTasks) = (access, certificate, s3, backgroundTasks)
    (self.exchange, self.settingsRecord) = (exchange, settingsRecord)
    (self.settingsGate, self.founding) = (settingsGate, founding)
  }

  /// Serves one connection until it ends.
  ///
  /// A task keeps the memory of its deepest calls until it ends. So this one only waits, and requests are served by child tasks:
  /// an idle connection costs the same whatever it has asked before.
  nonisolated(nonsending) func connection(_ stream: consuming Stream, _ place: consuming Place) async {
    var client = Client(stream, place, requests.current)
    guard await isEncryptedAsOffered(&client) else { return }
    while true {
      let arrival = await client.nextRequest()
      let handoff = Handoff(client)
      async let paused = serveUntilPause(from: arrival, handoff.take())
      guard let paused = await paused else { return }
      client = paused.take()
    }
  }

  /// Serves what this host's disks ask each other, until the task is cancelled.
  func serve(_ port: LocalPort, on lanes: Lanes, _ budget: DescriptorBudget) async {
    let admission = Admission()
    await withDiscardingTaskGroup { connections in
      for await socket in port.arrivals {
        let configuration = requests.current.value.configuration
        // One client may need one for each copy.
        let limits = budget.limits(
          connectionsMax: max(configuration.limits.connectionsMax, 256) * configuration.cluster.copies)
        guard let entered = admission.enter(limits) else { continue }
        let (place, lane, idleTimeout) = (Handoff(entered), lanes.enter(), configuration.limits.idleTimeout)
        connections.addTask(executorPreference: lane.executor) {
          defer { lane.leave() }
          await self.connection(Stream(socket.take(), idleTimeout: idleTimeout), place.take())
        }
      }
    }
  }

  /// Serves requests that follow each other closely. Returns the client if it pauses; nil once the connection is closed.
  private func serveUntilPause(from first: Client.Arrival, _ client: consuming Client) async -> Handoff<Client>? {
    var arrival = first
    while true {
      if case .paused = arrival { return Handoff(client) }
      if case .gone = arrival { break }
      if !isLocal, certificate.isOutdated(client.body.stream) { client.closeAfterAnswer() }
      await serve(arrival, of: &client)
      guard client.isOpen else { break }
      // The others go first. Mostly the next request comes meanwhile and need not be waited for, which takes two system calls.
      await IOExecutor.yield()
      arrival = await client.nextRequest(pauseMax: Self.pauseMax)
    }
    await client.close()
    return nil
  }

  /// Goes through the handshake with those that begin one. False if that fails: then there is no client to answer.
  nonisolated(nonsending) private func isEncryptedAsOffered(_ client: inout Client) async -> Bool {
    guard !isLocal, let context = certificate.context else { return true }
    do throws(StreamError) {
      try await client.acceptTLS(context)
      record.began(client.body.stream)
      return true
    } catch {
      // What OpenSSL has said of the reason is to get there.
      client.body.stream.setResetOnClose(false)
      if case .tls(let reason) = error { record.failedHandshake(reason, of: client) }
      return false
    }
  }

  /// One request: a client that is admitted and has access is answered, and all is recorded.
  nonisolated(nonsending) private func serve(_ arrival: Client.Arrival, of client: inout Client) async {
    let first = requests.current.value
    let mustFound = first.topology.layoutVersion == nil && first.configuration.isListImplied && arrival.isAboutValues
    var cluster = mustFound ? await founding.foundAlone() : first
    if arrival.isAnsweredBySettings(cluster), settingsGate.lacksSettings {
      _ = await settingsGate.awaitSettings()
      cluster = requests.current.value
    }
    if arrival.dependsOnSettings(exchange, cluster) {
      if !exchange.isConfirmed { await exchange.confirm() }
      cluster = requests.current.value
    }
    if case .s3(let asked) = arrival { return await s3.serve(asked, cluster, of: &client) }
    if case .request(let request) = arrival, let number = request.relayed?.diskNumber, number > 0 {
      return await serve(request, atDisk: number, cluster, of: &client)
    }
    let route = RequestHandler.route(arrival, cluster.topology)
    let caller = access.caller(client, cluster)
    await record.exchange(RequestLabels(arrival, route, caller), of: &client) { client throws(ExchangeError) in
      switch arrival {
      case .gone, .paused, .s3: return Traffic()
      case .refused(let failure): throw .refused(failure)
      case .request(.value(let request))
      where client.probesHealth && request.relayed == nil:
        let answer = try await valueOrHealth(request, route, from: caller, cluster, &client)
        return try await requests.sender.send(answer, to: &client)
      case .request(var request):
        if try await admit(request, from: caller, cluster, &client) == .onlyCreating { request.demandAbsence() }
        if let writer = cluster.writer(caller.name), request.relayed == nil { request.attribute(to: writer) }
        if case .upload(var upload) = request {
          upload.tokenName = caller.name
          request = .upload(upload)
        }
        let answer = try await answer(request, route, from: caller, cluster, &client)
        return try await requests.sender.send(answer, to: &client)
      }
    }
  }

  /// Only here it is known who asks.
  nonisolated(nonsending) private func answer(
    _ request: Request, _ route: Topology.Route, from caller: Caller, _ cluster: Cluster, _ client: inout Client
  ) async throws(ExchangeError) -> Answer {
    switch request {
    case .node(.pass(let key, let seconds), _):
      return Answer(access.pass(to: key, for: caller, seconds: seconds, cluster))
    case .settings(let asked):
      if !request.hasBody { try await client.body.receiveNothing(for: request) }
      let allowed = access.grants(of: caller, at: client, cluster)
      let record = settingsRecord.attributed(to: caller.author(at: client.ipAddress, cluster))
      let service = SettingsService(
        record: record, settingsGate: settingsGate, notices: requests.node.own.notices.rules)
      return Answer(
        try await service.answer(asked, from: caller, allowed: allowed, cluster, &client.body))
    case .versions(.remove(let key, let name, _)):
      return try await record.logger.recording(by: caller.author(at: client.ipAddress, cluster)) { _ in
        .removal(of: name, key)
      } _: { () async throws(ExchangeError) in
        try await requests.answer(request, route, cluster, nil, &client.body)
      }
    default: return try await requests.answer(request, route, cluster, client.shown?.signature, &client.body)
    }
  }

  /// The same for what a node asks of one of the disks of `Disks=`. Whether it may, the host decides.
  nonisolated(nonsending) private func serve(
    _ request: Request, atDisk number: Int, _ host: Cluster, of client: inout Client
  ) async {
    let arrival = Client.Arrival.request(request)
    await record.exchange(RequestLabels(arrival, .own(.alone), .nobody), of: &client) { client throws(ExchangeError) in
      _ = try await admit(request, from: .nobody, host, &client)
      let visit = try DiskVisit(to: disks[number], number: number, host, about: request.subject)
      defer { withExtendedLifetime(visit) {} }
      let (disk, cluster, signature) = (visit.disk, visit.disk.files.current.value, client.shown?.signature)
      do throws(ExchangeError) {
        let answer = try await disk.answer(
          request, RequestHandler.route(arrival, cluster.topology), cluster, signature, &client.body)
        return try await disk.files.sender.send(answer, to: &client)
      } catch {
        throw visit.naming(error)
      }
    }
  }

  /// The value, if there is one that the client may read; else this node's health.
  nonisolated(nonsending) private func valueOrHealth(
    _ request: ValueRequest, _ route: Topology.Route, from caller: Caller, _ cluster: Cluster, _ client: inout Client
  ) async throws(ExchangeError) -> Answer {
    _ = try await admit(.node(.health), from: caller, cluster, &client)
    do throws(ExchangeError) {
      try await access.check(.value(request), from: caller, at: client, cluster)
      // Probes have no token. If they waited for the key's owners, one sick host would fail the probes of all.
      let isWanted = caller.name != nil ? true : await isFoundAtOnce(request.key)
      if isWanted { return try await requests.answer(.value(request), route, cluster, nil, &client.body) }
    } catch {
      guard [.notFound, .unauthorized, .forbidden].contains(error.kind) else { throw error }
    }
    return Answer(await requests.node.answer(NodeRequest(probeOfMinIO: request.key.bytes) ?? .health, cluster))
  }

  /// Whether the key's owners report a value within half the time that the most impatient probes allow.
  nonisolated(nonsending) private func isFoundAtOnce(_ key: Key) async -> Bool {
    let (values, found) = (requests.values.singleFiles, Mailbox<Bool>())
    let isAsked = backgroundTasks.take(about: nil) { found.put((try? await values.head(key)) != nil) }
    guard isAsked, case .message(true) = await found.next(until: .after(.milliseconds(500))) else { return false }
    return true
  }

  /// How far a request may go that was let in.
  private enum Admitted {
    case fully
    /// It must not change what is there.
    case onlyCreating
  }

  /// Refuses what may not be asked, and a client that there is no place for. A client that only claims to be a node, or was one, takes no
  /// node's place.
  nonisolated(nonsending) private func admit(
    _ request: Request, from caller: Caller, _ cluster: Cluster, _ client: inout Client
  ) async throws(ExchangeError) -> Admitted {
    let mark = request.relayed
    let doubt = isLocal ? nil : mark.flatMap { access.doubt(about: $0, request, at: client, cluster) }
    let isNode = doubt == nil && mark.map { cluster.mayBeNode($0.node) } ?? false
    try record.admit(&client, asPeer: isNode, cluster)
    if let doubt {
      // A node that has connected before a reload asks once more, and then shows what counts now.
      throw certificate.isOutdated(client.body.stream) ? .broken(reason: doubt.message) : .refused(doubt)
    }
    // A part of the cluster may have what no client may.
    if mark != nil { return .fully }
    if let failure = request.reservation { throw .refused(failure) }
    try await access.check(request, from: caller, at: client, cluster)
    try cluster.checkFollowing(request, from: caller)
    guard let need = request.need else { return .fully }
    if access.dependsOnRules([need], caller, at: client, cluster) { client.answerAsToPublic() }
    return access.allowsOnlyCreating(need, to: caller, at: client, cluster) ? .onlyCreating : .fully
  }
}
