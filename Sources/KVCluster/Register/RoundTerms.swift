import KVCore

/// What a round and its driver say to each other.
extension Round {
  /// What the round is to do.
  package struct Purpose: Sendable {
    /// What is written, or nil if what is there is only to be made certain.
    package let write: ValueVersion?
    /// Whether it may be written over what is there; nil stands for nothing, never for a deletion.
    package let condition: @Sendable (ValueVersion?) -> Bool
    /// A ballot that an owner is known to hold. The round waits for that owner's promise even if it has a quorum.
    private(set) var awaited = Ballot.none
    /// Whether a client waits to read the result. Repair and moves can wait for a silent owner instead.
    private(set) var isForReader = false
    /// Whether the current value is proposed again even if the quorum that promised shows it to be chosen.
    private(set) var alwaysProposes = false

    package init(write: ValueVersion?, if condition: @escaping @Sendable (ValueVersion?) -> Bool = { _ in true }) {
      self.write = write
      self.condition = condition
    }

    /// What is there is made certain.
    package static let certainty = Purpose(write: nil)

    /// The same for a client that reads.
    package static var reading: Purpose {
      var purpose = certainty
      purpose.isForReader = true
      return purpose
    }

    /// The same, if an owner was seen to hold something at that ballot. A quorum of disks that were restored from backups
    /// would otherwise replace it with an older value.
    package static func certainty(ofAtLeast ballot: Ballot) -> Purpose {
      var purpose = certainty
      purpose.awaited = ballot
      return purpose
    }

    /// Has all owners accept the current value at a new ballot, for an owner that cannot learn it because its floor is above the
    /// value's ballot. `certainty` would not do: it sends no ACCEPT if a quorum without that owner, which may be slow, holds the value.
    package static func renewal(ofAtLeast ballot: Ballot = .none) -> Purpose {
      var purpose = certainty(ofAtLeast: ballot)
      purpose.alwaysProposes = true
      return purpose
    }
  }

  package enum Event: Hashable, Sendable {
    /// The ballot that was asked for.
    case begin(Ballot)
    /// An owner's answer to that request; `member` is the disk that gave it.
    case answer(RegisterAnswer, to: RegisterRequest, asked: Member, member: Member)
    /// The bytes that an owner lacked are there.
    case supplied(Member)
    /// The owner answers, but cannot get them.
    case unsupplied(Member)
    /// No other owner will answer in time.
    case timedOut
    /// The owners are others by now.
    case moved
  }

  package enum Effect: Hashable, Sendable {
    /// `begin` follows, after a pause where this is not the first.
    case wantBallot(above: Ballot, attempt: Int)
    case send(RegisterRequest, to: [Member])
    /// The same, but an owner that has no room for the bytes may accept without them.
    case sendWithoutBytes(RegisterRequest, to: [Member])
    /// `supplied` follows if it works, and `unsupplied` may follow if not.
    case supply(VersionID, to: Member)
    case finish(Outcome)
  }

  package enum Outcome: Hashable, Sendable {
    /// This is chosen: what was written, or what was there.
    case chosen(AcceptedVersion?)
    /// The condition does not hold on this, which is chosen.
    case refused(AcceptedVersion?)
    /// Nothing was written, for too few owners took part.
    case notWritten
    /// No node can say whether it was, or will be, written.
    case unknown
    /// The owners are others by now, and a round of theirs is to go on.
    case moved
  }
}
