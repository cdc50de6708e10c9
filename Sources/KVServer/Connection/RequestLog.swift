import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Logging
import Synchronization

/// Runs an exchange, sees to it that the client learns how it failed, and counts it: for metrics and the access log.
struct RequestLog: Sendable {
  let metrics: Metrics
  let current: CurrentCluster
  let logger: Logger
  let load: ClientLoad
  private let refusedMessages = RefusedMessages()

  /// Runs one exchange with a client to its end.
  nonisolated(nonsending) func exchange(
    _ about: RequestLabels, of client: inout Client,
    _ exchange: nonisolated(nonsending) (inout Client) async throws(ExchangeError) -> Traffic
  ) async {
    let started = Instant.now
    metrics.begin(isForeground: about.isForeground)
    var traffic = Traffic()
    var outcome = RequestRecord.Outcome.ok
    do throws(ExchangeError) {
      traffic = try await exchange(&client)
    } catch {
      outcome = await end(error, about, of: &client)
    }
    client.body.memory = MemoryShare()
    let record = RequestRecord(
      operation: about.operation, dialect: client.dialect ?? .classic, outcome: outcome, peer: about.peer,
      traffic: traffic, seconds: Instant.now.seconds(since: started), isForeground: about.isForeground)
    metrics.end(record)
    if let disk = about.loadedDisk { load.add(traffic, toDisk: disk) }
    if current.value.configuration.logsAccess, !about.isMessage {
      log(.info, "access", about.fields.merging(record.fields) { $1 }, client)
    }
  }

  /// Turns away, and counts, a client that there is no place for.
  func admit(_ client: inout Client, asPeer isPeer: Bool, _ cluster: Cluster) throws(ExchangeError) {
    if client.isAdmitted(asPeer: isPeer) { return }
    metrics.refuseConnection(.tooMany)
    throw .refused(.tooManyConnections(at: cluster.configuration.nodeName))
  }

  /// A connection has begun, and was encrypted or not.
  func began(_ stream: borrowing Stream) {
    if let session = stream.session { metrics.countHandshake(isResumed: session.isResumed) }
  }

  /// A client began to encrypt a connection, and it came to nothing.
  func failedHandshake(_ error: TLSError, of client: borrowing Client) {
    metrics.refuseConnection(.failedHandshake)
    logger.info("connection ended: \(error)", metadata: ["client": "\(client.address)"])
  }

  nonisolated(nonsending) private func end(
    _ error: ExchangeError, _ about: RequestLabels, of client: inout Client
  ) async -> RequestRecord.Outcome {
    switch error {
    case .refused(let failure), .staleLayout(let failure):
      metrics.countRefusal(failure.kind)
      if !failure.isLogged, !about.isMessage || refusedMessages.isNews(failure) {
        log(failure.isOurs ? .warning : .info, "refused: \(Token.masked(failure.message))", about.fields, client)
      }
      do throws(StreamError) { try await client.send(.failure(failure)) } catch { client.abandon() }
      return failure.isOurs ? .serverError : .clientError
    case .broken(let reason):
      log(.info, "connection reset: \(reason)", about.fields, client)
      client.abandon()
      return .reset
    }
  }

  private func log(
    _ level: Logger.Level, _ message: String, _ fields: Logger.Metadata, _ client: borrowing Client
  ) {
    var fields = fields
    fields["client"] = "\(client.address)"
    logger.log(level: level, "\(message)", metadata: fields)
  }
}

/// The refused messages of other nodes. These repeat them many times a second, and the log is to have each reason once an hour.
private final class RefusedMessages: Sendable {
  private let errors = Mutex(RepeatedError())

  func isNews(_ failure: Failure) -> Bool { errors.withLock { $0.note(failure.message, at: .now) } }
}

/// What a request is about, for the code that records it. Log lines carry the fields under these names; in the journal each is
/// `KVNODE_` and the name.
struct RequestLabels: Sendable {
  /// `GET`, `LIST` and so on; `NONE` for what is no request.
  let operation: String
  /// The node that the request goes to, where that is another one.
  let peer: String?
  private let request: Request?
  /// The token that was shown, where one was.
  private let token: String?

  /// Something about a value that a gateway's client asks.
  init(_ operation: Operation, _ key: Key?, token: String?) {
    (self.operation, peer, self.token) = (operation.rawValue, nil, token)
    request = key.map { .value(ValueRequest(operation, $0)) }
  }

  init(_ arrival: Client.Arrival, _ route: Topology.Route, _ caller: Caller) {
    token = caller.name
    guard case .request(let request) = arrival else {
      (operation, peer, self.request) = ("NONE", nil, nil)
      return
    }
    operation = request.operationName
    peer = route.peer?.host
    self.request = request
  }

  /// Whether it is one of those that nodes send each other all the time.
  var isMessage: Bool { if case .message = request { true } else { false } }

  /// Whether a client waits for it, and not another node for itself.
  var isForeground: Bool {
    switch request {
    case .value(let request): request.options.blob == nil
    case .upload, .list, .versions: true
    case .node, .settings, .message, nil: false
    }
  }

  /// The disk on which it takes the time of moves; nil if it is a move itself, or about no value.
  var loadedDisk: Int? {
    guard case .value(let request) = request, request.options.blob == nil || request.operation == .put else {
      return nil
    }
    return request.relayed?.diskNumber ?? 0
  }

  /// What log lines say of it. They are made only where there is a line.
  var fields: Logger.Metadata {
    guard let request else { return [:] }
    var fields: Logger.Metadata = ["op": "\(operation)"]
    if case .value(let request) = request { fields["key"] = "\(Token.masked(request.key.description))" }
    if case .upload(let request) = request { fields["key"] = "\(Token.masked(request.key.description))" }
    if case .versions(let request) = request { fields["key"] = "\(Token.masked(PrintableText.escape(request.keys)))" }
    if let peer { fields["peer"] = "\(peer)" }
    if let token { fields["token"] = "\(token)" }
    if let mark = request.relayed { fields["relayed_by"] = "\(mark.node)" }
    return fields
  }
}
