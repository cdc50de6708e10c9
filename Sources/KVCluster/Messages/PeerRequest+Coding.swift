import KVCore
import KVHTTP

/// The wire encoding of requests between nodes. docs/internals/peer-protocol.md specifies it.
extension PeerRequest {
  /// The maximum size of an encoded request.
  package static let writtenBytesMax = 2 * Layout.writtenBytesMax

  package var bytes: [UInt8] {
    var writer = ByteWriter()
    switch self {
    case .heartbeat(let heartbeat):
      writer.write(UInt8(21))
      heartbeat.write(to: &writer)
    case .prepareLayout(let ballot):
      writer.write(UInt8(2))
      writer.write(ballot)
    case .renewLayout(let request):
      writer.write(UInt8(16))
      request.write(to: &writer)
    case .acceptLayout(let ballot, let layout):
      writer.write(UInt8(3))
      writer.write(ballot)
      layout.write(to: &writer)
    case .learnLayout(let layout):
      writer.write(UInt8(4))
      layout.write(to: &writer)
    case .register(let request):
      writer.write(UInt8(request.mayLackBytes ? 19 : 5))
      request.write(to: &writer)
    case .registers(let requests):
      writer.write(UInt8(18))
      writer.write(requests) { $1.write(to: &$0) }
    case .slow(let note):
      writer.write(UInt8(20))
      writer.write(note.isPersistent)
      writer.write(note.syncMicroseconds)
    case .held(let request):
      writer.write(UInt8(6))
      request.write(to: &writer)
    case .write(let order):
      writer.write(UInt8(7))
      order.write(to: &writer)
    case .digests(let request):
      writer.write(UInt8(8))
      request.write(to: &writer)
    case .states(let request, let slots, let behind):
      writer.write(UInt8(9))
      request.write(to: &writer)
      slots.write(to: &writer)
      writer.write(behind) { $0.write($1.bytes) }
    case .sharedDigests(let version, let member, let partner):
      writer.write(UInt8(22))
      writer.write(version)
      for each in [member, partner] { writer.write(each.number) }
    case .repair(let key):
      writer.write(UInt8(10))
      writer.write(key.bytes)
    case .reads(let requests):
      writer.write(UInt8(11))
      writer.write(requests) { $1.write(to: &$0) }
    case .transfer(let note):
      writer.write(UInt8(13))
      note.write(to: &writer)
    case .fields(let keys):
      writer.write(UInt8(14))
      writer.write(keys) { $0.write($1.bytes) }
    case .delete(let keys):
      writer.write(UInt8(15))
      writer.write(keys) { $0.write($1.bytes) }
    case .uploads(let uploads):
      writer.write(UInt8(17))
      writer.write(uploads) { $0.write($1) }
    case .settings(let note):
      writer.write(UInt8(23))
      note.write(to: &writer)
    case .disks(let requests):
      writer.write(UInt8(25))
      BatchedDiskRequest.write(requests, to: &writer)
    case .sizes(let request):
      writer.write(UInt8(26))
      request.write(to: &writer)
    case .tokenUses: writer.write(UInt8(24))
    case .values(let requests):
      writer.write(UInt8(12))
      writer.write(requests) { $1.write(to: &$0) }
    }
    return writer.bytes
  }

  package init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    switch try reader.byte() {
    case 2: self = .prepareLayout(try reader.ballot())
    case 3:
      let ballot = try reader.ballot()
      self = .acceptLayout(ballot, try Layout(reading: &reader))
    case 4: self = .learnLayout(try Layout(reading: &reader))
    case 5: self = .register(try KeyRequest(reading: &reader))
    case 6: self = .held(try HeldKeysRequest(reading: &reader))
    case 7: self = .write(try WriteCommand(reading: &reader))
    case 8: self = .digests(try GroupRequest(reading: &reader))
    case 9:
      let request = try GroupRequest(reading: &reader)
      let slots = try SlotSet(reading: &reader)
      let behind = try reader.optional { reader throws(ByteReader.Malformed) in try reader.key() }
      self = .states(request, slots, behind: behind)
    case 10: self = .repair(try reader.key())
    case 11: self = .reads(try ReadRequest.list(reading: &reader))
    case 12: self = .values(try ReadRequest.list(reading: &reader))
    case 13: self = .transfer(try TransferNote(reading: &reader))
    case 14: self = .fields(try Self.keys(reading: &reader))
    case 15: self = .delete(try Self.keys(reading: &reader))
    case 16: self = .renewLayout(try VoteRecoveryRequest(reading: &reader))
    case 17: self = .uploads(try BlobID.list(reading: &reader))
    case 18: self = .registers(try reader.list(max: ReadRequest.countMax, KeyRequest.init(reading:)))
    case 19:
      var request = try KeyRequest(reading: &reader)
      request.mayLackBytes = true
      self = .register(request)
    case 20: self = .slow(SlownessNote(isPersistent: try reader.bool(), syncMicroseconds: try reader.integer32()))
    case 21: self = .heartbeat(try HostHeartbeat(reading: &reader))
    case 22:
      self = .sharedDigests(
        version: try reader.integer64(), of: Member(try reader.integer16()), with: Member(try reader.integer16()))
    case 23: self = .settings(try SettingsNote(reading: &reader))
    case 24: self = .tokenUses
    case 25: self = .disks(try BatchedDiskRequest.list(reading: &reader))
    case 26: self = .sizes(try PrefixSumsRequest(reading: &reader))
    case let other: throw ByteReader.Malformed("the question \(other)")
    }
    try reader.end()
  }

  private static func keys(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> [Key] {
    try reader.list(max: ReadRequest.countMax) { reader throws(ByteReader.Malformed) in try reader.key() }
  }
}

extension BlobID {
  /// The maximum number of ids in one message.
  package static let listedMax = 4096

  static func list(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> [BlobID] {
    try reader.list(max: listedMax) { reader throws(ByteReader.Malformed) in try reader.blobID() }
  }
}

extension ReadRequest {
  func write(to writer: inout ByteWriter) {
    writer.write(epoch)
    writer.write(key.bytes)
  }

  static func list(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> [ReadRequest] {
    try reader.list(max: countMax, ReadRequest.init(reading:))
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(epoch: try reader.integer64(), key: try reader.key())
  }
}
