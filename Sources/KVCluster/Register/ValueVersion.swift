import KVCore

/// What a key's register holds: not the bytes, which were put beside it under their upload id, but what they are.
package struct ValueVersion: Hashable, Sendable {
  package enum Kind: Hashable, Sendable {
    case value
    /// The key was deleted. It stays known until all owners know of it.
    case deletion
  }

  package let upload: VersionID
  package let kind: Kind
  package let valueBytes: Int
  package let committedAtNanoseconds: Int64
  package let checksum: ValueChecksum
  /// By what the write is recognised when its client repeats it, where the client has said it.
  package let request: RequestToken?
  /// Nil unless its key keeps versions. A deletion with a record is a delete marker, and is not forgotten.
  package var versionRecord: VersionRecord? { boxedRecord?.value }
  private let boxedRecord: Boxed<VersionRecord>?

  package init(
    upload: VersionID, kind: Kind, valueBytes: Int, committedAtNanoseconds: Int64, checksum: ValueChecksum,
    request: RequestToken? = nil, versionRecord: VersionRecord? = nil
  ) {
    boxedRecord = versionRecord.map(Boxed.init)
    self.upload = upload
    self.kind = kind
    self.valueBytes = valueBytes
    self.committedAtNanoseconds = committedAtNanoseconds
    self.checksum = checksum
    self.request = request
  }

  /// The stand-in for a value of which not even the attributes can be read. No bytes have its checksum.
  package static let unknown = ValueVersion(
    upload: VersionID(member: Member(0), counter: 0), kind: .value, valueBytes: 0, committedAtNanoseconds: 0,
    checksum: ValueChecksum(high: 0, low: 0))

  /// Whether it is a deletion that can be forgotten once all owners hold it.
  package var isTombstone: Bool { kind == .deletion && boxedRecord == nil }

  /// Whether both are about the same bytes. Files that came by other means at one time have one upload id.
  package func hasBytes(of other: ValueVersion) -> Bool {
    upload == other.upload && hasContent(of: other)
  }

  /// Whether the bytes are alike, whichever upload they came with.
  package func hasContent(of other: ValueVersion) -> Bool {
    kind == other.kind && valueBytes == other.valueBytes && checksum == other.checksum
  }

  /// Whether a client has asked for both by the same name: one of them repeats the other.
  package func repeats(_ other: ValueVersion) -> Bool { request != nil && request == other.request }
}

/// What one disk has of a key.
package struct AcceptedVersion: Hashable, Sendable {
  /// The ballot at which it was accepted.
  package var ballot: Ballot
  package var descriptor: ValueVersion
  /// Whether the bytes are there, and whole. Without them the disk still votes: losing bytes must not lose the vote.
  package var hasBytes: Bool

  package init(ballot: Ballot, descriptor: ValueVersion, hasBytes: Bool) {
    self.ballot = ballot
    self.descriptor = descriptor
    self.hasBytes = hasBytes
  }
}

/// What one disk has of a key of a group that is gone through.
package struct HeldKey: Hashable, Sendable {
  package let key: Key
  package let ballot: Ballot
  package let descriptor: ValueVersion

  package init(key: Key, ballot: Ballot, descriptor: ValueVersion) {
    self.key = key
    self.ballot = ballot
    self.descriptor = descriptor
  }

  /// A key whose file cannot be read. It has the ballot that no version has.
  package init(unreadable key: Key) { self.init(key: key, ballot: .none, descriptor: .unknown) }

  var isUnreadable: Bool { ballot == .none }
}

/// What an owner says of a key when it is asked.
package struct AcceptorState: Hashable, Sendable {
  /// What it holds, or nil if it has nothing.
  package let held: AcceptedVersion?
  /// The highest ballot that may have been forgotten with deletions of the key's group: "absent" is no ballot 0.
  package let floor: Ballot

  package init(held: AcceptedVersion?, floor: Ballot) {
    self.held = held
    self.floor = floor
  }

  /// The ballot of what is held.
  package var ballot: Ballot { held?.ballot ?? .none }

  /// The highest ballot that the disk may have accepted for the key, also if that has been purged.
  var ballotOrFloor: Ballot { held?.ballot ?? floor }

  /// Whether the disk has the bytes of that version, at any ballot.
  package func hasBytes(of version: ValueVersion) -> Bool {
    held.map { $0.hasBytes && $0.descriptor.hasBytes(of: version) } ?? false
  }
}

extension AcceptedVersion {
  /// The record of a mark whose version is not known.
  package static let unknown = AcceptedVersion(
    ballot: Ballot(counter: 1, member: Member(0)), descriptor: .unknown, hasBytes: false)
}
