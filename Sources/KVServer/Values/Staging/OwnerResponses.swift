import KVCore
import KVLinux
import KVReplica

/// Collects the results of concurrent requests to a key's other owners, of which only some must succeed. Once enough
/// have, the rest get extra time in proportion to the time taken so far, and then continue in the background.
struct OwnerResponses<Answer: Sendable> {
  private static var pause: Duration { .milliseconds(250) }

  private let slow: SlowPeers
  private let backgroundTasks: BackgroundTasks
  private let began = Instant.now
  private let mailbox = Mailbox<(name: String, answer: Answer)>()
  private var awaited: [String] = []

  init(_ slow: SlowPeers, _ backgroundTasks: BackgroundTasks) {
    (self.slow, self.backgroundTasks) = (slow, backgroundTasks)
  }

  /// Starts a request to an owner, unless too many background requests are in flight.
  mutating func ask(_ peer: Peer, _ request: @escaping @Sendable () async -> Answer) {
    let isTaken = backgroundTasks.submit(about: nil) { [mailbox] in mailbox.put((peer.name, await request())) }
    if isTaken { awaited.append(peer.name) }
  }

  /// Waits until `isEnough` holds and the extra time has passed, or all owners have responded, and returns the results.
  /// Each request has its own timeouts. `goesOn` is polled several times a second, and ends the wait by returning
  /// false.
  mutating func gather(until isEnough: ([Answer]) -> Bool, while goesOn: () async -> Bool) async -> [Answer] {
    var answers: [Answer] = []
    var enoughAt: Instant?
    while !awaited.isEmpty {
      if enoughAt == nil, isEnough(answers) { enoughAt = .now }
      let (deadline, pauseEnd) = (
        enoughAt.map { slow.deadline(for: awaited.map { ($0, .zero) }, after: began...$0) }, Instant.after(Self.pause)
      )
      switch await mailbox.next(until: min(deadline ?? pauseEnd, pauseEnd)) {
      case .message(let (name, answer)):
        awaited.removeAll { $0 == name }
        answers.append(answer)
      case .timedOut: guard deadline.map({ $0 > pauseEnd }) ?? true, await goesOn() else { return answers }
      case .cancelled: return answers
      }
    }
    return answers
  }
}
