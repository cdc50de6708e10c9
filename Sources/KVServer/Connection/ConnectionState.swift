import KVDialect
import KVHTTP

/// The state machine of an accepted connection: tracks what is expected next and how the connection must end. It
/// performs no I/O. If an event requires a change to the socket, the method returns an `Action`.
struct ConnectionState: ~Copyable {
  /// How a connection ends.
  enum Ending: Equatable, Sendable {
    /// A graceful close, so that the client receives every byte of the response.
    case inOrder
    /// An immediate close, because the client is gone or has no request in flight.
    case atOnce
    /// A reset, so that the client cannot mistake a partial response for a complete one.
    case byReset
  }

  /// A change that the caller must apply to the socket.
  enum Action: Equatable, Sendable {
    /// Sets whether closing the socket, for any reason, resets the connection.
    case setResetOnClose(Bool)
  }

  /// The properties of an exchange, as determined by the request's head.
  struct Exchange: Equatable, Sendable {
    let dialect: Dialect
    /// Whether the client wants another exchange to follow.
    var keepsAlive = false
    /// Whether the client waits for `100 Continue` before it sends the body.
    var awaitsContinue = false
    /// Whether the client recognizes other interim responses as interim.
    var takesInterimAnswers = false
    /// Whether the client wants only the head of the response.
    var wantsHeadOnly = false
  }

  /// The phase of the current exchange.
  private enum State {
    /// Waiting for the next request's head.
    case waiting
    /// A request has arrived, and no part of its response has been sent.
    case asked(Exchange)
    /// The head of a value has been sent, and all of the value's bytes must follow.
    case sending(Exchange)
    case ending(Ending)

    /// Returns the state after a response: waiting for the next request, or ending the connection.
    static func answered(_ exchange: Exchange) -> State { exchange.keepsAlive ? .waiting : .ending(.inOrder) }
  }

  private var state = State.waiting
  /// The number of empty lines received before the next request.
  private var emptyLineCount = 0
  /// The client's dialect, once its first line has been recognized.
  private(set) var dialect: Dialect?

  /// Whether another request may come.
  var isOpen: Bool { if case .ending = state { false } else { true } }

  /// How the connection is to end now.
  var ending: Ending { if case .ending(let ending) = state { ending } else { .inOrder } }

  /// Records the dialect that the first line shows.
  mutating func recordDialect(_ dialect: Dialect) -> Action? {
    guard self.dialect == nil else { return nil }
    self.dialect = dialect
    // An HTTP response marks its own end, so no reset is needed to signal that it is incomplete.
    return dialect == .http ? .setResetOnClose(false) : nil
  }

  /// Records an empty line where a request should begin. Returns false if the line cannot be tolerated.
  mutating func tolerateEmptyLine() -> Bool {
    guard dialect != .classic, emptyLineCount < HTTPHeadLimits.emptyLinesMax else { return false }
    emptyLineCount += 1
    return true
  }

  /// Records that a request's head has arrived.
  mutating func receivedRequest(_ exchange: Exchange) {
    guard case .waiting = state else { preconditionFailure("a request before the last one was answered") }
    emptyLineCount = 0
    state = .asked(exchange)
  }

  /// Records input that is not a request. One response is sent, and then the connection ends.
  mutating func receivedInvalidRequest() { state = .asked(Exchange(dialect: dialect ?? .classic)) }

  /// Records that no request will arrive. A clean close is safe for a client that has sent no request, because it
  /// cannot mistake the close for a response.
  mutating func recordDisconnect(inOrder: Bool) -> Action? {
    state = .ending(.atOnce)
    return inOrder ? .setResetOnClose(false) : nil
  }

  /// Makes the current request the last one, even if the client asked for keep-alive.
  mutating func closeAfterAnswer() {
    if case .asked(var exchange) = state {
      exchange.keepsAlive = false
      state = .asked(exchange)
    }
  }

  /// Whether the client waits for `100 Continue` before it sends the body.
  var awaitsContinue: Bool { if case .asked(let exchange) = state { exchange.awaitsContinue } else { false } }

  /// Whether the client can be sent other interim responses.
  var takesInterimAnswers: Bool { if case .asked(let exchange) = state { exchange.takesInterimAnswers } else { false } }

  /// Records the start of a response, and returns the options for encoding it. If the request's body was not read
  /// completely, the next request cannot be located and the connection ends. `isFollowed` means that a value's
  /// bytes follow the head.
  mutating func beginResponse(isBodyRead: Bool, isFollowed: Bool) -> Exchange {
    guard case .asked(var exchange) = state else { preconditionFailure("an answer to no request") }
    exchange.keepsAlive = exchange.keepsAlive && isBodyRead
    state = isFollowed && !exchange.wantsHeadOnly ? .sending(exchange) : .answered(exchange)
    return exchange
  }

  /// Whether a response has begun and its remainder must follow.
  var isAnswering: Bool { if case .sending = state { true } else { false } }

  /// Returns the action to take once the response, or the head of a value, has been passed to the kernel.
  func responseSent() -> Action? {
    if case .sending = state { return .setResetOnClose(true) }
    return dialect == .http ? nil : .setResetOnClose(false)
  }

  /// Records that all bytes of the value have been passed to the kernel, which will deliver them.
  mutating func sentValue() -> Action? {
    guard case .sending(let exchange) = state else { return nil }
    state = .answered(exchange)
    return .setResetOnClose(false)
  }

  /// Records that the response is incomplete and cannot be finished.
  mutating func abandon() { state = .ending(.byReset) }
}
