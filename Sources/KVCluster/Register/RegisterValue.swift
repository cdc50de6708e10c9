import KVCore

/// The content of a key's register: a description of a value or a deletion. The value's bytes are transferred
/// separately, under the upload id.
package struct RegisterValue: Hashable, Sendable {
  package enum Kind: Hashable, Sendable {
    case value
    /// The key was deleted. The deletion is kept until all owners hold it.
    case deletion
  }

  package let blob: BlobID
  package let kind: Kind
  package let valueBytes: Int
  package let committedAtNanoseconds: Int64
  package let checksum: ValueChecksum
  /// The hash of the client's idempotency key, if any, by which a retry of the write is recognised.
  package let request: RequestToken?
  /// The version's id and lock; nil unless the key keeps versions. A deletion with a record is a delete marker, and is
  /// never purged.
  package var versionRecord: VersionRecord? { boxedRecord?.value }
  private let boxedRecord: Boxed<VersionRecord>?

  package init(
    blob: BlobID, kind: Kind, valueBytes: Int, committedAtNanoseconds: Int64, checksum: ValueChecksum,
    request: RequestToken? = nil, versionRecord: VersionRecord? = nil
  ) {
    boxedRecord = versionRecord.map(Boxed.init)
    self.blob = blob
    self.kind = kind
    self.valueBytes = valueBytes
    self.committedAtNanoseconds = committedAtNanoseconds
    self.checksum = checksum
    self.request = request
  }

  /// The placeholder for a value whose attributes cannot be read. Its checksum matches no bytes.
  package static let unknown = RegisterValue(
    blob: BlobID(member: Member(0), counter: 0), kind: .value, valueBytes: 0, committedAtNanoseconds: 0,
    checksum: ValueChecksum(high: 0, low: 0))

  /// Whether this is a deletion that can be purged once all owners hold it.
  package var isTombstone: Bool { kind == .deletion && boxedRecord == nil }

  /// Returns whether both describe the same stored bytes. The content is compared too, because files that were not
  /// written by a node can share an upload id.
  package func hasBytes(of other: RegisterValue) -> Bool {
    blob == other.blob && hasContent(of: other)
  }

  /// Returns whether both have the same kind, length and checksum, regardless of their uploads.
  package func hasContent(of other: RegisterValue) -> Bool {
    kind == other.kind && valueBytes == other.valueBytes && checksum == other.checksum
  }

  /// Returns whether both writes have the same idempotency key, so that one is a retry of the other.
  package func isRetryOf(_ other: RegisterValue) -> Bool { request != nil && request == other.request }
}

/// The version of a key that one disk has accepted.
package struct AcceptedValue: Hashable, Sendable {
  /// The ballot at which the disk accepted the version.
  package var ballot: Ballot
  package var registerValue: RegisterValue
  /// Whether the disk has the bytes intact. Without them the disk still votes, because losing the bytes must not lose
  /// the vote.
  package var hasBytes: Bool

  package init(ballot: Ballot, registerValue: RegisterValue, hasBytes: Bool) {
    self.ballot = ballot
    self.registerValue = registerValue
    self.hasBytes = hasBytes
  }
}

/// One entry in a disk's listing of a moving group: a key and its accepted version.
package struct HeldKey: Hashable, Sendable {
  package let key: Key
  package let ballot: Ballot
  package let registerValue: RegisterValue

  package init(key: Key, ballot: Ballot, registerValue: RegisterValue) {
    self.key = key
    self.ballot = ballot
    self.registerValue = registerValue
  }

  /// Creates the entry for a key whose file cannot be read. It is marked by the ballot `.none`, which no version has.
  package init(unreadable key: Key) { self.init(key: key, ballot: .none, registerValue: .unknown) }

  var isUnreadable: Bool { ballot == .none }
}

/// The state of a key that an owner reports in response to a read or a prepare.
package struct AcceptorState: Hashable, Sendable {
  /// The accepted version; nil if the owner has no file for the key.
  package let held: AcceptedValue?
  /// The highest ballot that a purged tombstone of the key's group may have had. An absent key counts as having this
  /// ballot, not ballot 0.
  package let floor: Ballot

  package init(held: AcceptedValue?, floor: Ballot) {
    self.held = held
    self.floor = floor
  }

  /// The ballot of the accepted version; `.none` if there is none.
  package var ballot: Ballot { held?.ballot ?? .none }

  /// The highest ballot that the disk may have accepted for the key, even if that version has been purged.
  var ballotOrFloor: Ballot { held?.ballot ?? floor }

  /// Returns whether the disk has the bytes of `version`, at any ballot.
  package func hasBytes(of version: RegisterValue) -> Bool {
    held.map { $0.hasBytes && $0.registerValue.hasBytes(of: version) } ?? false
  }
}

extension AcceptedValue {
  /// The version that is recorded for a mark if the real version is unknown.
  package static let unknown = AcceptedValue(
    ballot: Ballot(counter: 1, member: Member(0)), registerValue: .unknown, hasBytes: false)
}
