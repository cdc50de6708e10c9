import KVCore

/// A request to one owner's register for a key.
package enum RegisterRequest: Hashable, Sendable {
  /// Report the accepted version.
  case read
  /// Promise to take part in no round below this ballot.
  case prepare(Ballot)
  /// Accept the version that the round proposes.
  case accept(Ballot, RegisterValue)
  /// Store a version that is known to be chosen. This must never be sent for any other version.
  case learn(Ballot, RegisterValue)
  /// Remove a tombstone that all owners hold.
  case purge(Ballot)

  /// The version that the request asks to store, if any.
  package var registerValue: RegisterValue? {
    switch self {
    case .accept(_, let descriptor), .learn(_, let descriptor): descriptor
    case .read, .prepare, .purge: nil
    }
  }
}

/// An owner's response to a `RegisterRequest`.
package enum RegisterResponse: Hashable, Sendable {
  /// The response to `read`.
  case holds(AcceptorState)
  /// The response to a successful `prepare`.
  case promised(AcceptorState)
  /// The response to a successful `accept`, `learn` or `purge`. The change is durable.
  case done
  /// The owner has seen the higher ballot `highest`. `accepted` is the ballot of the version that it holds now.
  case outbid(highest: Ballot, accepted: Ballot)
  /// The owner does not have the value's bytes yet.
  case lacksBytes
  /// The disk cannot or may not take part, because it is full, has failed, or is no longer an owner.
  case unable
  /// The owner refuses to promise, because its disk has no free space for the value that the `prepare` has announced.
  case full
}
