import KVCore

/// The types through which a round and its driver communicate.
extension Round {
  /// The goal of a round: a conditional write, or settling the current value.
  package struct Purpose: Sendable {
    /// The version to write; nil if the round only makes sure that the current value is chosen.
    package let write: RegisterValue?
    /// Returns whether the write may replace the current value. The argument is nil if the key is absent or deleted; it
    /// is never a deletion.
    package let condition: @Sendable (RegisterValue?) -> Bool
    /// A ballot that an owner is known to hold. The round waits for that owner's promise even if it has a quorum.
    private(set) var awaited = Ballot.none
    /// Whether a client waits to read the result. Repair and moves can wait for a silent owner instead.
    private(set) var isForReader = false
    /// Whether the current value is proposed again even if the quorum that promised shows it to be chosen.
    private(set) var alwaysProposes = false

    package init(write: RegisterValue?, if condition: @escaping @Sendable (RegisterValue?) -> Bool = { _ in true }) {
      self.write = write
      self.condition = condition
    }

    /// Settles the key: makes sure that its current value is chosen.
    package static let settling = Purpose(write: nil)

    /// Settles the key for a client that waits to read it.
    package static var reading: Purpose {
      var purpose = settling
      purpose.isForReader = true
      return purpose
    }

    /// Settles a key of which an owner was seen to hold a version at `ballot`. The round waits for that owner, because
    /// a quorum of disks that were restored from backups would otherwise replace the version with an older one.
    package static func settling(ofAtLeast ballot: Ballot) -> Purpose {
      var purpose = settling
      purpose.awaited = ballot
      return purpose
    }

    /// Makes all owners accept the current value at a new ballot. This repairs an owner that cannot learn the value
    /// because its floor is above the value's ballot. `settling` is not enough: it sends no ACCEPT if a quorum without
    /// that owner, which may be slow, holds the value.
    package static func reaccepting(ofAtLeast ballot: Ballot = .none) -> Purpose {
      var purpose = settling(ofAtLeast: ballot)
      purpose.alwaysProposes = true
      return purpose
    }
  }

  /// An input that the driver reports to the round.
  package enum Event: Hashable, Sendable {
    /// Delivers the ballot that `wantBallot` has requested.
    case begin(Ballot)
    /// An owner's response to a request. `member` is the disk that responded, which may differ from the one that was
    /// `asked`.
    case answer(RegisterResponse, to: RegisterRequest, asked: Member, member: Member)
    /// The owner has received the bytes that it lacked.
    case supplied(Member)
    /// The owner responds, but cannot get the bytes.
    case unsupplied(Member)
    /// No further owner will respond in time.
    case timedOut
    /// The key's owners have changed.
    case moved
  }

  /// An action for the driver to perform.
  package enum Effect: Hashable, Sendable {
    /// Choose a higher ballot and report it with `begin`. Back off first unless this is the first attempt.
    case wantBallot(above: Ballot, attempt: Int)
    case send(RegisterRequest, to: [Member])
    /// Like `send`, but an owner without free space for the bytes may accept without them.
    case sendWithoutBytes(RegisterRequest, to: [Member])
    /// Transfer the bytes to the owner. Report `supplied` on success; reporting `unsupplied` on failure is optional.
    case supply(BlobID, to: Member)
    case finish(Outcome)
  }

  /// The result of a round.
  package enum Outcome: Hashable, Sendable {
    /// This version is chosen: either the write, or the value that the round found.
    case chosen(AcceptedValue?)
    /// The write's condition does not hold for this version, which is chosen.
    case refused(AcceptedValue?)
    /// Nothing was written, because too few owners took part.
    case notWritten
    /// The write is in doubt: it may have taken effect, or may still do so.
    case unknown
    /// The key's owners have changed, and a round with the new owners must continue.
    case moved
  }
}
