import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The batches in which rounds about different keys ask one owner for its votes.
final class VoteBatches: Sendable {
  typealias Votes = Batcher<RegisterQuestion, ReadAnswer>

  /// A full batch of values of this size fits in a message.
  private static let contentBytesMax = 16 << 10
  /// How many votes of one member may be outstanding. The others make a majority without a slow one, so nothing else limits them.
  private static let outstandingMax = 1024

  /// Promises mostly take no disk, and must not wait for the syncs of acceptances.
  private let promises: Votes
  private let acceptances: Votes
  private let outstanding = Mutex<[Member: Int]>([:])

  init(_ backgroundTasks: BackgroundTasks) {
    (promises, acceptances) = (Votes(backgroundTasks: backgroundTasks), Votes(backgroundTasks: backgroundTasks))
  }

  /// Nil if the question goes alone. A batch waits for its slowest vote, so none in it may have to fetch a value.
  fileprivate func batcher(for question: RegisterQuestion) -> Votes? {
    switch question.request {
    case .prepare: return promises
    case .accept(_, let descriptor):
      let isSmall = descriptor.kind == .deletion || question.content?.bytes.count ?? .max <= Self.contentBytesMax
      return isSmall ? acceptances : nil
    case .read, .learn, .purge: return nil
    }
  }

  /// False if too many are outstanding. Otherwise `end` must follow.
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
  /// Asks another owner for its vote, if possible in one message with concurrent questions. The listener gets nil for no answer.
  func vote(
    _ question: RegisterQuestion, of member: Member, _ cluster: Cluster,
    _ listener: @escaping VoteBatches.Votes.Listener
  ) {
    guard let batcher = votes.batcher(for: question), let peer = cluster.topology.peer(of: member),
      !watch.lacks(.voteBatches, peer)
    else {
      return voteAlone(question, of: member, cluster, listener)
    }
    guard votes.begin(at: member) else { return listener(nil) }
    batcher.ask(question, .init(to: member, from: .current)) {
      await self.send($0, to: member, cluster)
    } _: { answer in
      self.votes.end(at: member)
      // Any vote may be asked for twice.
      if answer == .busy { self.voteAlone(question, of: member, cluster, listener) } else { listener(answer) }
    }
  }

  private func voteAlone(
    _ question: RegisterQuestion, of member: Member, _ cluster: Cluster,
    _ listener: @escaping VoteBatches.Votes.Listener
  ) {
    let isTaken = backgroundTasks.take(about: member) {
      listener(ReadAnswer(await self.ask(.register(question), of: member, cluster)))
    }
    if !isTaken { listener(nil) }
  }

  private func send(_ questions: [RegisterQuestion], to member: Member, _ cluster: Cluster) async -> [ReadAnswer]? {
    guard let peer = cluster.topology.peer(of: member) else { return nil }
    if questions.count == 1 { return ReadAnswer(await ask(.register(questions[0]), of: peer, cluster)).map { [$0] } }
    switch await reply(to: .registers(questions), of: peer, cluster) {
    case .answer(.reads(let answers)): return answers
    case .answer, .silence: return nil
    case .notUnderstood: return questions.map { _ in .busy }
    }
  }
}

extension ReadAnswer {
  /// The answer to a single vote, as it stands in a batch; nil if it is none.
  init?(_ answer: NodeAnswer?) {
    switch answer {
    case .register(let answer, let member)?: self = .register(answer, member)
    case .otherLayout(let version)?: self = .otherLayout(version)
    default: return nil
    }
  }
}
