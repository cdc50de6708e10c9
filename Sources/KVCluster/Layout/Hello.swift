import KVCore

/// A group that a new owner has all of, as of the epoch at which it began to move.
package struct SyncedGroup: Hashable, Sendable {
  package let group: UInt8
  package let epoch: UInt64

  package init(group: UInt8, epoch: UInt64) {
    self.group = group
    self.epoch = epoch
  }
}

/// Where a host is to be found, as a peer list would say it.
package struct HostAddress: Hashable, Sendable {
  package let name: String
  package let address: String

  package init(name: String, address: String) {
    self.name = name
    self.address = address
  }
}

extension HostAddress {
  private static let addressBytesMax = 512

  static func write(_ addresses: [HostAddress], to writer: inout ByteWriter) {
    writer.write(addresses) { writer, host in
      writer.write(host.name)
      writer.write(host.address)
    }
  }

  static func read(_ reader: inout ByteReader) throws(ByteReader.Malformed) -> [HostAddress] {
    try reader.list(max: 2 * Layout.membersMax) { reader throws(ByteReader.Malformed) in
      let name = try reader.hostName()
      return HostAddress(name: name, address: try reader.text(max: addressBytesMax))
    }
  }
}

/// What a host tells the others of one of its disks, again and again.
package struct Hello: Hashable, Sendable {
  /// A `MemberName`.
  package let name: String
  package let disk: DiskID
  /// Tells the process from any other on the same disk, or on a copy of it: a random number.
  package let process: UInt64
  /// How far the disk's votes have come.
  package var history: DiskHistory
  /// The cluster that the disk belongs to, once it does.
  package var cluster: ClusterID?
  /// The version of the layout that it uses; 0 for none.
  package var version: UInt64
  package var wish: DesiredMembers
  /// How many values there are on the disk; nil while they are being counted.
  package var valueCount: UInt64?
  /// How many of them the wished list gives to others.
  package var strandedCount: UInt64
  package var synced: [SyncedGroup]
  /// The groups of the disk's `RoomShortage`. None of them is among `synced`.
  package var withoutRoom: [SyncedGroup] = []
  /// Whether nothing is left on the disk that others had to be asked about whether it is theirs by now.
  package var isSwept: Bool
  /// Where the hosts of the layout are to be found: one that joins may not list those that leave.
  package var addresses: [HostAddress]
  /// Nil from a release that knows no `Disks=`. Only a `HostGreeting` carries this and what follows.
  package var space: DiskSpace?
  /// The numbers of the host's disks that are to store nothing, and of those that have failed for `DiskGrace=`.
  package var leaving: Set<Int> = []
  package var overdue: Set<Int> = []
  /// Whether its last write has failed for another reason than room. It then cannot propose a layout.
  package var isUnwritable = false
  /// Whether the disk is open only as a source. It cannot even record its start.
  package var isReadOnly: Bool { isUnwritable && history == .unrecorded }

  package var host: String { MemberName.host(of: name) }
  package var diskNumber: Int { MemberName.disk(of: name) }

  package init(
    name: String, disk: DiskID, process: UInt64 = 0, history: DiskHistory = .none, cluster: ClusterID? = nil,
    version: UInt64 = 0, wish: DesiredMembers, valueCount: UInt64? = 0, strandedCount: UInt64 = 0,
    synced: [SyncedGroup] = [],
    isSwept: Bool = true, addresses: [HostAddress] = []
  ) {
    (self.name, self.disk, self.process, self.history) = (name, disk, process, history)
    (self.cluster, self.version) = (cluster, version)
    (self.wish, self.valueCount, self.strandedCount, self.synced) = (wish, valueCount, strandedCount, synced)
    (self.isSwept, self.addresses) = (isSwept, addresses)
  }

  /// Whether it says more than an earlier one. Votes, counts of values and space change with every write.
  package func isNews(after last: Hello) -> Bool {
    var hello = self
    (hello.history, hello.valueCount, hello.space) = (last.history, last.valueCount, last.space)
    return hello != last
  }

  /// Marks a group without room in the list of those that are synced. Earlier releases ignore it, since no group has such an epoch.
  private static let withoutRoomBit: UInt64 = 1 << 63
  private static let unwritableWord = "disk-unwritable"

  /// In the place of `words`, level 2 reads host names. Later levels skip those that they do not know.
  package func write(to writer: inout ByteWriter, words: [String] = []) {
    writer.write(name)
    writer.write(disk)
    writer.write(process)
    history.write(to: &writer)
    writer.write(cluster) { $0.write($1) }
    writer.write(version)
    wish.write(to: &writer)
    writer.write(valueCount) { $0.write($1) }
    writer.write(strandedCount)
    let marked = withoutRoom.map { SyncedGroup(group: $0.group, epoch: $0.epoch | Self.withoutRoomBit) }
    writer.write(synced + marked) { writer, synced in
      writer.write(synced.group)
      writer.write(synced.epoch)
    }
    writer.write(isSwept)
    HostAddress.write(addresses, to: &writer)
    writer.write(words + (isUnwritable ? [Self.unwritableWord] : [])) { $0.write($1) }
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    var words: [String] = []
    try self.init(reading: &reader, words: &words)
  }

  init(reading reader: inout ByteReader, words: inout [String]) throws(ByteReader.Malformed) {
    name = try reader.memberName()
    disk = try reader.disk()
    process = try reader.integer64()
    history = try DiskHistory(reading: &reader)
    cluster = try reader.optional { reader throws(ByteReader.Malformed) in try reader.cluster() }
    version = try reader.count()
    wish = try DesiredMembers(reading: &reader)
    valueCount = try reader.optional { reader throws(ByteReader.Malformed) in try reader.integer64() }
    strandedCount = try reader.integer64()
    let groups = try reader.list(max: Slot.groupCount) { reader throws(ByteReader.Malformed) in
      let group = try reader.byte()
      return SyncedGroup(group: group, epoch: try reader.integer64())
    }
    synced = groups.filter { $0.epoch < Self.withoutRoomBit }
    withoutRoom = groups.filter { $0.epoch >= Self.withoutRoomBit }
      .map { SyncedGroup(group: $0.group, epoch: $0.epoch - Self.withoutRoomBit) }
    isSwept = try reader.bool()
    addresses = try HostAddress.read(&reader)
    words = try reader.list(max: Layout.membersMax) { reader throws(ByteReader.Malformed) in try reader.hostName() }
    isUnwritable = words.contains(Self.unwritableWord)
  }
}
