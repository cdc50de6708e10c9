import KVCluster
import KVCore
import KVLinux

/// Sends a request to the owners of a key and collects their responses. At first only enough owners for a quorum are
/// asked, and the others only if those are slow or do not suffice. Responses may still arrive after the caller has
/// stopped waiting.
struct QuorumCall<Answer: Sendable> {
  /// The result of waiting for a response.
  enum WaitResult {
    case answer(Answer)
    /// The deadline for the responses has passed.
    case timedOut
    /// The node is stopping.
    case cancelled
  }

  typealias Listener = @Sendable (Answer) -> Void
  /// Sends the request to one owner, and calls the listener exactly once with the response.
  typealias Sender = (Member, @escaping Listener) -> Void

  /// How long the owners that are asked first may take by default before the others are asked as well.
  static var stragglerTimeout: Duration { .milliseconds(20) }

  private let answers = Mailbox<Answer>()
  private var deadline = Instant.after(.zero)
  /// The owners that have not been asked yet.
  private var others: (members: [Member], timeout: Duration, question: Sender)?

  /// Sends the request to `members` now, and to `others` after `patience` or when `askRemainingOwners` is
  /// called.
  mutating func ask(
    _ members: [Member], then others: [Member] = [], after patience: Duration = stragglerTimeout,
    within timeout: Duration,
    _ request: @escaping Sender
  ) {
    self.others = others.isEmpty ? nil : (others, timeout, request)
    for member in members { request(member) { [answers] in answers.put($0) } }
    deadline = .after(others.isEmpty ? timeout : patience)
  }

  /// Asks the owners that have not been asked yet.
  mutating func askRemainingOwners() {
    guard let (members, timeout, request) = others.take() else { return }
    ask(members, within: timeout, request)
  }

  /// Cancels the pending request to the owners that have not been asked yet.
  mutating func skipRemainingOwners() { others = nil }

  /// Stops waiting for responses after `duration`, and asks no further owners.
  mutating func end(after duration: Duration) { (others, deadline) = (nil, .after(duration)) }

  /// Injects a response, as if an owner had sent it.
  func inject(_ answer: Answer) { answers.put(answer) }

  /// Waits for the next response until the deadline.
  nonisolated(nonsending) mutating func next() async -> WaitResult {
    while true {
      switch await answers.next(until: deadline) {
      case .message(let answer): return .answer(answer)
      case .timedOut where others != nil: askRemainingOwners()
      case .timedOut: return .timedOut
      case .cancelled: return .cancelled
      }
    }
  }
}

extension Coordinator {
  /// Sends a request to an owner without waiting, and passes the reply to `tell`. `newValue` is the value that the
  /// round is going to write, which a PREPARE announces.
  func ask(
    _ request: RegisterRequest, _ key: Key, of member: Member, _ layout: Layout, _ bytes: Bytes = .none,
    announcing newValue: RegisterValue? = nil, _ tell: @escaping @Sendable (Acceptors.Reply) -> Void
  ) {
    var message = KeyRequest(request, key, layout, source: bytes.source, content: bytes.content)
    message.mayLackBytes = bytes.mayLackBytes
    let cluster = current.value
    if case .prepare = request, newValue?.kind == .value { message.announcedValue = newValue }
    let listener: VoteBatches.Listener = { tell(.init($0, of: member, layout)) }
    guard member == cluster.topology.ownMember else {
      return acceptors.peers.vote(message, of: member, cluster, listener)
    }
    if let answer = acceptors.voteAtOnce(message) { return listener(ReadResponse(answer)) }
    let isTaken = backgroundTasks.submit(about: member) { [message] in
      listener(ReadResponse(await self.acceptors.voteOnDisk(message)))
    }
    if !isTaken { tell(.silence) }
  }

  /// Sends a request to all `members`, and returns their replies. The reply is `.silence` for a member that does not
  /// respond in time.
  func answers(
    to request: RegisterRequest, _ key: Key, of members: [Member], _ layout: Layout
  ) async -> [Member: Acceptors.Reply] {
    var call = QuorumCall<(Member, Acceptors.Reply)>()
    call.ask(members, within: current.value.limits.connectTimeout) { member, tell in
      self.ask(request, key, of: member, layout) { tell((member, $0)) }
    }
    var replies = Dictionary(uniqueKeysWithValues: members.map { ($0, Acceptors.Reply.silence) })
    for _ in members {
      guard case .answer(let (member, reply)) = await call.next() else { break }
      replies[member] = reply
    }
    return replies
  }
}
