/// The safety rules of the keys' registers. A node applies all of them; a simulation can disable one to show that it is
/// needed. docs/internals/replication.md lists them.
package struct Rules: OptionSet, Hashable, Sendable {
  package let rawValue: UInt32

  package init(rawValue: UInt32) { self.rawValue = rawValue }

  package static let all = Rules(rawValue: .max)

  /// A read returns only a version that a quorum reports at one ballot.
  package static let readsOnlyChosen = Rules(rawValue: 1 << 0)
  /// A condition fails only on a version that a quorum reports at one ballot.
  package static let refusesOnlyOnChosen = Rules(rawValue: 1 << 1)
  /// Owners agree only if they have the same ballot; the same upload is not enough.
  package static let agreesOnBallots = Rules(rawValue: 1 << 2)
  /// A write that may have been chosen is never applied again.
  package static let appliesWritesAtMostOnce = Rules(rawValue: 1 << 3)
  /// A refusal proves that a write was not accepted only if it reports what the owner holds instead. A repeated ACCEPT
  /// gets the same response as the first.
  package static let requiresProofOfRefusal = Rules(rawValue: 1 << 4)
  /// After a restart a disk takes part in no round at or below its horizon.
  package static let keepsHorizon = Rules(rawValue: 1 << 5)
  /// Before a tombstone is purged, the floor of its group is raised to the tombstone's ballot.
  package static let raisesFloor = Rules(rawValue: 1 << 6)
  /// A tombstone is purged only if all owners hold it.
  package static let purgesFromAll = Rules(rawValue: 1 << 7)
  /// Repair sends only chosen values to the owners that have missed them.
  package static let repairsOnlyChosen = Rules(rawValue: 1 << 8)
  /// Votes are counted by disk, not by host.
  package static let countsVotesByDisk = Rules(rawValue: 1 << 9)
  /// An owner answers only coordinators with the same layout.
  package static let fencesOtherLayouts = Rules(rawValue: 1 << 10)
  /// A member that becomes an owner again starts empty.
  package static let rejoinsEmpty = Rules(rawValue: 1 << 11)
  /// A group switches to its new owners only after a quorum of them has all of its keys.
  package static let switchesWhenSynced = Rules(rawValue: 1 << 12)
  /// A disk that has lost its contents is a new member.
  package static let renumbersDisks = Rules(rawValue: 1 << 13)
  /// A node syncs whatever a killed process may have left unsynced before it votes.
  package static let syncsAtStart = Rules(rawValue: 1 << 14)
  /// A disk stops voting after a failed sync.
  package static let stopsAtFailedSync = Rules(rawValue: 1 << 15)
  /// An owner accepts a value only if it has the bytes.
  package static let acceptsOnlyWithBytes = Rules(rawValue: 1 << 16)
  /// The floor is durable before the tombstone's file is removed.
  package static let raisesFloorFirst = Rules(rawValue: 1 << 17)
  /// A promise that is evicted from memory applies to its whole group.
  package static let keepsEvictedPromisesPerGroup = Rules(rawValue: 1 << 18)
  /// A response to an earlier request does not count for the current one.
  package static let ignoresStaleResponses = Rules(rawValue: 1 << 19)
  /// A repair or a purge is sent under the layout in which the owners were asked, not under a newer one.
  package static let fencesRepairs = Rules(rawValue: 1 << 20)
  /// After a restart, the horizon serves as the floor for absent keys.
  package static let floorsAtHorizon = Rules(rawValue: 1 << 21)
  /// A tombstone is purged only after all owners, while holding it, have promised a ballot above all their earlier
  /// promises.
  package static let promisesBeforePurge = Rules(rawValue: 1 << 23)
  /// A write that is handed to one owner after another is marked from the second on, because the first may have applied
  /// it.
  package static let marksReforwardedWrites = Rules(rawValue: 1 << 24)
  /// An owner that stays must catch up with the others' decisions, as a new owner does, before it counts towards the
  /// quorum of the next list.
  package static let catchesUpRemainingOwners = Rules(rawValue: 1 << 25)
  /// While a request's value is current, a retry is neither applied again nor refused because of that value.
  package static let recognisesClientRetries = Rules(rawValue: 1 << 26)
  /// A retry is recognised only in a chosen value.
  package static let recognisesRetryOnlyIfChosen = Rules(rawValue: 1 << 27)
  /// A retry is recognised only if the current attempt cannot take effect later, after the client's next operation.
  package static let recognisesRetryOnlyIfNotInFlight = Rules(rawValue: 1 << 28)
  /// Owners that were given up still count for the size of a quorum, as long as enough others are left.
  package static let countsLostOwnersInQuorumSize = Rules(rawValue: 1 << 29)
  /// A coalesced read answers only the requests that arrived before it was sent.
  package static let coalescesOnlyEarlierReads = Rules(rawValue: 1 << 30)
  /// A disk that was restored from a backup is a new member, and starts empty.
  package static let startsRestoredDisksEmpty = Rules(rawValue: 1 << 31)
  /// Losing the bytes of a value does not lose the vote for it.
  package static let keepsVotesWithoutBytes = Rules(rawValue: 1 << 22)
}
