import KVCore
import KVLinux
import KVReplica

/// Requests to the other owners of a key, of which only some must succeed. The rest get a share of the time that these took, and
/// then go on in the background.
struct OwnerAnswers<Answer: Sendable> {
  /// Each request has its own timeouts. This only bounds a wait in which none of them ends.
  private static var waitMax: Duration { .seconds(3600) }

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

  /// The answers that come in time, once so many are good.
  mutating func gather(_ countMin: Int, where isGood: (Answer) -> Bool) async -> [Answer] {
    var answers: [Answer] = []
    var enoughAt: Instant?
    while !awaited.isEmpty {
      if enoughAt == nil, answers.count(where: isGood) >= countMin { enoughAt = .now }
      let deadline = enoughAt.map { slow.deadline(for: awaited, after: began...$0) }
      guard case .message(let (name, answer)) = await mailbox.next(until: deadline ?? .after(Self.waitMax)) else {
        break
      }
      awaited.removeAll { $0.name == name }
      answers.append(answer)
    }
    return answers
  }
}
