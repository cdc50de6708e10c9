import KVCluster
import KVCore
import KVLinux

extension LocalCalls {
  /// Collects the votes of several disks of this host. A disk that hangs delays the others only briefly.
  nonisolated(nonsending) func votes(on questions: [DiskQuestion], _ limits: Limits) async -> [DiskAnswer] {
    let (began, found) = (Instant.now, Mailbox<(Int, DiskAnswer)>())
    let patience = questions.first?.vote.patience(limits) ?? .zero
    var awaitedCount = 0
    var answers = questions.enumerated().map { index, question in
      guard let disk = handler(question.diskNumber) else { return DiskAnswer(.absent) }
      if let answer = disk.answerAtOnce(question.vote) { return DiskAnswer(.key(answer)) }
      let isStarted = start(atDisk: question.diskNumber, limits) {
        let vote = DiskAnswer.Vote(await disk.take(question.vote.alone))
        found.put((index, DiskAnswer(vote, after: Instant.now.since(began))))
      }
      if isStarted { awaitedCount += 1 }
      return isStarted ? DiskAnswer(.late, after: patience) : DiskAnswer(.absent)
    }
    for _ in 0..<awaitedCount {
      guard case .message(let (index, answer)) = await found.next(until: began.advanced(by: patience)) else { break }
      answers[index] = answer
    }
    return answers
  }
}

extension PeerRequestHandler {
  package func answerAtOnce(_ vote: DiskQuestion.Vote) -> ReadAnswer? {
    switch vote {
    case .read(let question): acceptors.answerAtOnce(question)
    case .register(let question): ReadAnswer(acceptors.voteAtOnce(question))
    case .prepareLayout, .acceptLayout: nil
    }
  }
}

extension DiskQuestion.Vote {
  fileprivate func patience(_ limits: Limits) -> Duration {
    switch self {
    case .read: Acceptors.promisePatience
    case .register(let question) where question.request.descriptor == nil: Acceptors.promisePatience
    // The first layout needs all disks, so returning early would gain nothing. The round has its own timeout.
    case .acceptLayout(_, let layout) where layout.version == 1: limits.idleTimeout
    case .register, .prepareLayout, .acceptLayout: Acceptors.acceptancePatience
    }
  }
}
