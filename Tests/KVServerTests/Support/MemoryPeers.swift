import KVCore
import KVHTTP

@testable import KVReplica
@testable import KVServer

/// Other nodes that answer from memory.
struct MemoryPeers: PeerTextClient {
  let answers: [String: String]

  func ask(_ question: PeerTextRequest, of peer: Peer, _ limits: Limits) async throws(ExchangeError) -> [UInt8] {
    guard let answer = answers[peer.name] else {
      throw .refused(Failure(.unavailable, "\(question.subject): \(peer.name) is away"))
    }
    return Array(answer.utf8)
  }

  func malformed(_ error: HTTPSyntaxError, _ question: PeerTextRequest, of peer: Peer) -> ExchangeError {
    .refused(Failure(.unavailable, "\(question.subject): \(peer.name): \(error)"))
  }
}
