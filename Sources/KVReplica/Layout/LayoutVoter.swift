import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Logging
import Synchronization

/// This disk's votes about the next layout, and the file `layout` that records them.
package struct LayoutVoter: Sendable {
  let layouts: LayoutStore

  var store: Store { layouts.store }
  var knownLayout: Layout? { layouts.knownLayout }
  var peerReports: PeerReports { layouts.reports }

  package func prepare(_ ballot: Ballot) async -> LayoutResponse? {
    await store.changingLayout {
      guard layouts.mayVote, knownLayout != nil || layouts.founding.mayBlockWrites, extendHorizon(ballot) else {
        return nil
      }
      let answer = layouts.state.withLock { $0.acceptor.prepare(ballot) }
      if case .promised = answer, knownLayout == nil { layouts.founding.holdChanges() }
      return answer
    }
  }

  /// Handles a restored disk's PREPARE on this disk, if it was also restored. Returns nil on any other disk.
  func prepare(for request: VoteRecoveryRequest) async -> LayoutResponse? {
    await store.changingLayout {
      guard layouts.isRestored, layouts.isReachableByPeers, peerReports.withLostVotes({ $0.record(request) }),
        extendHorizon(request.ballot)
      else { return nil }
      return layouts.state.withLock { $0.acceptor.prepare(request.ballot) }
    }
  }

  package func accept(_ ballot: Ballot, _ layout: Layout) async -> LayoutResponse? {
    await store.changingLayout {
      guard layouts.mayVote, extendHorizon(ballot), knownLayout.map({ $0.cluster == layout.cluster }) ?? true,
        !abandonsLiveMember(layout)
      else { return nil }
      // The vote counts only once it is durable.
      var acceptor = layouts.state.withLock { $0.acceptor }
      let answer = acceptor.accept(ballot, layout)
      guard answer == .done else { return answer }
      guard let file = write(acceptor) else { return nil }
      layouts.state.withLock { ($0.acceptor, $0.file) = (acceptor, file) }
      if file.record.known == nil { layouts.founding.holdChanges(until: layout) }
      return answer
    }
  }

  /// Restores the disk's vote, keeping the values of its backup. The other disks must have promised `ballot` and
  /// reported what this disk may have accepted. Has no effect if the disk has promised a higher ballot meanwhile or
  /// cannot write; the renewal is then retried.
  func restoreVotingRights(at ballot: Ballot, accepted: Ballot, _ layout: Layout?) async {
    await store.changingLayout {
      var acceptor = layouts.state.withLock { $0.acceptor }
      guard case .restored(let remembered)? = layouts.reasonNotVoting,
        acceptor.regainVote(at: ballot, accepted: accepted, layout),
        let file = write(acceptor)
      else { return }
      layouts.state.withLock { ($0.acceptor, $0.file) = (acceptor, file) }
      guard (try? store.votes.resumeVoting(after: remembered)) != nil else { return }
      layouts.state.withLock { $0.needsComparison = true }
      peerReports.recordVotingRestored()
      layouts.changes.signal()
      layouts.logger.warning(
        "the data directory was restored from a backup; the cluster needs its values, so it votes with them")
    }
  }

  /// Whether a layout gives up a host or disk that is alive and can vote.
  private func abandonsLiveMember(_ layout: Layout) -> Bool {
    let given = layout.lost.subtracting(knownLayout?.lost ?? [])
    let living =
      peerReports.recent(within: LayoutStore.livenessWindow).filter { !$0.isReadOnly }.map(\.disk) + [layouts.ownDisk]
    return layout.members.contains { given.contains($0.member) && living.contains($0.disk) }
  }

  private func extendHorizon(_ ballot: Ballot) -> Bool {
    do throws(SystemError) {
      try store.votes.extendHorizon(ballot.counter)
      return true
    } catch {
      return false
    }
  }

  /// Writes the acceptor's record to the file `layout`. Returns the contents, or nil if the write fails.
  package func write(_ acceptor: LayoutAcceptor) -> LayoutFile.Contents? {
    let disks = [acceptor.record.known, acceptor.record.layout].flatMap { $0?.members.map(\.disk) ?? [] }
    // An additional disk may be behind the other members of its host.
    if !layouts.isAdditionalDisk { peerReports.forgetAll(but: Set(disks)) }
    let contents = contents(acceptor)
    do throws(SystemError) {
      try LayoutFile.write(contents, in: store.dataDirectory.root)
      layouts.note(nil, as: \.unwritable)
    } catch {
      layouts.note(
        "the data directory's file 'layout' cannot be written, so this node does not vote: \(error)", as: \.unwritable)
      return nil
    }
    return contents
  }

  func contents(_ acceptor: LayoutAcceptor) -> LayoutFile.Contents {
    // A file with more than `hostsMax` entries could not be read back.
    LayoutFile.Contents(
      record: acceptor.record, addresses: Array(addresses(acceptor.record).prefix(LayoutFile.hostsMax)),
      remembered: Array(peerReports.rememberedDisks.prefix(LayoutFile.hostsMax)))
  }

  /// Returns the addresses of the layout's hosts. The peer list takes precedence; other hosts keep their recorded
  /// address, or get one that a peer has reported.
  private func addresses(_ record: LayoutAcceptor.Record) -> [Peer] {
    let listed = layouts.current.value.configuration.peers
    let earlier = layouts.state.withLock { $0.file.addresses }
    let names = Set(((record.known?.members ?? []) + (record.layout?.members ?? [])).map(\.host))
    var known: Set<String> = []
    let reported = layouts.reportedAddresses(of: names.subtracting((listed + earlier).map(\.name)))
    return (listed + earlier + reported).filter { names.contains($0.name) && known.insert($0.name).inserted }
  }
}
