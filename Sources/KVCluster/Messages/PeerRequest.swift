import KVCore
import KVHTTP

/// A request that only nodes send to each other, as opposed to a client's request that is relayed.
/// docs/internals/peer-protocol.md specifies the messages.
package enum PeerRequest: Hashable, Sendable {
  /// Heartbeat: exchanges the state of both hosts and their disks.
  case heartbeat(HostHeartbeat)
  case prepareLayout(Ballot)
  /// A `prepareLayout` between two disks that were restored from backups. Any other disk refuses it.
  case renewLayout(VoteRecoveryRequest)
  case acceptLayout(Ballot, Layout)
  /// Announces a decided layout.
  case learnLayout(Layout)
  case register(KeyRequest)
  /// Requests a page of the keys that the receiver holds in a moving group.
  case held(HeldKeysRequest)
  /// Asks the receiver to coordinate a write. The request must be sent only once.
  case write(WriteCommand)
  /// Requests a digest of each slot in the group.
  case digests(GroupRequest)
  /// Requests one digest per group of the slots that two members share in this layout version. The response is
  /// `sharedDigests`.
  case sharedDigests(version: UInt64, of: Member, with: Member)
  /// Requests a page of the states of the keys in these slots, starting after `behind`.
  case states(GroupRequest, SlotSet, behind: Key?)
  /// Asks the receiver to repair a key, because it holds a version that the other owners lack.
  case repair(Key)
  /// Requests the register states of a batch of keys.
  case reads([ReadRequest])
  /// Requests the values of a batch of keys.
  case values([ReadRequest])
  /// Asks from which host to fill a cache, or reports the outcome of such a transfer.
  case transfer(TransferNote)
  /// Requests the checksums and metadata of the receiver's copies of these keys, without a vote. The response is
  /// `values`, without the bytes.
  case fields([Key])
  /// Deletes these keys, as a client would one by one. The response is `acknowledged`, once all are deleted.
  case delete([Key])
  /// Asks which of these uploads of the receiver are still in flight.
  case uploads([BlobID])
  /// Requests a vote on each key of a batch. The response is `reads`.
  case registers([KeyRequest])
  /// Notifies the receiver that it is much slower than the other hosts. The response is `backlog`.
  case slow(SlownessNote)
  /// Compares the two hosts' revisions of the access keys and rules, and transfers the later one.
  case settings(SettingsNote)
  /// Requests the times at which access keys were last used at the receiver.
  case tokenUses
  /// Requests votes from several disks of the receiving host.
  case disks([BatchedDiskRequest])
  /// Requests the number of bytes that the receiver's disk stores below each prefix.
  case sizes(PrefixSumsRequest)
}

/// A request to read one key. It changes nothing, so several can be sent as a batch.
package struct ReadRequest: Hashable, Sendable {
  /// The maximum number of requests in a batch.
  package static let countMax = 64

  /// The epoch of the key's group.
  package let epoch: UInt64
  package let key: Key

  package init(epoch: UInt64, key: Key) { (self.epoch, self.key) = (epoch, key) }
}

/// The response for one key of a batch of reads or votes.
package enum ReadResponse: Hashable, Sendable {
  case register(RegisterResponse, Member)
  /// The peer uses a different layout, which has this version.
  case otherLayout(UInt64)
  /// Another request is working on the key. The request must be sent again on its own.
  case busy
}

/// The response for one key of a `values` or `fields` request.
package enum SmallValueResponse: Hashable, Sendable {
  case value(SmallValue)
  /// The value must be fetched on its own, because it is large, is not in memory, does not exist, or has several
  /// owners.
  case fetchSeparately
}

/// A small value with its metadata, as sent in a batched response.
package struct SmallValue: Hashable, Sendable {
  package let content: SmallContent
  package let checksum: ValueChecksum?
  package let committedAtSeconds: Int64

  package init(_ head: ValueHead, _ bytes: [UInt8]) {
    content = SmallContent(bytes: bytes, fields: head.fields)
    (checksum, committedAtSeconds) = (head.checksum, Int64(head.modifiedAt.secondsSince1970))
  }

  /// The value's metadata.
  package var head: ValueHead {
    ValueHead(
      byteCount: content.bytes.count, checksum: checksum,
      modifiedAt: HTTPDate(secondsSince1970: Int(committedAtSeconds)),
      fields: content.fields.isEmpty ? ValueFields() : ValueFields(decoding: content.fields))
  }
}

/// A request to a key's register, with the sender's version of the layout.
package struct KeyRequest: Hashable, Sendable {
  package let version: UInt64
  /// The epoch of the key's group.
  package let epoch: UInt64
  package let key: Key
  package let request: RegisterRequest
  /// The member from which the value's bytes can be fetched, if the request is about a value.
  package let source: Member?
  /// The value's bytes, if they are small enough to be sent inline.
  package let content: SmallContent?
  /// Whether an owner without free space for the bytes may record the version without them. Such a request is never
  /// batched.
  package var mayLackBytes = false
  /// In a PREPARE, the value that the round is going to propose. An owner without free space for it responds with
  /// `full`.
  package var announcedValue: RegisterValue?

  package init(
    version: UInt64, epoch: UInt64, key: Key, request: RegisterRequest, source: Member?, content: SmallContent? = nil
  ) {
    (self.version, self.epoch, self.key, self.request) = (version, epoch, key, request)
    (self.source, self.content) = (source, content)
  }

  /// Whether the request is about a value whose bytes are not inline. The owner has them staged, or must fetch them.
  package var lacksContent: Bool { request.registerValue?.kind == .value && content == nil }

  /// Hashes only the key. Hashing the content would be slow and would not distinguish requests any better.
  package func hash(into hasher: inout Hasher) { hasher.combine(key) }
}

/// A value that is small enough to be sent inline in a message.
package struct SmallContent: Hashable, Sendable {
  package static let bytesMax = 64 << 10

  package let bytes: [UInt8]
  /// The value's metadata, encoded as in its extended attribute.
  package let fields: [UInt8]

  package init(bytes: [UInt8], fields: ValueFields) {
    precondition(bytes.count <= Self.bytesMax, "it is small")
    (self.bytes, self.fields) = (bytes, fields.encoded)
  }
}

/// A next owner's request for a page of the keys that a current owner holds in a moving group.
package struct HeldKeysRequest: Hashable, Sendable {
  package let version: UInt64
  package let epoch: UInt64
  package let group: UInt8
  package let afterKey: Key?
  /// The requesting member. Only the keys that it is to own are listed.
  package let member: Member
  /// The member that the request is meant for. Another disk may have taken over its host's name or address.
  package let source: Member

  package init(version: UInt64, epoch: UInt64, group: UInt8, afterKey: Key?, member: Member, source: Member) {
    (self.version, self.epoch, self.group, self.afterKey) = (version, epoch, group, afterKey)
    (self.member, self.source) = (member, source)
  }
}

/// The response to a `PeerRequest`.
package enum PeerResponse: Hashable, Sendable {
  /// The receiver's state; the layout in force, if the sender uses an older one; and for each disk in the sender's
  /// heartbeat, the remembered counters if they are ahead of those that it has just reported.
  case heartbeat(HostHeartbeat, Layout?, [DiskProgress?])
  case layout(LayoutResponse, DiskID)
  case acknowledged
  case register(RegisterResponse, Member)
  case held([HeldKey], isLast: Bool)
  case written(WriteReport)
  case digests(GroupDigest)
  case sharedDigests([UInt64])
  case states([KeyState], isLast: Bool)
  /// One response for each key, in the order of the request.
  case reads([ReadResponse])
  /// One value for each key, in the order of the request.
  case values([SmallValueResponse])
  /// The host from which to fill a cache.
  case source(TransferSource)
  /// The requested uploads that are still in flight.
  case uploads([BlobID])
  /// The number of keys that wait for repair at the receiver.
  case backlog(UInt32)
  /// The receiver's revision of the access keys and rules. Any later record that the sender included is now durable
  /// there.
  case settings(SettingsNote)
  case tokenUses(TokenUses)
  /// One response for each disk, in the order of the request.
  case disks([BatchedDiskResponse])
  /// The sums in the order of the requested prefixes; nil for a prefix that the disk cannot count now.
  case sizes([OwnerSums?])
  /// The peer uses a different layout, which has this version.
  case otherLayout(UInt64)
}
