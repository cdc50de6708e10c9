import KVCore
import KVHTTP

/// The wire encoding of responses between nodes. docs/internals/peer-protocol.md specifies it.
extension PeerResponse {
  /// The maximum size of an encoded response.
  package static let writtenBytesMax = 4 << 20
  /// The maximum number of keys in a page of `held` or `states`, which keeps the response below `writtenBytesMax`.
  package static let heldMax = 2000

  package var bytes: [UInt8] {
    var writer = ByteWriter()
    switch self {
    case .heartbeat(let heartbeat, let layout, let remembered):
      writer.write(UInt8(15))
      heartbeat.write(to: &writer)
      writer.write(layout) { $1.write(to: &$0) }
      writer.write(remembered) { writer, history in writer.write(history) { $1.write(to: &$0) } }
    case .layout(let answer, let disk):
      writer.write(UInt8(2))
      answer.write(to: &writer)
      writer.write(disk)
    case .acknowledged: writer.write(UInt8(3))
    case .register(let answer, let member):
      writer.write(UInt8(4))
      answer.write(to: &writer)
      writer.write(member.number)
    case .held(let keys, let isLast):
      writer.write(UInt8(5))
      writer.write(keys) { writer, held in
        writer.write(held.key.bytes)
        writer.write(held.ballot)
        held.registerValue.write(to: &writer)
      }
      writer.write(isLast)
    case .otherLayout(let version):
      writer.write(UInt8(6))
      writer.write(version)
    case .written(let report):
      writer.write(UInt8(7))
      report.write(to: &writer)
    case .digests(let digest):
      writer.write(UInt8(8))
      writer.write(digest.slots) { $0.write($1) }
    case .sharedDigests(let numbers):
      writer.write(UInt8(16))
      writer.write(numbers) { $0.write($1) }
    case .states(let states, let isLast):
      writer.write(UInt8(9))
      writer.write(states) { $1.write(to: &$0) }
      writer.write(isLast)
    case .reads(let answers):
      writer.write(UInt8(10))
      writer.write(answers) { $1.write(to: &$0) }
    case .source(let source):
      writer.write(UInt8(12))
      writer.write(source.host)
      writer.write(source.depth)
    case .uploads(let uploads):
      writer.write(UInt8(13))
      writer.write(uploads) { $0.write($1) }
    case .backlog(let count):
      writer.write(UInt8(14))
      writer.write(count)
    case .settings(let note):
      writer.write(UInt8(17))
      note.write(to: &writer)
    case .disks(let answers):
      writer.write(UInt8(19))
      BatchedDiskResponse.write(answers, to: &writer)
    case .sizes(let sums):
      writer.write(UInt8(20))
      writer.write(sums) { writer, sums in writer.write(sums) { $1.write(to: &$0) } }
    case .tokenUses(let uses):
      writer.write(UInt8(18))
      uses.write(to: &writer)
    case .values(let answers):
      writer.write(UInt8(11))
      writer.write(answers) { $1.write(to: &$0) }
    }
    return writer.bytes
  }

  package init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    switch try reader.byte() {
    case 2:
      let answer = try LayoutResponse(reading: &reader)
      self = .layout(answer, try reader.disk())
    case 3: self = .acknowledged
    case 4:
      let answer = try RegisterResponse(reading: &reader)
      self = .register(answer, Member(try reader.integer16()))
    case 5:
      let keys = try reader.list(max: Self.heldMax) { reader throws(ByteReader.Malformed) in
        let key = try reader.key()
        let ballot = try reader.ballot()
        return HeldKey(key: key, ballot: ballot, registerValue: try RegisterValue(reading: &reader))
      }
      self = .held(keys, isLast: try reader.bool())
    case 6: self = .otherLayout(try reader.integer64())
    case 7: self = .written(try WriteReport(reading: &reader))
    case 8:
      let slots = try reader.list(max: Slot.countPerGroup) { reader throws(ByteReader.Malformed) in
        try reader.integer64()
      }
      guard let digest = GroupDigest(slots: slots) else { throw ByteReader.Malformed("\(slots.count) slots") }
      self = .digests(digest)
    case 9:
      let states = try reader.list(max: Self.heldMax) { reader throws(ByteReader.Malformed) in
        try KeyState(reading: &reader)
      }
      self = .states(states, isLast: try reader.bool())
    case 10: self = .reads(try reader.list(max: ReadRequest.countMax, ReadResponse.init(reading:)))
    case 11: self = .values(try reader.list(max: ReadRequest.countMax, SmallValueResponse.init(reading:)))
    case 12: self = .source(TransferSource(host: try reader.memberName(), depth: try reader.byte()))
    case 13: self = .uploads(try BlobID.list(reading: &reader))
    case 14: self = .backlog(try reader.integer32())
    case 15: self = try Self.heartbeat(reading: &reader)
    case 16:
      self = .sharedDigests(
        try reader.list(max: Slot.groupCount) { reader throws(ByteReader.Malformed) in try reader.integer64() })
    case 17: self = .settings(try SettingsNote(reading: &reader))
    case 19: self = .disks(try BatchedDiskResponse.list(reading: &reader))
    case 18: self = .tokenUses(try TokenUses(reading: &reader))
    case 20:
      self = .sizes(
        try reader.list(max: PrefixSumsRequest.prefixesMax) { reader throws(ByteReader.Malformed) in
          try reader.optional(OwnerSums.init(reading:))
        })
    case let other: throw ByteReader.Malformed("the answer \(other)")
    }
    try reader.end()
  }

  private static func heartbeat(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> PeerResponse {
    let (hostHeartbeat, layout) = (try HostHeartbeat(reading: &reader), try reader.optional(Layout.init(reading:)))
    let remembered = try reader.list(max: MemberName.diskNumbers.count + 1) { reader throws(ByteReader.Malformed) in
      try reader.optional(DiskProgress.init(reading:))
    }
    return .heartbeat(hostHeartbeat, layout, remembered)
  }
}

extension SmallValueResponse {
  func write(to writer: inout ByteWriter) {
    guard case .value(let value) = self else { return writer.write(UInt8(2)) }
    writer.write(UInt8(1))
    value.content.write(to: &writer)
    writer.write(value.checksum) { $0.write($1) }
    writer.write(value.committedAtSeconds)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    switch try reader.byte() {
    case 1: self = .value(try SmallValue(reading: &reader))
    case 2: self = .fetchSeparately
    case let other: throw ByteReader.Malformed("the answer \(other) for a value")
    }
  }
}

extension SmallValue {
  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    content = try SmallContent(reading: &reader)
    checksum = try reader.optional { reader throws(ByteReader.Malformed) in try reader.checksum() }
    committedAtSeconds = try reader.signed64()
  }
}

extension ReadResponse {
  func write(to writer: inout ByteWriter) {
    switch self {
    case .register(let answer, let member):
      writer.write(UInt8(1))
      answer.write(to: &writer)
      writer.write(member.number)
    case .otherLayout(let version):
      writer.write(UInt8(2))
      writer.write(version)
    case .busy: writer.write(UInt8(3))
    }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    switch try reader.byte() {
    case 1:
      let answer = try RegisterResponse(reading: &reader)
      self = .register(answer, Member(try reader.integer16()))
    case 2: self = .otherLayout(try reader.integer64())
    case 3: self = .busy
    case let other: throw ByteReader.Malformed("the answer \(other) about a key")
    }
  }
}
