import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Logging
import Synchronization

/// Runs an exchange, reports any failure to the client, and records the exchange in the metrics and the access log.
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
    if let disk = about.contendedDisk { load.add(traffic, toDisk: disk) }
    if current.value.configuration.logsAccess, !about.isPeerMessage {
      log(.info, "access", about.fields.merging(record.fields) { $1 }, client)
    }
  }

  /// Admits the client. If a connection limit has been reached, counts the refusal and throws.
  func admit(_ client: inout Client, asPeer isPeer: Bool, _ cluster: Cluster) throws(ExchangeError) {
    if client.isAdmitted(asPeer: isPeer) { return }
    metrics.countRefusedConnection(.tooMany)
    throw .refused(.tooManyConnections(at: cluster.configuration.nodeName))
  }

  /// Counts the TLS handshake of a new connection, if it is encrypted.
  func countHandshake(_ stream: borrowing Stream) {
    if let session = stream.session { metrics.countHandshake(isResumed: session.isResumed) }
  }

  /// Counts and logs a failed TLS handshake.
  func failedHandshake(_ error: TLSError, of client: borrowing Client) {
    metrics.countRefusedConnection(.failedHandshake)
    logger.info("connection ended: \(error)", metadata: ["client": "\(client.address)"])
  }

  nonisolated(nonsending) private func end(
    _ error: ExchangeError, _ about: RequestLabels, of client: inout Client
  ) async -> RequestRecord.Outcome {
    switch error {
    case .refused(let failure), .staleLayout(let failure):
      metrics.countRefusal(failure.kind)
      if !failure.isLogged, !about.isPeerMessage || refusedMessages.shouldLog(failure) {
        log(failure.isServerError ? .warning : .info, "refused: \(Token.masked(failure.message))", about.fields, client)
      }
      do throws(StreamError) { try await client.send(.failure(failure)) } catch { client.abandon() }
      return failure.isServerError ? .serverError : .clientError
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

/// Limits the logging of refused peer messages to once an hour for each reason, because peers repeat them many times a
/// second.
private final class RefusedMessages: Sendable {
  private let errors = Mutex(ErrorLogThrottle())

  func shouldLog(_ failure: Failure) -> Bool { errors.withLock { $0.note(failure.message, at: .now) } }
}

/// The attributes of a request that are recorded in logs and metrics. Log lines carry the fields under these names,
/// which the journal prefixes with `KVNODE_`.
struct RequestLabels: Sendable {
  /// `GET`, `LIST` and so on, or `NONE` for input that is not a request.
  let operation: String
  /// The node to which the request is routed, if that is another node.
  let peer: String?
  private let request: Request?
  private let caller: Caller

  /// Creates the labels for a gateway client's request about a value.
  init(_ operation: Operation, _ key: Key?, _ caller: Caller) {
    (self.operation, peer, self.caller) = (operation.rawValue, nil, caller)
    request = key.map { .value(ValueRequest(operation, $0)) }
  }

  init(_ arrival: Client.Arrival, _ route: Topology.Route, _ caller: Caller) {
    self.caller = caller
    guard case .request(let request) = arrival else {
      (operation, peer, self.request) = ("NONE", nil, nil)
      return
    }
    operation = request.operationName
    peer = route.peer?.host
    self.request = request
  }

  /// Whether the request is one of the routine messages between nodes.
  var isPeerMessage: Bool { if case .message = request { true } else { false } }

  /// Whether a client is waiting for the request, as opposed to another node's background work.
  var isForeground: Bool {
    switch request {
    case .value(let request): request.options.blob == nil
    case .upload, .list, .versions: true
    case .node, .settings, .message, nil: false
    }
  }

  /// The disk on which the request competes with moves for time. Nil if the request is itself part of a move, or
  /// concerns no value.
  var contendedDisk: Int? {
    guard case .value(let request) = request, request.options.blob == nil || request.operation == .put else {
      return nil
    }
    return request.relayMark?.diskNumber ?? 0
  }

  /// The request's fields for log lines. They are built only when a line is logged.
  var fields: Logger.Metadata {
    guard let request else { return [:] }
    var fields: Logger.Metadata = ["op": "\(operation)"]
    if case .value(let request) = request { fields["key"] = "\(Token.masked(request.key.description))" }
    if case .upload(let request) = request { fields["key"] = "\(Token.masked(request.key.description))" }
    if case .versions(let request) = request {
      fields["key"] = "\(Token.masked(PrintableText.escape(request.keyOrPrefix)))"
    }
    if let peer { fields["peer"] = "\(peer)" }
    if let token = caller.name { fields["token"] = "\(token)" }
    if let session = caller.session { fields["session"] = "\(Token.masked(session.name))" }
    if let mark = request.relayMark { fields["relayed_by"] = "\(mark.node)" }
    return fields
  }
}
