import KVCore
import KVHTTP

/// What one node asks another about the layout and about keys, beside what clients ask too.
package enum NodeQuestion: Hashable, Sendable {
  /// How do you do? This is how I do.
  case greeting(HostGreeting)
  /// The same to and from a release that knows one disk a host.
  case hello(Hello)
  case prepareLayout(Ballot)
  /// The same between two disks that were restored from backups. Any other disk refuses it.
  case renewLayout(RenewalQuestion)
  case acceptLayout(Ballot, Layout)
  /// This was decided.
  case learnLayout(Layout)
  case register(RegisterQuestion)
  /// What do you hold of the group, behind that key?
  case held(HeldQuestion)
  /// Decide about this write, which is asked once.
  case write(WriteOrder)
  /// What do you hold of the group's slots, in short?
  case digests(GroupQuestion)
  /// What do you hold of the slots that we share by this layout, in a number for each group? Answered by `sharedDigests`.
  case sharedDigests(version: UInt64, of: Member, with: Member)
  /// What do you hold of these slots, behind that key?
  case states(GroupQuestion, SlotSet, behind: Key?)
  /// You hold something of the key that the other owners do not.
  case look(Key)
  /// What do you hold of these keys?
  case reads([ReadQuestion])
  /// What are the values of these keys?
  case values([ReadQuestion])
  /// Where shall I read this version for my cache? Or: this came of it.
  case transfer(TransferNote)
  /// Which checksums and fields do your copies of these keys have? Answered by `values` without bytes, and without a vote.
  case fields([Key])
  /// Delete these keys, as a client would one by one. Answered by `noted` once all are gone.
  case delete([Key])
  /// Which of these uploads of yours is a request still at work on?
  case uploads([VersionID])
  /// Vote on each of these. Answered by `reads`.
  case registers([RegisterQuestion])
  /// You are much slower than the other hosts. Answered by `backlog`.
  case slow(SlownessNote)
  /// These are my access keys and rules. Do you have later ones?
  case settings(SettingsNote)
  /// When were tokens last used at your host?
  case tokenUses
  /// Have these disks of yours vote.
  case disks([DiskQuestion])
  /// How many bytes do these prefixes have on your disk?
  case sizes(SizeQuestion)
}

/// A question about what is held of a key, which changes nothing: such are put together.
package struct ReadQuestion: Hashable, Sendable {
  /// How many are put together at most.
  package static let countMax = 64

  /// The epoch of the key's group.
  package let epoch: UInt64
  package let key: Key

  package init(epoch: UInt64, key: Key) { (self.epoch, self.key) = (epoch, key) }
}

/// The answer to one of them.
package enum ReadAnswer: Hashable, Sendable {
  case register(RegisterAnswer, Member)
  /// The peer uses another layout, of that version.
  case otherLayout(UInt64)
  /// Another request is at the key: it is to be asked about alone.
  case busy
}

/// The answer to a question for a key's value.
package enum ValueAnswer: Hashable, Sendable {
  case value(SmallValue)
  /// It is to be asked for alone: it is large, or lies on the disk, or there is none, or it has several owners.
  case alone
}

/// A small value, and what is told of it.
package struct SmallValue: Hashable, Sendable {
  package let content: SmallContent
  package let checksum: ValueChecksum?
  package let committedAtSeconds: Int64

  package init(_ head: ValueHead, _ bytes: [UInt8]) {
    content = SmallContent(bytes: bytes, fields: head.fields)
    (checksum, committedAtSeconds) = (head.checksum, Int64(head.modifiedAt.secondsSince1970))
  }

  /// What is told of it.
  package var head: ValueHead {
    ValueHead(
      byteCount: content.bytes.count, checksum: checksum,
      modifiedAt: HTTPDate(secondsSince1970: Int(committedAtSeconds)),
      fields: content.fields.isEmpty ? ValueFields() : ValueFields(decoding: content.fields))
  }
}

/// A request about a key, with the sender's version of the layout.
package struct RegisterQuestion: Hashable, Sendable {
  package let version: UInt64
  /// The epoch of the key's group.
  package let epoch: UInt64
  package let key: Key
  package let request: RegisterRequest
  /// The member that has the bytes, where the request is about some.
  package let source: Member?
  /// The bytes themselves, where they are few.
  package let content: SmallContent?
  /// Whether an owner that has no room for the bytes may record the version without them. Such a question is never in a batch.
  package var mayLackBytes = false

  package init(
    version: UInt64, epoch: UInt64, key: Key, request: RegisterRequest, source: Member?, content: SmallContent? = nil
  ) {
    (self.version, self.epoch, self.key, self.request) = (version, epoch, key, request)
    (self.source, self.content) = (source, content)
  }

  /// Whether it is about a value whose bytes do not come with it. The owner has them staged, or must fetch them.
  package var lacksContent: Bool { request.descriptor?.kind == .value && content == nil }

  /// The content would take long, and tell no more.
  package func hash(into hasher: inout Hasher) { hasher.combine(key) }
}

/// A value that is so small that it goes along with what is asked about it.
package struct SmallContent: Hashable, Sendable {
  package static let bytesMax = 64 << 10

  package let bytes: [UInt8]
  /// What is kept beside them, as the attribute has it.
  package let fields: [UInt8]

  package init(bytes: [UInt8], fields: ValueFields) {
    precondition(bytes.count <= Self.bytesMax, "it is small")
    (self.bytes, self.fields) = (bytes, fields.encoded)
  }
}

package struct HeldQuestion: Hashable, Sendable {
  package let version: UInt64
  package let epoch: UInt64
  package let group: UInt8
  package let behind: Key?
  /// Who asks: what it is to own is what it wants to know of.
  package let member: Member
  /// The member that is asked. Another disk may have its host's name or address by now.
  package let source: Member

  package init(version: UInt64, epoch: UInt64, group: UInt8, behind: Key?, member: Member, source: Member) {
    (self.version, self.epoch, self.group, self.behind) = (version, epoch, group, behind)
    (self.member, self.source) = (member, source)
  }
}

package enum NodeAnswer: Hashable, Sendable {
  /// How the other does; the layout that is in force where the caller uses an older one; and what is remembered
  /// of the asker's disk where that had come further than it has now.
  case hello(Hello, Layout?, DiskHistory?)
  /// The same for all disks of both hosts. The histories are in the order of the caller's greeting.
  case greeting(HostGreeting, Layout?, [DiskHistory?])
  case layout(LayoutAnswer, DiskID)
  case noted
  case register(RegisterAnswer, Member)
  case held([HeldKey], isLast: Bool)
  case written(WriteReport)
  case digests(GroupDigest)
  case sharedDigests([UInt64])
  case states([KeyState], isLast: Bool)
  /// As many as were asked, in their order.
  case reads([ReadAnswer])
  /// The same.
  case values([ValueAnswer])
  /// Where to fill a cache from.
  case source(TransferSource)
  /// Those of the uploads that are in progress.
  case uploads([VersionID])
  /// How many keys wait for repair here.
  case backlog(UInt32)
  /// What the caller has sent is durable here.
  case settings(SettingsNote)
  case tokenUses(TokenUses)
  /// In the order of the questions.
  case disks([DiskAnswer])
  /// In the order of the prefixes; nil for one that the disk cannot count now.
  case sizes([OwnerSums?])
  /// The peer uses another layout, of that version.
  case otherLayout(UInt64)
}
