import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The batches in which rounds about different keys ask one owner for its votes.
final class VoteBatches: Sendable {
  typealias Votes = Batcher<RegisterQuestion, ReadAnswer>

  /// A full batch of values of this size fits in a message.
  private static let contentBytesMax = 16 << 10
  /// How long a node of an earlier release is sent no batch.
  private static let refusalAge = Duration.seconds(60)

  /// Promises mostly take no disk, and must not wait for the syncs of acceptances.
  private let promises: Votes
  private let acceptances: Votes
  private let refusedAt = Mutex<[Member: Instant]>([:])

  init(_ errands: Errands) { (promises, acceptances) = (Votes(errands: errands), Votes(errands: errands)) }

  /// Nil if the question goes alone. A batch is as slow as its slowest question, so none in it may have to fetch a value.
  fileprivate func batcher(for question: RegisterQuestion, to member: Member) -> Votes? {
    if let time = refusedAt.withLock({ $0[member] }), Instant.now.since(time) < Self.refusalAge { return nil }
    switch question.request {
    case .prepare: return promises
    case .accept(_, let descriptor):
      let isSmall = descriptor.kind == .deletion || question.content?.bytes.count ?? .max <= Self.contentBytesMax
      return isSmall ? acceptances : nil
    case .read, .learn, .purge: return nil
    }
  }

  fileprivate func noteRefusal(by member: Member) { refusedAt.withLock { $0[member] = .now } }
}

extension PeerClient {
  /// Asks another owner for its vote, in one message with concurrent questions. False if the question has to go alone.
  func vote(
    _ question: RegisterQuestion, of member: Member, _ cluster: Cluster,
    _ listener: @escaping VoteBatches.Votes.Listener
  ) -> Bool {
    guard let batcher = votes.batcher(for: question, to: member) else { return false }
    batcher.ask(question, .init(to: member, from: .current), by: { await self.send($0, to: member, cluster) }, listener)
    return true
  }

  private func send(_ questions: [RegisterQuestion], to member: Member, _ cluster: Cluster) async -> [ReadAnswer]? {
    guard let peer = cluster.topology.peer(of: member) else { return nil }
    if questions.count == 1 { return [ReadAnswer(await ask(.register(questions[0]), of: peer, cluster))] }
    switch await reply(to: .registers(questions), of: peer, cluster) {
    case .answer(.reads(let answers)): return answers
    case .answer, .silence: return nil
    case .notUnderstood:
      votes.noteRefusal(by: member)
      return await questions.concurrentMap(on: .current) {
        ReadAnswer(await self.ask(.register($0), of: peer, cluster))
      }
    }
  }
}

extension ReadAnswer {
  /// The answer to a single vote, as it stands in a batch. `busy` is no vote.
  init(_ answer: NodeAnswer?) {
    switch answer {
    case .register(let answer, let member)?: self = .register(answer, member)
    case .otherLayout(let version)?: self = .otherLayout(version)
    default: self = .busy
    }
  }
}
