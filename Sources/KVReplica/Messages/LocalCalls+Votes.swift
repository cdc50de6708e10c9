import KVCluster
import KVCore
import KVLinux

extension LocalCalls {
  /// Collects the votes of several disks of this host. A disk that hangs delays the others only briefly.
  nonisolated(nonsending) func votes(on requests: [BatchedDiskRequest], _ limits: Limits) async -> [BatchedDiskResponse]
  {
    let (began, found) = (Instant.now, Mailbox<(Int, BatchedDiskResponse)>())
    let patience = requests.first?.vote.timeout(limits) ?? .zero
    var awaitedCount = 0
    var answers = requests.enumerated().map { index, request in
      guard let disk = handler(request.diskNumber) else { return BatchedDiskResponse(.absent) }
      if let answer = disk.answerAtOnce(request.vote) { return BatchedDiskResponse(.key(answer)) }
      let isStarted = start(atDisk: request.diskNumber, limits) {
        let vote = BatchedDiskResponse.Vote(await disk.handle(request.vote.unbatched))
        found.put((index, BatchedDiskResponse(vote, after: Instant.now.since(began))))
      }
      if isStarted { awaitedCount += 1 }
      return isStarted ? BatchedDiskResponse(.late, after: patience) : BatchedDiskResponse(.absent)
    }
    for _ in 0..<awaitedCount {
      guard case .message(let (index, answer)) = await found.next(until: began.advanced(by: patience)) else { break }
      answers[index] = answer
    }
    return answers
  }
}

extension PeerRequestHandler {
  package func answerAtOnce(_ vote: BatchedDiskRequest.Vote) -> ReadResponse? {
    switch vote {
    case .read(let request): acceptors.answerAtOnce(request)
    case .register(let request): ReadResponse(acceptors.voteAtOnce(request))
    case .prepareLayout, .acceptLayout: nil
    }
  }
}

extension BatchedDiskRequest.Vote {
  fileprivate func timeout(_ limits: Limits) -> Duration {
    switch self {
    case .read: Acceptors.batchedPromiseTimeout
    case .register(let request) where request.request.registerValue == nil: Acceptors.batchedPromiseTimeout
    // The first layout needs all disks, so returning early would gain nothing. The round has its own timeout.
    case .acceptLayout(_, let layout) where layout.version == 1: limits.idleTimeout
    case .register, .prepareLayout, .acceptLayout: Acceptors.batchedAcceptTimeout
    }
  }
}
