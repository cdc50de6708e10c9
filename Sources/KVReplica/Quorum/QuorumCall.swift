import KVCluster
import KVCore
import KVLinux

/// What the owners of a key are asked, and what they answer: at first as many are asked as may be enough, and the others once these take
/// their time or do not help. Answers may come when no caller waits for them any more.
struct QuorumCall<Answer: Sendable> {
  /// What came of waiting.
  enum News {
    case answer(Answer)
    /// The owners that were asked have had their time.
    case timedOut
    /// The node stops.
    case cancelled
  }

  typealias Listener = @Sendable (Answer) -> Void
  /// Asks one of them, and hands over the answer once.
  typealias Question = (Member, @escaping Listener) -> Void

  /// How long the owners that are asked first may take by default before the others are asked as well.
  static var patience: Duration { .milliseconds(20) }

  private let answers = Mailbox<Answer>()
  private var deadline = Instant.after(.zero)
  /// The owners that have not been asked yet.
  private var others: (members: [Member], timeout: Duration, question: Question)?

  /// Asks members, and others later if that turns out to be needed.
  mutating func ask(
    _ members: [Member], then others: [Member] = [], after patience: Duration = patience, within timeout: Duration,
    _ question: @escaping Question
  ) {
    self.others = others.isEmpty ? nil : (others, timeout, question)
    for member in members { question(member) { [answers] in answers.put($0) } }
    deadline = .after(others.isEmpty ? timeout : patience)
  }

  /// Asks the owners that have not been asked yet.
  mutating func askOthers() {
    guard let (members, timeout, question) = others.take() else { return }
    ask(members, within: timeout, question)
  }

  /// No other owner needs to be asked.
  mutating func spareOthers() { others = nil }

  /// Stops waiting for answers after that time.
  mutating func end(after duration: Duration) { (others, deadline) = (nil, .after(duration)) }

  /// Adds an answer.
  func tell(_ answer: Answer) { answers.put(answer) }

  /// The next answer, as long as one may come.
  nonisolated(nonsending) mutating func next() async -> News {
    while true {
      switch await answers.next(until: deadline) {
      case .message(let answer): return .answer(answer)
      case .timedOut where others != nil: askOthers()
      case .timedOut: return .timedOut
      case .cancelled: return .cancelled
      }
    }
  }
}

extension Coordinator {
  /// Asks an owner, which may take long.
  func ask(
    _ request: RegisterRequest, _ key: Key, of member: Member, _ layout: Layout, _ bytes: Bytes = .none,
    _ tell: @escaping @Sendable (Acceptors.Reply) -> Void
  ) {
    var question = RegisterQuestion(request, key, layout, source: bytes.source, content: bytes.content)
    question.mayLackBytes = bytes.mayLackBytes
    let cluster = current.value
    let listener: VoteBatches.Listener = { tell(.init($0, of: member, layout)) }
    guard member == cluster.topology.ownMember else {
      return acceptors.peers.vote(question, of: member, cluster, listener)
    }
    if let answer = acceptors.voteAtOnce(question) { return listener(ReadAnswer(answer)) }
    let isTaken = backgroundTasks.take(about: member) { [question] in
      listener(ReadAnswer(await self.acceptors.voteOnDisk(question)))
    }
    if !isTaken { tell(.silence) }
  }

  /// What each of these owners answers; `.silence` for one that does not in time.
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
