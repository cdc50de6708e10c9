import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The batches in which all disks of this host ask other owners for their votes about different keys.
final class VoteBatches: Sendable {
  typealias Votes = Batcher<BatchedDiskRequest, BatchedDiskResponse.Vote>
  /// Receives a vote. Called exactly once, with nil if there is no response.
  typealias Listener = @Sendable (ReadResponse?) -> Void

  /// The size limit of a value in a batch. A full batch of such values fits in one message.
  private static let contentBytesMax = 16 << 10
  /// The maximum number of batched votes that may be outstanding at one member. Nothing else limits them, because the
  /// other owners form a majority without a slow member.
  private static let outstandingMax = 1024

  /// Reads and promises have their own batchers: they rarely need the disk, and must not wait for the syncs of
  /// acceptances.
  fileprivate let reads: Votes
  private let promises: Votes
  private let acceptances: Votes
  private let outstanding = Mutex<[Member: Int]>([:])
  /// The queues for unbatched votes, each of which occupies a connection.
  fileprivate let alone: TaskQueues<Lane>

  /// Identifies a queue of unbatched votes for one member. Votes that may fetch a value have a separate queue.
  fileprivate struct Lane: Hashable {
    let member: Member
    let mayFetch: Bool
  }

  init(_ backgroundTasks: BackgroundTasks) {
    reads = Votes(backgroundTasks: backgroundTasks)
    (promises, acceptances) = (Votes(backgroundTasks: backgroundTasks), Votes(backgroundTasks: backgroundTasks))
    alone = TaskQueues(runningMax: 32, waitingMax: 1024, backgroundTasks)
  }

  /// Returns the batcher for a request, or nil if it must be sent alone. A batch waits for its slowest vote, so it must
  /// not contain one that may have to fetch a value.
  fileprivate func batcher(for request: KeyRequest) -> Votes? {
    switch request.request {
    case .prepare: return promises
    case .accept(_, let registerValue):
      let isSmall = registerValue.kind == .deletion || request.content?.bytes.count ?? .max <= Self.contentBytesMax
      return isSmall ? acceptances : nil
    case .read, .learn, .purge: return nil
    }
  }

  /// Counts a vote as outstanding. Returns false if too many are; otherwise the caller must call `end` later.
  fileprivate func begin(at member: Member) -> Bool {
    outstanding.withLock { counts in
      guard counts[member, default: 0] < Self.outstandingMax else { return false }
      counts[member, default: 0] += 1
      return true
    }
  }

  fileprivate func end(at member: Member) { outstanding.withLock { $0[member]? -= 1 } }
}

extension PeerClient {
  /// Asks another owner which version of a key it holds.
  func read(_ request: ReadRequest, of member: Member, _ cluster: Cluster, _ listener: @escaping VoteBatches.Listener) {
    guard let peer = cluster.topology.peer(of: member) else { return listener(nil) }
    ask(.read(request), of: peer, in: votes.reads, cluster, listener)
  }

  /// Requests another owner's vote, batched with concurrent requests if possible.
  func vote(
    _ request: KeyRequest, of member: Member, _ cluster: Cluster, _ listener: @escaping VoteBatches.Listener
  ) {
    guard let peer = cluster.topology.peer(of: member) else { return listener(nil) }
    guard let batcher = votes.batcher(for: request) else {
      return requestUnbatchedVote(request, of: member, peer, cluster, listener)
    }
    guard votes.begin(at: member) else { return listener(nil) }
    ask(.register(request), of: peer, in: batcher, cluster) { answer in
      self.votes.end(at: member)
      // Votes are idempotent, so the request can be sent again.
      if answer == .busy {
        self.requestUnbatchedVote(request, of: member, peer, cluster, listener)
      } else {
        listener(answer)
      }
    }
  }

  /// Returns whether the disk's votes may share a message with those of its host's other disks. An unhealthy disk would
  /// delay them.
  func canBatchWithOtherDisks(_ peer: Peer) -> Bool {
    !isLocal(peer) && health.state(of: peer) == .healthy && !watch.isSuspect(peer)
  }

  /// Requests the votes of several disks of one host in one message. Returns nil if the host does not respond.
  nonisolated(nonsending) func votes(
    on requests: [BatchedDiskRequest], at host: Peer, _ cluster: Cluster
  ) async -> [BatchedDiskResponse.Vote]? {
    let began = Instant.now
    guard case .disks(let answers)? = await ask(.disks(requests), of: host, cluster), answers.count == requests.count
    else { return nil }
    let transit = max(Instant.now.since(began) - .microseconds(answers.lazy.map(\.microseconds).max() ?? 0), .zero)
    slow.note(.answer, of: host, waited: transit)
    for (request, answer) in zip(requests, answers) {
      guard case .key(let vote) = answer.vote else { continue }
      let disk = host.disk(request.diskNumber)
      if vote != .busy { watch.noteResponse(disk) }
      let isStoring = if case .register(let asked) = request.vote { asked.request.registerValue != nil } else { false }
      slow.note(isStoring ? .acceptance : .answer, of: disk, waited: transit + .microseconds(answer.microseconds))
    }
    return answers.map(\.vote)
  }

  private func ask(
    _ vote: BatchedDiskRequest.Vote, of peer: Peer, in batcher: VoteBatches.Votes, _ cluster: Cluster,
    _ listener: @escaping VoteBatches.Listener
  ) {
    let isShared = peer.diskNumber > 0 && canBatchWithOtherDisks(peer)
    let route = VoteBatches.Votes.Route(to: isShared ? peer.host : peer.name, isOfAllDisks: isShared, from: .current)
    batcher.ask(BatchedDiskRequest(vote, ofDisk: peer.diskNumber), route) { requests in
      isShared
        ? await self.votes(on: requests, at: peer.disk(0), cluster)
        : await self.votes(on: requests.map(\.vote), ofOne: peer, cluster)
    } _: { vote in
      if case .key(let answer)? = vote { listener(answer) } else { listener(nil) }
    }
  }

  /// Requests a batch of votes from one disk. The batch must contain either only reads or no reads.
  nonisolated(nonsending) private func votes(
    on votes: [BatchedDiskRequest.Vote], ofOne disk: Peer, _ cluster: Cluster
  ) async -> [BatchedDiskResponse.Vote]? {
    if votes.count == 1 { return [BatchedDiskResponse.Vote(await ask(votes[0].unbatched, of: disk, cluster))] }
    let reads = votes.compactMap { if case .read(let request) = $0 { request } else { nil } }
    let others = votes.compactMap { if case .register(let request) = $0 { request } else { nil } }
    let answer = await ask(others.isEmpty ? .reads(reads) : .registers(others), of: disk, cluster)
    guard case .reads(let answers)? = answer else { return nil }
    return answers.map { .key($0) }
  }

  private func requestUnbatchedVote(
    _ request: KeyRequest, of member: Member, _ peer: Peer, _ cluster: Cluster,
    _ listener: @escaping VoteBatches.Listener
  ) {
    let send: BackgroundTasks.Job = { listener(ReadResponse(await self.ask(.register(request), of: peer, cluster))) }
    // A request to a suspect peer fails at once, and must not queue behind requests that hang.
    let isTaken =
      watch.isSuspect(peer)
      ? backgroundTasks.submit(about: member, send)
      : votes.alone.add(to: .init(member: member, mayFetch: request.lacksContent), send)
    if !isTaken { listener(nil) }
  }
}

extension ReadResponse {
  /// Converts the response to a single vote into the form that a batch uses. Fails if the response is not a vote.
  init?(_ answer: PeerResponse?) {
    switch answer {
    case .register(let answer, let member)?: self = .register(answer, member)
    case .otherLayout(let version)?: self = .otherLayout(version)
    default: return nil
    }
  }
}

extension BatchedDiskResponse.Vote {
  /// Converts the response to a request that was sent alone.
  init(_ answer: PeerResponse?) {
    switch answer {
    case .layout(let vote, let disk)?: self = .layout(vote, disk)
    case .reads(let answers)?: self = answers.first.map(Self.key) ?? .absent
    default: self = ReadResponse(answer).map(Self.key) ?? .absent
    }
  }
}
