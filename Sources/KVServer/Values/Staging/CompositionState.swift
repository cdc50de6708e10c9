import KVCluster
import KVCore

/// An owner's response to a request to stage a copy of a blob.
struct CopyResult: Sendable {
  enum Outcome: Sendable {
    case staged(ValueChecksum, digests: String?)
    /// The owner has staged nothing. The failure is nil if it gave no reason.
    case failed(Failure?)
  }

  let peer: Peer
  let outcome: Outcome

  var isStaged: Bool { if case .staged = outcome { true } else { false } }
  var failure: Failure? { if case .failed(let failure) = outcome { failure } else { nil } }
}

/// The rules by which a coordinator judges the owners' attempts to compose a value. This type does no I/O.
/// docs/internals/peer-protocol.md explains the rules under "Composed values".
struct CompositionState {
  struct Voter {
    let member: Member
    let peer: Peer
  }

  /// A value that is ready for the vote.
  struct Composed {
    let checksum: ValueChecksum
    let digests: String?
    /// The owners that have staged the value.
    let holders: [Peer]
  }

  let view: View
  let voters: [Voter]

  func isQuorum(_ peers: [Peer]) -> Bool { view.isQuorum(voters.filter { peers.contains($0.peer) }.map(\.member)) }

  /// Returns whether the coordinator can stop waiting. An owner that lacks a source is healthy and counts,
  /// because it can fetch the value from a holder, or receive it when the sources are streamed.
  func isSettled(_ results: [CopyResult]) -> Bool {
    let lacking = results.filter { $0.failure?.kind == .conflict }.map(\.peer)
    let staged = results.filter(\.isStaged).map(\.peer)
    return finalRefusal(results) != nil || isQuorum(staged + lacking)
  }

  /// Returns the value to vote on, or the reason why there is none. Nothing has been written in either case.
  func outcome(of results: [CopyResult], about subject: String) -> Result<Composed, Failure> {
    if let refusal = finalRefusal(results) { return .failure(refusal.withNothingWritten) }
    if let composed = composed(results) { return .success(composed) }
    let kinds: [Failure.Kind] = [.conflict, .storeFailed]
    let reason = kinds.lazy.compactMap { kind in results.first { $0.failure?.kind == kind }?.failure }.first
    return .failure((reason ?? Failure(.storeFailed, "\(subject): no owner has composed it")).withNothingWritten)
  }

  private func composed(_ results: [CopyResult]) -> Composed? {
    for result in results {
      guard case .staged(let checksum, let digests) = result.outcome else { continue }
      let holders = results.filter { if case .staged(checksum, _) = $0.outcome { true } else { false } }
      return Composed(checksum: checksum, digests: digests, holders: holders.map(\.peer))
    }
    return nil
  }

  /// Returns a refusal if the owners that would repeat theirs leave no quorum.
  private func finalRefusal(_ results: [CopyResult]) -> Failure? {
    let refusing = results.filter { $0.failure?.isFinalRefusal == true }
    let members = voters.filter { voter in refusing.contains { $0.peer == voter.peer } }.map(\.member)
    return view.hasQuorum(without: members) ? nil : refusing.first?.failure
  }
}
