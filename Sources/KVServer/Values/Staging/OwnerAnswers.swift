import KVCore
import KVLinux
import KVReplica

/// Requests to the other owners of a key, of which only some must succeed. The rest get a share of the time that these took, and
/// then go on in the background.
struct OwnerAnswers<Answer: Sendable> {
  private static var pause: Duration { .milliseconds(250) }

  private let slow: SlowPeers
  private let backgroundTasks: BackgroundTasks
  private let began: Instant
  private let mailbox = Mailbox<(name: String, answer: Answer)>()
  private var awaited: [(name: String, extraPatience: Duration)] = []

  init(_ slow: SlowPeers, _ backgroundTasks: BackgroundTasks, since began: Instant = .now) {
    (self.slow, self.backgroundTasks, self.began) = (slow, backgroundTasks, began)
  }

  /// If too many requests are in flight, the owner is not asked.
  mutating func ask(_ peer: Peer, extraPatience: Duration = .zero, _ request: @escaping @Sendable () async -> Answer) {
    let isTaken = backgroundTasks.take(about: nil) { [mailbox] in mailbox.put((peer.name, await request())) }
    if isTaken { awaited.append((peer.name, extraPatience)) }
  }

  /// The answers that come in time, once they are enough. Each request has its own timeouts. `goesOn` is asked several times a second.
  mutating func gather(until isEnough: ([Answer]) -> Bool, while goesOn: () async -> Bool = { true }) async -> [Answer]
  {
    var answers: [Answer] = []
    var enoughAt: Instant?
    while !awaited.isEmpty {
      if enoughAt == nil, isEnough(answers) { enoughAt = .now }
      let (deadline, pauseEnd) = (
        enoughAt.map { slow.deadline(for: awaited, after: began...$0) }, Instant.after(Self.pause)
      )
      switch await mailbox.next(until: min(deadline ?? pauseEnd, pauseEnd)) {
      case .message(let (name, answer)):
        awaited.removeAll { $0.name == name }
        answers.append(answer)
      case .timedOut: guard deadline.map({ $0 > pauseEnd }) ?? true, await goesOn() else { return answers }
      case .cancelled: return answers
      }
    }
    return answers
  }
}
