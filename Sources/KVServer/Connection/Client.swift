import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// An accepted connection: reads the client's requests and writes the responses, in the client's dialect.
struct Client: ~Copyable {
  /// The result of waiting for the next request.
  ///
  /// The enum is boxed because a request is large, and idle connections would otherwise reserve memory for one.
  indirect enum Arrival {
    case request(Request)
    /// A request in the S3 dialect, whether valid or not.
    case s3(S3Arrival)
    /// Input that is not a valid request, or that exceeds the limits. If necessary, the connection is closed after the
    /// response.
    case refused(Failure)
    /// No request will arrive: the client has left, or the connection was idle for too long.
    case gone
    /// Nothing arrived within the given time. The connection stays open.
    case paused
  }

  /// The credentials that a request presents to identify its sender. This is a class to keep connections small, since
  /// most requests present none and many connections are idle.
  final class PresentedCredentials: Sendable {
    /// A client's credential.
    let credential: Credential
    /// Another node's signature.
    let signature: PeerSignature?

    init(_ credential: Credential) { (self.credential, signature) = (credential, nil) }

    init?(_ head: HTTPRequestHead) {
      (credential, signature) = (Credential(head), PeerSignature(head))
      if credential == .none, signature == nil { return nil }
    }
  }

  /// Describes a request that was sent to a host name that is not known to belong to this node.
  final class UnknownName: Sendable {
    let refusal: Failure
    let isRead: Bool

    init(_ refusal: Failure, isRead: Bool) { (self.refusal, self.isRead) = (refusal, isRead) }
  }

  /// The inputs, apart from the request itself, that affect the response.
  struct ResponseOptions {
    /// The CORS fields that the response carries for scripts of other sites.
    var fields = HTTPFields()
    /// The folder that a browser is redirected to if the value does not exist.
    var folder: String?
    /// Whether to respond with the node's health if there is no such value that the client may read.
    var isHealthProbe = false
    /// Whether the request is a CORS preflight that a rule allows.
    var isPreflightOfRule = false
    /// Whether only a public rule allows the request.
    var isOfPublic = false
    var unknownName: UnknownName?

    func answer(to response: Response) -> Response {
      if isPreflightOfRule, case .methods = response { return .written(HTTPResponseHead(status: 200), []) }
      guard let folder, case .failure(let failure) = response, failure.kind == .notFound else { return response }
      return .written(HTTPResponseHead(status: 302, fields: ["Location": folder, "Cache-Control": "no-store"]), [])
    }
  }

  /// The connection, and the current request's body on it.
  var body: RequestBody
  private var connectionState = ConnectionState()
  private let peer: SocketAddress?
  /// Whether the client runs on this host.
  let isOnOwnHost: Bool
  private var permit: ConnectionPermit
  /// The cluster snapshot from when the connection was accepted.
  private let cluster: Cluster
  /// The live cluster, needed because CORS rules can change while a browser keeps its connection open.
  private let current: CurrentCluster
  /// The options for the response to the current request. They have their defaults until the request's head has been
  /// read.
  private var responseOptions = ResponseOptions()
  /// The credentials that the current request presents.
  private(set) var credentials: PresentedCredentials?
  /// The current request if an S3 client sent it, in which case the response has S3's format.
  private var s3: S3Arrival?

  init(_ stream: consuming Stream, _ place: consuming ConnectionPermit, _ current: CurrentCluster) {
    peer = stream.peer
    isOnOwnHost = stream.isOwnHost(peer?.address)
    body = RequestBody(stream)
    self.permit = place
    (self.current, cluster) = (current, current.value)
  }

  private var limits: Limits { cluster.limits }

  /// The remote address, for log lines.
  var address: String { peer?.description ?? "a closed connection" }

  /// The remote address without the port, if it is known.
  var ipAddress: IPAddress? { peer?.address }

  /// Whether another request may follow.
  var isOpen: Bool { connectionState.isOpen }

  /// Whether the current request is for a path that tools made for MinIO use as a health probe.
  var probesHealth: Bool { responseOptions.isHealthProbe }

  /// Set if the current request was sent to a host name that is not known to belong to this node.
  var unknownName: UnknownName? { responseOptions.unknownName }

  /// The client's dialect, once it is known.
  var dialect: Dialect? { connectionState.dialect }

  /// Performs the TLS handshake if the client begins one.
  mutating func acceptTLS(_ context: TLSContext) async throws(StreamError) {
    try await body.stream.acceptTLS(context, until: .after(limits.headerTimeout), by: permit.interrupter)
  }

  /// Reads the next request's head. With `pauseMax`, waits no longer than that for its first byte.
  nonisolated(nonsending) mutating func nextRequest(pauseMax: Duration? = nil) async -> Arrival {
    let messages = HeadReader(interrupter: permit.interrupter)
    let isFirst = connectionState.dialect == nil
    if !isFirst { permit.markIdle() }
    (responseOptions, credentials, s3) = (ResponseOptions(), nil, nil)
    (body.isBodyRequested, body.answerFields) = (false, nil)
    do throws(StreamError) {
      var arrival: Arrival?
      let patience: HeadReader.HeadTimeout =
        isFirst ? .whole(limits.headerTimeout) : .fromFirstByte(limits.headerTimeout, pauseMax: pauseMax)
      _ = try await messages.head(from: &body.stream, within: patience) { stream in
        arrival = parseRequestHead(
          &stream, &connectionState, &body.reader, cluster.configuration.s3, current.value.crossOrigin,
          &responseOptions,
          &credentials)
        return arrival != nil
      }
      if case .s3(let asked)? = arrival { s3 = asked }
      body.awaitsContinue = connectionState.awaitsContinue
      // An S3 client expects a different kind of progress report, and a classic client expects none.
      body.acceptsProgress = connectionState.takesInterimAnswers && s3 == nil
      if let arrival { return permit.resume() ? arrival : .gone }
      guard body.stream.unread.isEmpty else {
        return refuse(Failure(.badRequest, "the connection ended inside the request"))
      }
      return recordDisconnect(inOrder: true)
    } catch {
      if pauseMax != nil, error == .timedOut, body.stream.unread.isEmpty { return .paused }
      // If no byte has arrived, send no error: the client's next request may be in flight, and the client would take
      // the error for its response.
      guard error == .timedOut, !body.stream.unread.isEmpty else { return recordDisconnect(inOrder: isFirst) }
      return refuse(Failure(.timedOut, "no complete request within \(limits.headerTimeout) (HeaderTimeout=)"))
    }
  }

  /// Admits the request as a peer's or a client's. Returns false if the limit for that role has been reached, in which
  /// case the next response is the connection's last.
  mutating func isAdmitted(asPeer isPeer: Bool) -> Bool {
    if !isPeer { body.memory = MemoryShare(of: permit.memory) }
    if permit.assignRole(asPeer: isPeer) { return true }
    connectionState.closeAfterAnswer()
    return false
  }

  /// Makes the response to the current request omit everything that a public rule does not expose.
  mutating func restrictResponseToPublic() { responseOptions.isOfPublic = true }

  /// Closes the connection after the response to the current request.
  mutating func closeAfterAnswer() { connectionState.closeAfterAnswer() }

  /// Notifies the client that its response will take a while. An S3 client receives the beginning of the response,
  /// followed by whitespace.
  nonisolated(nonsending) mutating func sendProgress() async throws(StreamError) {
    guard let s3 else { return try await body.sendProgress() }
    if connectionState.isAnswering { return try await body.stream.send(S3Arrival.keepAliveChunk) }
    guard let beginning = s3.earlyResponse else { return }
    let exchange = connectionState.beginResponse(isBodyRead: body.reader.isComplete, isFollowed: true)
    try await body.stream.send(encode(beginning, exchange))
    perform(connectionState.responseSent())
  }

  /// Sends a response. The bytes of a value are either passed in `value`, or must be sent afterwards and followed by
  /// `endValue`.
  nonisolated(nonsending) mutating func send(_ response: Response, value: [UInt8]? = nil) async throws(StreamError) {
    let isFollowed = if case .value(let head) = response { value == nil && !head.offsets.isEmpty } else { false }
    if let s3, connectionState.isAnswering { return try await sendRest(of: response, s3) }
    let response = s3?.answer(to: response, by: cluster.configuration.nodeName) ?? responseOptions.answer(to: response)
    let exchange = connectionState.beginResponse(isBodyRead: body.reader.isComplete, isFollowed: isFollowed)
    let bytes =
      switch exchange.dialect {
      case .classic: ClassicDialect.encode(response) + (value ?? [])
      case .http: encode(response, exchange, value ?? [])
      }
    // A head is held back until the first bytes of its value. In a packet of its own it would wake the client
    // needlessly, which made a 128 MiB value from memory take a third longer. With encryption the head is sent at once,
    // because kernel TLS would hold it back for as long as no bytes follow.
    try await body.stream.send(bytes, more: connectionState.isAnswering && !body.stream.isEncrypted)
    perform(connectionState.responseSent())
  }

  nonisolated(nonsending) private mutating func sendRest(of response: Response, _ s3: S3Arrival)
    async throws(StreamError)
  {
    try await body.stream.send(s3.remainder(of: response, by: cluster.configuration.nodeName))
    endValue()
  }

  private func encode(_ response: Response, _ exchange: ConnectionState.Exchange, _ value: [UInt8] = []) -> [UInt8] {
    var fields = responseOptions.fields
    if let more = body.answerFields { fields.append(contentsOf: more) }
    return HTTPDialect.encode(
      response, keepAlive: exchange.keepsAlive, headOnly: exchange.wantsHeadOnly, now: .now, crossOrigin: fields,
      isOfPublic: responseOptions.isOfPublic, value: value)
  }

  /// Records that the whole value has been passed to the kernel, which will deliver it. Until this call, anything that
  /// ends the connection resets it: if the process dies, the client must not see a clean close after half a value.
  mutating func endValue() { perform(connectionState.sentValue()) }

  /// Makes the connection end in a reset, because the response is incomplete.
  mutating func abandon() { connectionState.abandon() }

  /// Closes the connection in the way that its state requires.
  consuming func close() async {
    switch connectionState.ending {
    case .byReset: body.stream.setResetOnClose(true)
    case .atOnce: await body.stream.trySendCloseNotify()
    case .inOrder:
      let announcedBytes = body.reader.announcedBytes
      await body.stream.closeGracefully(announcedBytes: announcedBytes, by: permit.interrupter)
    }
  }

  private mutating func recordDisconnect(inOrder: Bool) -> Arrival {
    perform(connectionState.recordDisconnect(inOrder: inOrder))
    return .gone
  }

  private mutating func refuse(_ failure: Failure) -> Arrival {
    connectionState.receivedInvalidRequest()
    return .refused(failure)
  }

  private borrowing func perform(_ action: ConnectionState.Action?) {
    if case .setResetOnClose(let resets) = action { body.stream.setResetOnClose(resets) }
  }
}
