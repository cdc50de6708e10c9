import KVCluster
import KVCore
import KVLinux
import KVStore

/// How a disk that was restored from a backup gets its vote again.
extension LayoutProposer {
  private static let renewalPauseMillisecondsMax = 1000

  /// Runs one round that asks all other disks for the votes that this disk may have forgotten. Returns the highest
  /// known ballot.
  func renew(above highest: Ballot) async -> Ballot {
    let record = layouts.record
    // A disk that knows no layout has nothing to vote on.
    guard let known = record.known, layouts.status.silentHostsAfterRestore.isEmpty,
      let ballot = await store.ballot(above: highest)
    else {
      return highest
    }
    let (lostVotes, heard) = (reports.lostVotes, layouts.hellos)
    let request = VoteRecoveryRequest(ballot: ballot, disk: layouts.ownDisk, givenUp: lostVotes.givenUp)
    var renewal = VoteRecoveryRound(
      at: ballot, of: request.disk, known: [known] + [record.layout].compactMap { $0 == known ? nil : $0 },
      lostVotes: lostVotes, heartbeats: heard)
    return await drive(ballot, { _ in renewal.start() }, { renewal.step($0) }) { effect, group in
      switch effect {
      case .prepare(let members):
        for name in Set(members.map(\.name)).sorted() {
          group.addTask(executorPreference: network) { await promise(for: request, of: name) }
        }
      case .renewed(let accepted, let layout):
        // A layout that was learned meanwhile may have members that were not asked.
        guard layouts.knownLayout?.members == known.members else { return ballot }
        if reports.lostVotes.keepsQuorumWithout(request.disk, in: layouts.knownLayout ?? known, heard: heard) {
          await layouts.rejoinAsEmptyDisk()
        } else {
          await layouts.voter.restoreVotingRights(at: ballot, accepted: accepted, layout)
        }
        return ballot
      case .failed(let above): return max(above, ballot)
      }
      return nil
    }
  }

  /// Backs off for a random time after a round that has not renewed the vote, so that restored disks do not keep
  /// outbidding each other.
  func backOffFromRenewal() async {
    guard layouts.isRestored else { return }
    _ = await IOExecutor.current.wait(
      until: .after(.milliseconds(Int.random(in: 0...Self.renewalPauseMillisecondsMax))))
  }

  /// Requests a host's promise. An ordinary PREPARE is sent first, which a host that has kept its votes answers. A
  /// host that refuses it may also have been restored, and is then sent the renewal request.
  private func promise(for request: VoteRecoveryRequest, of name: String) async -> LayoutRound.Event {
    let cluster = current.value
    // The host may know a later layout than any backup has accepted.
    await peerRequests.catchUp(with: name, cluster)
    if case .layout(let answer, let disk)? = await answer(to: .prepareLayout(request.ballot), of: name, cluster) {
      // A restored disk that does not yet know of its restore would otherwise count as one that has kept its votes.
      return reports.hasLostVotes(disk) ? .timedOut : .answer(answer, from: disk)
    }
    guard case .layout(let answer, let disk)? = await answer(to: .renewLayout(request), of: name, cluster) else {
      return .timedOut
    }
    reports.withLostVotes { $0.noteRestored(disk) }
    return .answer(answer, from: disk)
  }
}
