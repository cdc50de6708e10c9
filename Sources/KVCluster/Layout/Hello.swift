import KVCore

/// A moving group, identified together with the epoch at which its move began. A next owner reports it once it has all
/// of the group's keys.
package struct SyncedGroup: Hashable, Sendable {
  package let group: UInt8
  package let epoch: UInt64

  package init(group: UInt8, epoch: UInt64) {
    self.group = group
    self.epoch = epoch
  }
}

/// A host's name and network address, as they would appear in `[Peers]`.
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

/// The state of one disk or data directory, which its host sends to the other hosts in every heartbeat.
package struct Hello: Hashable, Sendable {
  /// The disk's `MemberName`.
  package let name: String
  package let disk: DiskID
  /// A random number that distinguishes the sending process from any other on the same disk, or on a copy of it.
  package let process: UInt64
  /// The disk's voting counters, by which peers detect a restore.
  package var progress: DiskProgress
  /// The cluster that the disk belongs to; nil until it has joined one.
  package var cluster: ClusterID?
  /// The version of the layout that the disk uses; 0 for none.
  package var version: UInt64
  package var desired: DesiredMembers
  /// The number of values on the disk; nil while they are being counted.
  package var valueCount: UInt64?
  /// The number of values on the disk that the desired list assigns to other members.
  package var misplacedValueCount: UInt64
  package var synced: [SyncedGroup]
  /// The groups of the disk's `SpaceShortage`. None of them is among `synced`.
  package var groupsWithoutSpace: [SyncedGroup] = []
  /// Whether the disk has no leftover values that it must still check with their new owners.
  package var hasCheckedLeftoverValues: Bool
  /// The addresses of the layout's hosts. They are needed because a joining host's configuration may not list the hosts
  /// that are leaving.
  package var addresses: [HostAddress]
  /// The disk's size and usage. The `HostHeartbeat` encodes this field, `leavingDiskNumbers` and
  /// `overdueDiskNumbers`.
  package var space: DiskSpace?
  /// The numbers of the host's disks that are to store nothing. `overdueDiskNumbers` has those that have failed for
  /// `DiskGrace=`.
  package var leavingDiskNumbers: Set<Int> = []
  package var overdueDiskNumbers: Set<Int> = []
  /// Whether the disk's last write failed for a reason other than lack of space. Such a disk cannot propose a layout.
  package var isUnwritable = false
  /// Whether the disk is open only as a source of values. Such a disk cannot even record its start.
  package var isReadOnly: Bool { isUnwritable && progress == .unrecorded }

  package var host: String { MemberName.host(of: name) }
  package var diskNumber: Int { MemberName.disk(of: name) }

  package init(
    name: String, disk: DiskID, process: UInt64 = 0, progress: DiskProgress = .none, cluster: ClusterID? = nil,
    version: UInt64 = 0, desired: DesiredMembers, valueCount: UInt64? = 0, misplacedValueCount: UInt64 = 0,
    synced: [SyncedGroup] = [],
    hasCheckedLeftoverValues: Bool = true, addresses: [HostAddress] = []
  ) {
    (self.name, self.disk, self.process, self.progress) = (name, disk, process, progress)
    (self.cluster, self.version) = (cluster, version)
    (self.desired, self.valueCount, self.misplacedValueCount, self.synced) = (
      desired, valueCount, misplacedValueCount, synced
    )
    (self.hasCheckedLeftoverValues, self.addresses) = (hasCheckedLeftoverValues, addresses)
  }

  /// Returns whether the state differs from `last`, ignoring the fields that change with every write: the voting
  /// counters, the value count and the space.
  package func hasChanged(after last: Hello) -> Bool {
    var hello = self
    (hello.progress, hello.valueCount, hello.space) = (last.progress, last.valueCount, last.space)
    return hello != last
  }

  /// Set in the epoch to encode a `groupsWithoutSpace` group in the list of synced groups.
  private static let noFreeSpaceBit: UInt64 = 1 << 63
  private static let unwritableFlag = "disk-unwritable"

  /// Encodes the state. `words` are flags with the syntax of host names; a reader skips those that it does not know.
  package func write(to writer: inout ByteWriter, words: [String] = []) {
    writer.write(name)
    writer.write(disk)
    writer.write(process)
    progress.write(to: &writer)
    writer.write(cluster) { $0.write($1) }
    writer.write(version)
    desired.write(to: &writer)
    writer.write(valueCount) { $0.write($1) }
    writer.write(misplacedValueCount)
    let marked = groupsWithoutSpace.map { SyncedGroup(group: $0.group, epoch: $0.epoch | Self.noFreeSpaceBit) }
    writer.write(synced + marked) { writer, synced in
      writer.write(synced.group)
      writer.write(synced.epoch)
    }
    writer.write(hasCheckedLeftoverValues)
    HostAddress.write(addresses, to: &writer)
    writer.write(words + (isUnwritable ? [Self.unwritableFlag] : [])) { $0.write($1) }
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    var words: [String] = []
    try self.init(reading: &reader, words: &words)
  }

  init(reading reader: inout ByteReader, words: inout [String]) throws(ByteReader.Malformed) {
    name = try reader.memberName()
    disk = try reader.disk()
    process = try reader.integer64()
    progress = try DiskProgress(reading: &reader)
    cluster = try reader.optional { reader throws(ByteReader.Malformed) in try reader.cluster() }
    version = try reader.count()
    desired = try DesiredMembers(reading: &reader)
    valueCount = try reader.optional { reader throws(ByteReader.Malformed) in try reader.integer64() }
    misplacedValueCount = try reader.integer64()
    let groups = try reader.list(max: Slot.groupCount) { reader throws(ByteReader.Malformed) in
      let group = try reader.byte()
      return SyncedGroup(group: group, epoch: try reader.integer64())
    }
    synced = groups.filter { $0.epoch < Self.noFreeSpaceBit }
    groupsWithoutSpace = groups.filter { $0.epoch >= Self.noFreeSpaceBit }
      .map { SyncedGroup(group: $0.group, epoch: $0.epoch - Self.noFreeSpaceBit) }
    hasCheckedLeftoverValues = try reader.bool()
    addresses = try HostAddress.read(&reader)
    words = try reader.list(max: Layout.membersMax) { reader throws(ByteReader.Malformed) in try reader.hostName() }
    isUnwritable = words.contains(Self.unwritableFlag)
  }
}
