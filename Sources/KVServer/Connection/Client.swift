import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// The other end of an accepted connection: reads its requests and writes its responses, in its dialect.
struct Client: ~Copyable {
  /// What came instead of, or as, the next request.
  ///
  /// It is boxed: a request is large, and idle connections would hold room for one.
  indirect enum Arrival {
    case request(Request)
    /// Something in the dialect of S3, whether it can be done or not.
    case s3(S3Arrival)
    /// Bytes that are no request, or one past all limits; the connection ends after the answer if it must.
    case refused(Failure)
    /// Nothing will come: the client left, or an idle connection has served its time.
    case gone
    /// Nothing has come within the time given. The connection stays open.
    case paused
  }

  /// What a request shows, so that it is known who sends it. Most show nothing, and many connections wait.
  final class Shown: Sendable {
    /// That of a client.
    let credential: Credential
    /// That of another node.
    let signature: PeerSignature?

    init(_ credential: Credential) { (self.credential, signature) = (credential, nil) }

    init?(_ head: HTTPRequestHead) {
      (credential, signature) = (Credential(head), PeerSignature(head))
      if credential == .none, signature == nil { return nil }
    }
  }

  /// A request under a name that is not known to be this node's.
  final class UnknownName: Sendable {
    let refusal: Failure
    let isRead: Bool

    init(_ refusal: Failure, isRead: Bool) { (self.refusal, self.isRead) = (refusal, isRead) }
  }

  /// What an answer follows from besides the request itself.
  struct AnswerManner {
    /// What it carries for scripts of other sites.
    var fields = HTTPFields()
    /// The folder that a browser is led to if there is no such value.
    var folder: String?
    /// Whether the node's health is the answer if the client can read no such value.
    var isHealthProbe = false
    /// Whether it is a preflight that a rule allows.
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
  private var life = ClientLife()
  private let peer: SocketAddress?
  private var place: Place
  /// As it was when the connection began.
  private let cluster: Cluster
  /// Rules about origins change while a browser keeps its connection.
  private let current: CurrentCluster
  /// What the answer to the current request follows from besides; nothing until its head has been read.
  private var manner = AnswerManner()
  /// What the current request shows.
  private(set) var shown: Shown?
  /// The current request, where a client of S3 sent it: it is answered as S3 would.
  private var s3: S3Arrival?

  init(_ stream: consuming Stream, _ place: consuming Place, _ current: CurrentCluster) {
    peer = stream.peer
    body = RequestBody(stream)
    self.place = place
    (self.current, cluster) = (current, current.value)
  }

  private var limits: Limits { cluster.limits }

  /// The other side's address, for log lines.
  var address: String { peer?.description ?? "a closed connection" }

  /// The other side's address without the port, where it is known.
  var ipAddress: IPAddress? { peer?.address }

  /// This side's address, without the port. Where it is the other side's too, both are one host.
  var localAddress: IPAddress? { body.stream.local?.address }

  /// Whether another request may follow.
  var isOpen: Bool { life.isOpen }

  /// Whether the current request is for a path at which tools made for MinIO ask for the node's health.
  var probesHealth: Bool { manner.isHealthProbe }

  /// Set if the current request was sent to such a name.
  var unknownName: UnknownName? { manner.unknownName }

  /// How the client speaks, once that is known.
  var dialect: Dialect? { life.dialect }

  /// Goes through the handshake, if the client begins one.
  mutating func acceptTLS(_ context: TLSContext) async throws(StreamError) {
    try await body.stream.acceptTLS(context, until: .after(limits.headerTimeout), by: place.interrupter)
  }

  /// Reads the next request's head. With `pauseMax`, waits no longer than that for its first byte.
  nonisolated(nonsending) mutating func nextRequest(pauseMax: Duration? = nil) async -> Arrival {
    let messages = Messages(interrupter: place.interrupter)
    let isFirst = life.dialect == nil
    if !isFirst { place.rest() }
    (manner, shown, s3) = (AnswerManner(), nil, nil)
    (body.isInvited, body.answerFields) = (false, nil)
    do throws(StreamError) {
      var arrival: Arrival?
      let patience: Messages.Patience =
        isFirst ? .whole(limits.headerTimeout) : .fromFirstByte(limits.headerTimeout, pauseMax: pauseMax)
      _ = try await messages.head(from: &body.stream, within: patience) { stream in
        arrival = parseRequestHead(
          &stream, &life, &body.reader, cluster.configuration.s3, current.value.crossOrigin, &manner, &shown)
        return arrival != nil
      }
      if case .s3(let asked)? = arrival { s3 = asked }
      body.awaitsContinue = life.awaitsContinue
      // A client of S3 expects something else, and one of the classic dialect nothing.
      body.hearsProgress = life.takesInterimAnswers && s3 == nil
      if let arrival { return place.resume() ? arrival : .gone }
      guard body.stream.unread.isEmpty else {
        return refuse(Failure(.badRequest, "the connection ended inside the request"))
      }
      return leave(inOrder: true)
    } catch {
      if pauseMax != nil, error == .timedOut, body.stream.unread.isEmpty { return .paused }
      // A client that has said nothing is told nothing: its next request may be on its way, and would take that for an answer.
      guard error == .timedOut, !body.stream.unread.isEmpty else { return leave(inOrder: isFirst) }
      return refuse(Failure(.timedOut, "no complete request within \(limits.headerTimeout) (HeaderTimeout=)"))
    }
  }

  /// Says that the request is another node's or a client's own. False if there are too many of them: then the next
  /// answer is the last.
  mutating func isAdmitted(asPeer isPeer: Bool) -> Bool {
    if !isPeer { body.memory = MemoryShare(of: place.memory) }
    if place.settle(asPeer: isPeer) { return true }
    life.closeAfterAnswer()
    return false
  }

  /// Has the answer to the current request leave out what a public rule does not open.
  mutating func answerAsToPublic() { manner.isOfPublic = true }

  /// Has the connection end with the answer to the current request.
  mutating func closeAfterAnswer() { life.closeAfterAnswer() }

  /// Tells a client that its answer will take a while. One of S3 expects the answer's beginning, and then blanks.
  nonisolated(nonsending) mutating func sendProgress() async throws(StreamError) {
    guard let s3 else { return try await body.sendProgress() }
    if life.isAnswering { return try await body.stream.send(S3Arrival.blank) }
    guard let beginning = s3.beginning else { return }
    let exchange = life.answers(isBodyRead: body.reader.isComplete, isFollowed: true)
    try await body.stream.send(encode(beginning, exchange))
    perform(life.sent())
  }

  /// Sends a response; where it is a value, its bytes go along or must follow, until `endValue`.
  nonisolated(nonsending) mutating func send(_ response: Response, value: [UInt8]? = nil) async throws(StreamError) {
    let isFollowed = if case .value(let head) = response { value == nil && !head.offsets.isEmpty } else { false }
    if let s3, life.isAnswering { return try await sendRest(of: response, s3) }
    let response = s3?.answer(to: response, by: cluster.configuration.nodeName) ?? manner.answer(to: response)
    let exchange = life.answers(isBodyRead: body.reader.isComplete, isFollowed: isFollowed)
    let bytes =
      switch exchange.dialect {
      case .classic: ClassicDialect.encode(response) + (value ?? [])
      case .http: encode(response, exchange, value ?? [])
      }
    // A head waits for the first bytes of its value. In a packet of its own it would wake the client for nothing; a value of
    // 128 MiB from memory took a third longer then. A kernel that encrypts would hold it back for as long as none come.
    try await body.stream.send(bytes, more: life.isAnswering && !body.stream.isEncrypted)
    perform(life.sent())
  }

  nonisolated(nonsending) private mutating func sendRest(of response: Response, _ s3: S3Arrival)
    async throws(StreamError)
  {
    try await body.stream.send(s3.rest(of: response, by: cluster.configuration.nodeName))
    endValue()
  }

  private func encode(_ response: Response, _ exchange: ClientLife.Exchange, _ value: [UInt8] = []) -> [UInt8] {
    var fields = manner.fields
    if let more = body.answerFields { fields.append(contentsOf: more) }
    return HTTPDialect.encode(
      response, keepAlive: exchange.keepsAlive, headOnly: exchange.wantsHeadOnly, now: .now, crossOrigin: fields,
      withBareTags: exchange.wantsBareTags, isOfPublic: manner.isOfPublic, value: value)
  }

  /// The whole value is with the kernel, which delivers it. Until then the connection ends in a reset, whatever ends it: a
  /// process that dies must not leave its client with a clean end of half a value.
  mutating func endValue() { perform(life.sentValue()) }

  /// Sees to it that the connection ends in a reset: what was sent is not whole.
  mutating func abandon() { life.abandon() }

  /// Ends the connection as what happened on it demands.
  consuming func close() async {
    switch life.ending {
    case .byReset: body.stream.setResetOnClose(true)
    case .atOnce: await body.stream.announceEndAtOnce()
    case .inOrder:
      let announcedBytes = body.reader.announcedBytes
      await body.stream.closeInOrder(announcedBytes: announcedBytes, by: place.interrupter)
    }
  }

  private mutating func leave(inOrder: Bool) -> Arrival {
    perform(life.left(inOrder: inOrder))
    return .gone
  }

  private mutating func refuse(_ failure: Failure) -> Arrival {
    life.askedNonsense()
    return .refused(failure)
  }

  private borrowing func perform(_ action: ClientLife.Action?) {
    if case .setResetOnClose(let resets) = action { body.stream.setResetOnClose(resets) }
  }
}
